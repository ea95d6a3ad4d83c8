package inspect

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// unreadByRange counts for each range of a planned trim the records that each group has not read. Only a leader knows
// which offsets are empty. If it does not answer, or runs an older release, they all count.
func (a *Admin) unreadByRange(ctx context.Context, state *fsm.State, t *fsm.Topic,
	plan []adminapi.TrimmedRange) []map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout/4)
	defer cancel()
	out := make([]map[string]int64, len(plan))
	var work errgroup.Group
	work.SetLimit(32)
	for i, planned := range plan {
		r, _ := state.Range(vtop.Range{Topic: t.ID, Index: planned.Range})
		if out[i] = unreadBefore(state, r, vtop.Offset(planned.After), nil); len(out[i]) == 0 {
			continue
		}
		work.Go(func() error {
			req := adminapi.LocalUnreadRequest{RangeRequest: adminapi.RangeRequest{Topic: t.Name, Range: planned.Range},
				Before: planned.After}
			if got, err := callNode(ctx, a, r.Lease.Holder, adminapi.CountLocalUnread, whenReady(a, localUnread),
				req); err == nil {
				out[i] = got
			}
			return nil
		})
	}
	_ = work.Wait() // no function fails
	return out
}

// countUnread is localUnread on the leader, if the request asks for that.
func (a *Admin) countUnread(ctx context.Context, n *cluster.Node,
	req adminapi.LocalUnreadRequest) (map[string]int64, error) {
	if !req.Forward {
		return localUnread(ctx, n, req)
	}
	state := n.State()
	t, _, err := lookup.RangeNamed(state, req.RangeRequest)
	if err != nil {
		return nil, err
	}
	return a.unreadByRange(ctx, state, t, []adminapi.TrimmedRange{{Range: req.Range, After: req.Before}})[0], nil
}

func localUnread(ctx context.Context, n *cluster.Node, req adminapi.LocalUnreadRequest) (map[string]int64, error) {
	state, end := n.State(), vtop.Offset(req.Before)
	_, r, err := lookup.RangeNamed(state, req.RangeRequest)
	if err != nil {
		return nil, err
	}
	return unreadBefore(state, r, end, n.Engine().EmptyOffsets(ctx, r.ID, end)), nil
}

func unreadBefore(state *fsm.State, r *fsm.Range, end vtop.Offset, empty *fsm.EmptyOffsets) map[string]int64 {
	out := map[string]int64{}
	emptyFrom := func(from vtop.Offset) int64 { return max(empty.From(from), r.AllGaps().Skipped(from, end)) }
	for id, o := range state.OffsetsOn(r.ID) {
		from := max(r.Start(), o.Offset)
		if records := int64(end-from) - emptyFrom(from); o.Offset >= 0 && records > 0 {
			out[id] = records
		}
	}
	for p := range state.Shares().On(r.ID) {
		if records := p.Unread(end, emptyFrom); records > 0 {
			out[p.Group] = records
		}
	}
	return out
}

// sumUnread adds up the result of unreadByRange for the ranges that did not fail.
func sumUnread(byRange []map[string]int64, ranges []adminapi.TrimmedRange) map[string]int64 {
	out := map[string]int64{}
	for i, unread := range byRange {
		for id, records := range unread {
			if ranges[i].Error == "" {
				out[id] += records
			}
		}
	}
	return out
}
