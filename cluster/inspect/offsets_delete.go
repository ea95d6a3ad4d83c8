package inspect

import (
	"cmp"
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// deleteOffsets deletes all of the offsets or none, on the group's coordinator.
func (a *Admin) deleteOffsets(ctx context.Context, n *cluster.Node,
	req adminapi.DeleteOffsetsRequest) (deleted []adminapi.OffsetReset, _ error) {
	state := n.State()
	g, err := lookup.GroupNamed(state, req.Group)
	if err == nil {
		err = lookup.CheckCommits(g)
	}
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
	for o := range state.Offsets(g.ID) {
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
	errs, err := here.DeleteOffsets(ctx, g.ID, ranges)
	if err = cmp.Or(err, cmp.Or(errs...)); err != nil {
		return nil, groupRefusal(err)
	}
	return deleted, nil
}
