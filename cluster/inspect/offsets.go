package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// resetOffsets changes all offsets or none, and returns once they are committed to the metadata.
func (a *Admin) resetOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.ResetRequest) ([]adminapi.OffsetReset, error) {
	if err := cmp.Or(checkRangeGiven(ctx, n.State(), req.Topic, orAllRanges), refuseFuture(req.Time)); err != nil {
		return nil, err
	}
	if g, err := lookup.GroupNamed(n.State(), req.Group); err == nil { // the plan reports an error
		req.Group = g.ID
	}
	p := a.plan(ctx, n, adminapi.LocalRequest{Topics: req.Topic})
	resets, offsets, err := p.Resets(req, func(ranges []*fsm.Range) map[vtop.Range]int64 {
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
	if err := setOffsets(ctx, here, p.State, req.Group, offsets); err != nil {
		return nil, groupRefusal(err)
	}
	return resets, nil
}

// refuseFuture refuses a time that would select the end of each range, although it was probably mistyped.
func refuseFuture(at time.Time) error {
	const skew = time.Minute // between the clocks of the caller and this node
	if now := time.Now(); at.After(now.Add(skew)) {
		return adminapi.Errorf(adminapi.CodeInvalid, "the time %s is in the future: this node has %s",
			at.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)).
			WithHint("nothing was changed; check the time and its zone, or name an offset, or latest for the end")
	}
	return nil
}

// setOffsets commits offsets, or makes them the starts of a share group. A consumer group without offsets becomes one
// if it has the settings of a queue, because offsets would keep its share consumers out.
func setOffsets(ctx context.Context, here *group.Coordinator, state *fsm.State, id string,
	offsets []fsm.GroupOffset) error {
	if g, ok := state.Group(id); ok && (g.Kind == fsm.GroupShare ||
		g.Offsets == 0 && queues.HasSettings(state.GroupConfig(id))) {
		return here.ResetShares(ctx, id, lookup.Convert(offsets,
			func(o fsm.GroupOffset) fsm.ShareStart { return fsm.ShareStart{Range: o.Range, Offset: o.Offset} }),
			g.Kind != fsm.GroupShare)
	}
	errs, err := here.Commit(ctx, group.Commit{Group: id, Claim: group.Claim{Generation: -1}, Offsets: offsets})
	return errors.Join(append(errs, err)...)
}

// timesOf asks the leaders of ranges of one topic for the offsets at a time. A range has no entry if its leader
// returns no offset for it.
func (a *Admin) timesOf(ctx context.Context, ranges []*fsm.Range, at time.Time) map[vtop.Range]int64 {
	topic, holders := ranges[0].ID.Topic, lookup.Convert(ranges,
		func(r *fsm.Range) vtop.NodeName { return r.Lease.Holder })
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
	led := slices.DeleteFunc(slices.Collect(n.State().RangesOfTopic(id)),
		func(r *fsm.Range) bool { return r.Lease.Holder != n.Self() })
	searches := 1
	if slices.ContainsFunc(led, (*fsm.Range).Tiered) {
		searches = tieredSearches
	}
	var mu sync.Mutex
	out := []adminapi.LocalOffset{}
	if err := parallel.Each(ctx, led, searches, func(_ context.Context, r *fsm.Range) error {
		o, err := offsetAt(n.Engine(), r.ID, req.At)
		if err != nil {
			a.log.Debug("failed to look up an offset by time", "range", r.ID.String(), "error", err)
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		out = append(out, adminapi.LocalOffset{Range: r.ID.Index, Offset: int64(o)})
		return nil
	}); err != nil {
		return nil, err
	}
	slices.SortFunc(out, func(a, b adminapi.LocalOffset) int { return cmp.Compare(a.Range, b.Range) })
	return out, nil
}

// tieredSearches is the number of ranges that are searched at a time if they may wait for the store (I13).
const tieredSearches = 32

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

// deleteOffsets deletes all of the offsets or none, on the group's coordinator.
func (a *Admin) deleteOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.DeleteOffsetsRequest) (deleted []adminapi.OffsetReset, _ error) {
	state := n.State()
	g, err := lookup.GroupNamed(state, req.Group)
	if err := cmp.Or(err, checkRangeGiven(ctx, state, req.Topic, orAllRanges)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	here, there, holder, err := a.coordinatorOf(n, g.ID, req.At)
	switch {
	case err != nil:
		return nil, err
	case there != nil:
		req.At = holder
		return adminapi.DeleteOffsets.Call(ctx, there, req)
	}
	var ranges []vtop.Range
	for _, o := range offsetsOf(state, g) {
		t, ok := state.ReadableTopic(o.Range.Topic)
		if ok && t.Name == req.Topic && (req.Range == adminapi.AllRanges || req.Range == o.Range.Index) {
			ranges = append(ranges, o.Range)
			deleted = append(deleted,
				adminapi.OffsetReset{Topic: t.Name, Range: o.Range.Index, Before: int64(o.Offset), After: adminapi.Unknown})
		}
	}
	if len(ranges) == 0 {
		if _, err := lookup.RangesNamed(state, req.Topic, req.Range); err != nil {
			return nil, err
		}
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "group %q has no such offset in topic %q", g.ID, req.Topic).
			WithHint("vtopctl group describe shows its offsets")
	}
	var errs []error
	if g.Kind == fsm.GroupShare {
		err = here.ResetShares(ctx, g.ID, lookup.Convert(ranges,
			func(r vtop.Range) fsm.ShareStart { return fsm.ShareStart{Range: r, Offset: fsm.NoShareStart} }), false)
	} else {
		errs, err = here.DeleteOffsets(ctx, g.ID, ranges)
	}
	if err = cmp.Or(err, cmp.Or(errs...)); err != nil {
		return nil, groupRefusal(err)
	}
	return deleted, nil
}

// offsetsOf returns the committed offsets of a group, or the start offsets of a share group.
func offsetsOf(state *fsm.State, g *fsm.Group) []*fsm.GroupOffset {
	if g.Kind == fsm.GroupShare {
		return lookup.Convert(slices.Collect(state.Shares().Of(g.ID)),
			func(p *fsm.ShareProgress) *fsm.GroupOffset { return p.Position() })
	}
	return slices.Collect(state.Offsets(g.ID))
}
