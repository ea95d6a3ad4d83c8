package inspect

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// resetOffsets changes all offsets or none, and returns once they are committed to the metadata.
func (a *Admin) resetOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.ResetRequest) ([]adminapi.OffsetReset, error) {
	if g, err := groupNamed(n.State(), req.Group); err == nil { // the plan reports an error
		req.Group = g.ID
	}
	p := a.look(ctx, n, adminapi.LocalRequest{Topics: req.Topic})
	resets, offsets, err := p.resets(req, func(ranges []*fsm.Range) map[vtop.Range]int64 {
		return a.timesOf(ctx, ranges, req.Time)
	})
	if err != nil || req.DryRun {
		return resets, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	here, there, holder, err := a.coordinatorOf(n, req.Group, req.At)
	switch {
	case err != nil:
		return nil, err
	case there != nil:
		req.At = holder
		return adminapi.ResetOffsets.Call(ctx, there, req)
	}
	errs, err := here.Commit(ctx, group.Commit{Group: req.Group, Claim: group.Claim{Generation: -1}, Offsets: offsets})
	if err = errors.Join(append(errs, err)...); err != nil {
		return nil, groupRefusal(err)
	}
	return resets, nil
}

// resets computes the new offsets, within the bounds of the leaders' logs. times asks the leaders for the offsets at
// the requested time. That makes them read from disk, so it is called only after all other checks have passed.
func (p *picture) resets(req adminapi.ResetRequest, times func([]*fsm.Range) map[vtop.Range]int64) (
	resets []adminapi.OffsetReset, offsets []fsm.GroupOffset, _ error) {
	t, ranges, err := p.resettable(req)
	if err != nil {
		return nil, nil, err
	}
	at := map[vtop.Range]int64{}
	for _, r := range ranges {
		switch l := p.lease(t, r); {
		case l.HighWatermark == adminapi.Unknown:
			return nil, nil, adminapi.Errorf(adminapi.CodeUnavailable, "the end of %s/%d is not known: it is %s: %s", t.Name,
				r.ID.Index, l.State, l.Reason).
				WithHint("nothing was changed; see vtopctl lease show %s/%d", t.Name, r.ID.Index)
		case req.To == adminapi.ToEarliest:
			at[r.ID] = l.LogStart
		case req.To == adminapi.ToLatest:
			at[r.ID] = l.HighWatermark
		case req.To == adminapi.ToOffset:
			at[r.ID] = min(max(req.Offset, l.LogStart), l.HighWatermark)
		}
	}
	if req.To == adminapi.ToTime {
		at = times(ranges)
	}
	for _, r := range ranges {
		to, ok := at[r.ID]
		if !ok {
			return nil, nil, adminapi.Errorf(adminapi.CodeUnavailable, "no offset for %s/%d at %s: its leader did not respond",
				t.Name, r.ID.Index, req.Time.Format(time.RFC3339Nano)).
				WithHint("nothing was changed; retry, or see vtopctl lease show %s/%d", t.Name, r.ID.Index)
		}
		reset := adminapi.OffsetReset{Topic: t.Name, Range: r.ID.Index, Before: adminapi.Unknown, After: to}
		if o, ok := p.state.Offset(req.Group, r.ID); ok {
			reset.Before = int64(o.Offset)
		}
		resets = append(resets, reset)
		offsets = append(offsets, fsm.GroupOffset{Range: r.ID, Offset: vtop.Offset(to), LeaderEpoch: vtop.NoEpoch})
	}
	return resets, offsets, nil
}

// resettable performs the checks that need only the metadata, and returns the ranges to reset.
func (p *picture) resettable(req adminapi.ResetRequest) (*fsm.Topic, []*fsm.Range, error) {
	g, err := groupNamed(p.state, req.Group)
	if err != nil {
		return nil, nil, err
	}
	t, err := topicNamed(p.state, req.Topic)
	if err != nil {
		return nil, nil, err
	}
	if g.Members > 0 {
		return nil, nil, adminapi.Errorf(adminapi.CodeConflict,
			"group %q has %d members, which would overwrite the new offsets", g.ID, g.Members).
			WithHint("stop its members first; vtopctl group describe shows them")
	}
	switch req.To {
	case adminapi.ToEarliest, adminapi.ToLatest, adminapi.ToOffset:
	case adminapi.ToTime:
		if req.Time.UnixMilli() < 0 {
			return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "invalid time %s: expected 1970 or later",
				req.Time.Format(time.RFC3339Nano))
		}
	default:
		return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "invalid target %q: expected %s, %s, %s or %s", req.To,
			adminapi.ToEarliest, adminapi.ToLatest, adminapi.ToOffset, adminapi.ToTime)
	}
	ranges, err := rangesNamed(p.state, t.Name, req.Range)
	return t, ranges, err
}

// timesOf asks the leaders of ranges of one topic for the offsets at a time. A range has no entry if its leader
// returns no offset for it.
func (a *Admin) timesOf(ctx context.Context, ranges []*fsm.Range, at time.Time) map[vtop.Range]int64 {
	topic, holders := ranges[0].ID.Topic, convert(ranges, func(r *fsm.Range) vtop.NodeName { return r.Lease.Holder })
	found, _ := callNodes(ctx, a, holders, changeTimeout, adminapi.ListLocalOffsets, whenReady(a, a.localOffsets),
		adminapi.LocalOffsetsRequest{TopicID: topic.String(), At: at.UnixMilli()})
	out := map[vtop.Range]int64{}
	for _, offsets := range found {
		for _, o := range offsets {
			out[vtop.Range{Topic: topic, Index: o.Range}] = o.Offset
		}
	}
	return out
}

func (a *Admin) localOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.LocalOffsetsRequest) ([]adminapi.LocalOffset, error) {
	id, err := vtop.ParseUUID(req.TopicID)
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "topic id %q: %v", req.TopicID, err)
	}
	engine := n.Engine()
	out := []adminapi.LocalOffset{}
	for r := range n.State().RangesOfTopic(id) {
		if r.Lease.Holder != n.Self() {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if o, err := offsetAt(engine, r.ID, req.At); err == nil {
			out = append(out, adminapi.LocalOffset{Range: r.ID.Index, Offset: int64(o)})
		} else {
			a.log.Debug("failed to look up an offset by time", "range", r.ID.String(), "error", err)
		}
	}
	return out, nil
}

// offsetAt returns the offset of the first record at or after a time, or the end offset. It reads the end
// first: a record that is written between the two lookups may be newer than the time, and must not be skipped.
func offsetAt(engine *replica.Engine, r vtop.Range, at int64) (vtop.Offset, error) {
	end, err := engine.EndOffset(r, vtop.AnyEpoch)
	if err != nil {
		return 0, err
	}
	found, ok, err := engine.OffsetForTime(r, vtop.AnyEpoch, at)
	if err != nil || !ok {
		return end.Offset, err
	}
	return found.Offset, nil
}
