package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Begin stores where the group begins in ranges for which it has no progress. The fetch waits for that, so a member
// that has had one response misses no later record. The result has the ranges that failed.
func (r *Request) Begin(ctx context.Context, ranges []vtop.Range) map[vtop.Range]error {
	const perCommand = 1000
	failed := map[vtop.Range]error{}
	var items []fsm.ShareUpdate
	for _, id := range ranges {
		if item, err := r.firstStart(id); err != nil {
			failed[id] = err
		} else {
			items = append(items, item)
		}
	}
	for some := range slices.Chunk(items, perCommand) {
		results, err := r.service.propose(ctx, some)
		for i, item := range some {
			if err != nil {
				failed[item.Range] = err
			} else if refusal := results[i].Refusal; refusal != nil && refusal.Code == fsm.CodeLimit {
				failed[item.Range] = refusal
			} else if refusal != nil {
				failed[item.Range] = fmt.Errorf("%w: %s", vtop.ErrNotLeader, refusal.Message)
			}
		}
	}
	return failed
}

// firstStart follows the group's share.auto.offset.reset.
func (r *Request) firstStart(id vtop.Range) (item fsm.ShareUpdate, _ error) {
	settings, ranges := r.Settings, r.service.cfg.Ranges
	epoch, err := r.service.leaseOf(r.service.cfg.State(), id)
	if err != nil {
		return item, err
	}
	item = fsm.ShareUpdate{Group: r.session.group, Range: id, Epoch: epoch}
	if settings.Earliest {
		start, err := ranges.StartOffset(id, epoch)
		item.Start = start.Offset
		return item, err
	}
	end, err := ranges.EndOffset(id, epoch) // first, so that the search by time cannot miss a record below it
	if item.Start = end.Offset; err != nil {
		return item, err
	}
	if settings.Committed {
		marks, err := ranges.Fetch(id, vtop.FetchSpec{Offset: end.Offset, ClientEpoch: epoch, LastFetchedEpoch: -1}, nil)
		if item.Start = min(item.Start, marks.LastStable()); err != nil {
			return item, err
		}
	}
	if settings.Back < 0 {
		return item, nil
	}
	at, found, err := ranges.OffsetForTime(id, epoch, max(time.Now().Add(-settings.Back).UnixMilli(), 0))
	if found {
		item.Start = min(item.Start, at.Offset)
	}
	return item, err
}
