package inspect

import (
	"cmp"
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// deleteOffsets deletes all of the offsets or none, on the group's coordinator.
func (a *Admin) deleteOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.DeleteOffsetsRequest) (deleted []adminapi.OffsetReset, _ error) {
	state := n.State()
	g, err := lookup.GroupNamed(state, req.Group)
	if err != nil {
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
		err = inside.Of(here).ResetShares(ctx, g.ID, lookup.Convert(ranges,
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
		return lookup.Convert(slices.Collect(inside.Of(state).Shares().Of(g.ID)),
			func(p *fsm.ShareProgress) *fsm.GroupOffset { return p.Position(inside.Key{}) })
	}
	return slices.Collect(state.Offsets(g.ID))
}
