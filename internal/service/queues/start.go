package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
)

// How the leader of one range finds the start of a new group.

// StartRule chooses the start of a group that does not begin at the first record.
type StartRule struct {
	// Committed stops at the first open transaction.
	Committed bool
	// Since is the timestamp of the first record to deliver. If it is negative, the group begins at the end.
	Since int64
}

// ruleOf follows share.auto.offset.reset. by_duration counts back from began.
func ruleOf(s share.Settings, began time.Time) StartRule {
	if s.Back < 0 {
		return StartRule{Committed: s.Committed, Since: -1}
	}
	return StartRule{Committed: s.Committed, Since: max(began.Add(-s.Back).UnixMilli(), 0)}
}

// allowsFloor reports whether a range's floor can replace the answer of its leader. It may be a little too early, but
// must skip nothing.
func (rule StartRule) allowsFloor(st *fsm.State, r *fsm.Range) bool {
	if r.Floor <= r.Start() {
		return true
	}
	if rule.Committed {
		for range st.OpenTransactionsOn(r.ID) {
			return false
		}
	}
	return rule.Since < 0
}

// Find returns the start in each range, or fsm.NoOffset if this node's logs cannot find it before ctx ends.
func (rule StartRule) Find(ctx context.Context, logs Ranges, ranges []vtop.Range) []vtop.Offset {
	starts := slices.Repeat([]vtop.Offset{fsm.NoOffset}, len(ranges))
	for i := 0; i < len(ranges) && ctx.Err() == nil; i++ {
		if start, err := rule.startIn(logs, ranges[i], vtop.AnyEpoch); err == nil {
			starts[i] = start
		}
	}
	return starts
}

func (rule StartRule) startIn(ranges Ranges, id vtop.Range, epoch vtop.Epoch) (vtop.Offset, error) {
	end, err := ranges.EndOffset(id, epoch) // first, so that the search by time cannot miss a record below it
	if err == nil && rule.Committed {
		var marks vtop.FetchResult
		marks, err = ranges.Fetch(id, vtop.FetchSpec{Offset: end.Offset, ClientEpoch: epoch, LastFetchedEpoch: -1}, nil)
		end.Offset = min(end.Offset, marks.LastStable())
	}
	if err != nil || rule.Since < 0 {
		return end.Offset, err
	}
	at, found, err := ranges.OffsetForTime(id, epoch, rule.Since)
	if !found {
		return end.Offset, err
	}
	return min(end.Offset, at.Offset), nil
}

// beginEach is Begin below feature level 16, and for the provisional starts that were stored then.
func (r *Request) beginEach(ctx context.Context, ranges []vtop.Range) map[vtop.Range]error {
	const perCommand = 1000
	failed := map[vtop.Range]error{}
	var items []fsm.ShareUpdate
	for _, id := range ranges {
		if item, err := r.ownStart(id); err != nil {
			failed[id] = err
		} else {
			items = append(items, item)
		}
	}
	for some := range slices.Chunk(items, perCommand) {
		results, err := r.service.propose(ctx, &fsm.UpdateShares{Items: some})
		for i, item := range some {
			if err != nil {
				failed[item.Range] = err
			} else if refusal := results[i].Refusal; refusal != nil {
				failed[item.Range] = beginError(refusal)
			}
		}
	}
	return failed
}

// ownStart returns the item that begins one range. With latest, it never moves a provisional start forward.
func (r *Request) ownStart(id vtop.Range) (item fsm.ShareUpdate, err error) {
	st, settings, began := r.service.cfg.State(), r.Settings, time.Now()
	item = fsm.ShareUpdate{Group: r.session.group, Range: id, Latest: !settings.Earliest && settings.Back < 0,
		At: began.UnixMilli()}
	if item.Epoch, err = r.service.leaseOf(st, id); err != nil {
		return item, err
	}
	p, provisional := st.Shares().Get(item.Group, id)
	if provisional {
		began = time.UnixMilli(p.Provisional)
	}
	if !settings.Earliest { // otherwise the state machine raises 0 to the first record
		item.Start, err = ruleOf(settings, began).startIn(r.service.cfg.Ranges, id, item.Epoch)
	}
	if provisional && item.Latest {
		item.Start = min(item.Start, p.Start)
	}
	return item, err
}

// beginError makes a member try again after a refusal. That of a limit stays, so that the member learns the cause.
func beginError(err error) error {
	if refusal, ok := errors.AsType[*fsm.Refusal](err); ok && refusal.Code != fsm.CodeLimit {
		return fmt.Errorf("%w: %s", vtop.ErrNotLeader, refusal.Message)
	}
	return err
}
