package leader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/share"
)

// Begin stores where the group begins in ranges in which it has not begun. The fetch waits for that, so a member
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

// startWindow is how long after a group's first start on a topic another range still begins at its present end. A
// later one keeps its provisional start, which can be a second too early.
const startWindow = 10 * time.Second

// firstStart follows the group's share.auto.offset.reset.
func (r *Request) firstStart(id vtop.Range) (item fsm.ShareUpdate, err error) {
	st, settings, began := r.service.cfg.State(), r.Settings, time.Now()
	item = fsm.ShareUpdate{Group: r.session.group, Range: id, Latest: !settings.Earliest && settings.Back < 0,
		At: began.UnixMilli()}
	if item.Epoch, err = r.service.leaseOf(st, id); err != nil {
		return item, err
	}
	if p, ok := st.Shares(inside.Key{}).Get(item.Group, id); ok {
		if began = time.UnixMilli(p.Provisional); settings.Back < 0 && time.Since(began).Abs() > startWindow {
			item.Start = p.Start
			return item, nil
		}
	}
	item.Start, err = startIn(r.service.cfg.Ranges, id, item.Epoch, settings, began)
	return item, err
}

// startIn searches the log. began is the time from which by_duration counts back.
func startIn(ranges Ranges, id vtop.Range, epoch vtop.Epoch, s share.Settings, began time.Time) (vtop.Offset, error) {
	if s.Earliest {
		start, err := ranges.StartOffset(id, epoch)
		return start.Offset, err
	}
	end, err := ranges.EndOffset(id, epoch) // first, so that the search by time cannot miss a record below it
	if err == nil && s.Committed {
		var marks vtop.FetchResult
		marks, err = ranges.Fetch(id, vtop.FetchSpec{Offset: end.Offset, ClientEpoch: epoch, LastFetchedEpoch: -1}, nil)
		end.Offset = min(end.Offset, marks.LastStable())
	}
	if err != nil || s.Back < 0 {
		return end.Offset, err
	}
	at, found, err := ranges.OffsetForTime(id, epoch, max(began.Add(-s.Back).UnixMilli(), 0))
	if !found {
		return end.Offset, err
	}
	return min(end.Offset, at.Offset), nil
}

// Begun reports whether a group has its own first start in a range.
func Begun(st *fsm.State, group string, id vtop.Range) bool {
	p, ok := st.Shares(inside.Key{}).Get(group, id)
	return ok && p.Provisional == 0
}
