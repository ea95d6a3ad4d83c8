package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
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
	p := a.look(ctx, n, adminapi.LocalRequest{Topics: req.Topic})
	resets, offsets, err := p.resets(req, func(t *fsm.Topic) map[vtop.Range]int64 { return a.timesOf(ctx, p, t, req) })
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

// resets computes the new offsets. times asks the leaders for the offsets at the requested time. That makes
// them read from disk, so it is called only after all other checks have passed.
func (p *picture) resets(req adminapi.ResetRequest,
	times func(*fsm.Topic) map[vtop.Range]int64) ([]adminapi.OffsetReset, []fsm.GroupOffset, error) {
	g, t, err := p.resettable(req)
	if err != nil {
		return nil, nil, err
	}
	var ranges []*fsm.Range
	for r := range p.state.RangesOfTopic(t.ID) {
		if req.Range != adminapi.AllRanges && r.ID.Index != req.Range {
			continue
		}
		if l := p.lease(t, r); l.HighWatermark == adminapi.Unknown {
			return nil, nil, adminapi.Errorf(adminapi.CodeUnavailable, "the end of %s/%d is not known: it is %s: %s", t.Name,
				r.ID.Index, l.State, l.Reason).
				WithHint("nothing was changed; see vtopctl lease show %s/%d", t.Name, r.ID.Index)
		}
		ranges = append(ranges, r)
	}
	var at map[vtop.Range]int64
	if req.To == adminapi.ToTime {
		at = times(t)
	}
	var resets []adminapi.OffsetReset
	var offsets []fsm.GroupOffset
	for _, r := range ranges {
		to, err := p.resetTo(t, r, req, at)
		if err != nil {
			return nil, nil, err
		}
		reset := adminapi.OffsetReset{Topic: t.Name, Range: r.ID.Index, Before: adminapi.Unknown, After: to}
		if o, ok := p.state.Offset(g.ID, r.ID); ok {
			reset.Before = int64(o.Offset)
		}
		resets = append(resets, reset)
		offsets = append(offsets, fsm.GroupOffset{Range: r.ID, Offset: vtop.Offset(to), LeaderEpoch: vtop.NoEpoch})
	}
	return resets, offsets, nil
}

// resettable performs the checks that need only the metadata.
func (p *picture) resettable(req adminapi.ResetRequest) (*fsm.Group, *fsm.Topic, error) {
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
	if req.Range != adminapi.AllRanges {
		if _, _, err := rangeNamed(p.state, adminapi.RangeRequest{Topic: req.Topic, Range: req.Range}); err != nil {
			return nil, nil, err
		}
	}
	return g, t, nil
}

// resetTo returns the new offset for one range, limited to the bounds of the leader's log. at holds the offsets
// that the leaders found for the requested time.
func (p *picture) resetTo(t *fsm.Topic, r *fsm.Range, req adminapi.ResetRequest,
	at map[vtop.Range]int64) (int64, error) {
	l := p.lease(t, r)
	switch req.To {
	case adminapi.ToEarliest:
		return l.LogStart, nil
	case adminapi.ToLatest:
		return l.HighWatermark, nil
	case adminapi.ToOffset:
		return min(max(req.Offset, l.LogStart), l.HighWatermark), nil
	}
	to, ok := at[r.ID]
	if !ok {
		return 0, adminapi.Errorf(adminapi.CodeUnavailable, "no offset for %s/%d at %s: its leader did not respond",
			t.Name, r.ID.Index, req.Time.Format(time.RFC3339Nano)).
			WithHint("nothing was changed; retry, or see vtopctl lease show %s/%d", t.Name, r.ID.Index)
	}
	return to, nil
}

// timesOf asks the leaders of the requested ranges for the offsets at the requested time. A range has no entry
// if its leader returns no offset for it.
func (a *Admin) timesOf(ctx context.Context, p *picture, t *fsm.Topic, req adminapi.ResetRequest) map[vtop.Range]int64 {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	holders := map[vtop.NodeName]bool{}
	for r := range p.state.RangesOfTopic(t.ID) {
		if req.Range == adminapi.AllRanges || r.ID.Index == req.Range {
			holders[r.Lease.Holder] = true
		}
	}
	found, errs := askAll(slices.Collect(maps.Keys(holders)), func(name vtop.NodeName) ([]adminapi.LocalOffset, error) {
		return callNode(ctx, a, name, adminapi.ListLocalOffsets, whenReady(a, a.localOffsets),
			adminapi.LocalOffsetsRequest{TopicID: t.ID.String(), At: req.Time.UnixMilli()})
	})
	a.logFailedCalls(errs)
	out := map[vtop.Range]int64{}
	for _, offsets := range found {
		for _, o := range offsets {
			out[vtop.Range{Topic: t.ID, Index: o.Range}] = o.Offset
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
