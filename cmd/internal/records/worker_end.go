package records

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// When a worker that does not follow ends.

// It ends when it has had no record for drainedAfter, or for stuckAfter if the group has unfinished ones. An empty
// response alone proves nothing.
const drainedAfter, stuckAfter = time.Second, 5 * time.Second

// unfinished returns those of some ranges that the worker still reads.
func (w *worker) unfinished(ranges []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ranges), func(index int32) bool { return w.caughtUp[index] })
}

// catchUp ends the read of the ranges that have nothing left from before it began. A newer record alone does not prove
// that, because it passes those that have failed before.
func (w *worker) catchUp(ctx context.Context, assigned []int32) {
	ranges := slices.DeleteFunc(w.unfinished(assigned), func(index int32) bool { return w.newer[index] == 0 })
	if len(ranges) == 0 {
		return
	}
	progress, _ := w.queueProgress(ctx, w.query.Group, ranges) // after an error, the time is all that it knows
	for _, index := range ranges {
		left, patience := progress[index].start < w.ends[index], stuckAfter
		if w.query.Ack == Release { // the worker's own records keep the start back
			left, patience = w.older[index] < w.backlog[index].lag, drainedAfter
		}
		if w.caughtUp[index] = !left || time.Since(w.olderAt) >= patience; left && w.caughtUp[index] {
			w.note(fmt.Sprintf("group %q has unfinished records in %s/%d that it does not deliver now; vtopctl group "+
				"describe shows why", w.query.Group, w.topic, index))
		}
	}
}

// drained reports whether the member's ranges have nothing more for it, and says what the group has left.
func (w *worker) drained(ctx context.Context, assigned []int32) bool {
	quiet, ranges := time.Since(w.quietSince), w.unfinished(assigned)
	if quiet < drainedAfter || len(ranges) == 0 && len(assigned) > 0 {
		return false
	}
	var lag int64
	progress, _ := w.queueProgress(ctx, w.query.Group, ranges) // after an error, the quiet time is all that it knows
	for index, p := range progress {
		if lag += p.lag; w.query.Ack == Release {
			lag -= w.older[index] + w.newer[index] // it still holds those
		}
	}
	if lag > 0 && quiet < stuckAfter && w.query.Ack != Release {
		return false
	} else if lag > 0 {
		w.note(fmt.Sprintf("group %q has unfinished records that it does not deliver now (%d); vtopctl group describe "+
			"shows why", w.query.Group, lag))
	}
	if others := len(w.layout.leaders) - len(assigned); others > 0 {
		w.note(fmt.Sprintf("group %q has assigned %d of the %d ranges of %s only to other members", w.query.Group, others,
			len(w.layout.leaders), w.topic))
	}
	return true
}
