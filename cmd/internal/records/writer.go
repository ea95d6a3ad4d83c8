package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/wait"
)

const (
	// graceTime is how long an interrupted writer goes on with the records that it has already taken.
	graceTime = 3 * time.Second
	// growthEvery is how often a writer looks for new ranges.
	growthEvery = time.Minute
)

// writer is an idempotent producer that knows the fate of every record. It has three rules:
//
//  1. A round of records begins only when the last one is stored. So a failure leaves gaps in one round at most.
//  2. A range has one batch in flight, and gets nothing after a batch that has failed. So the records that are missing
//     can be written later, and each range is still in order.
//  3. A record that the topic is likely to refuse is a round of its own (see forecast). So it leaves no gap.
//
// The producer of the Kafka library follows none of them. It also limits batches before their compression, so it can't
// write every record that a node accepts.
//
// One goroutine calls its methods.
type writer struct {
	tracker
	forecast
	transaction Transaction
	// producer is nil before the first batch. sent says that a node may have got a batch.
	producer *batch.Producer
	sent     bool
	lanes    map[int32]*lane
	// partitioner chooses the ranges of keys, and census, unless it is nil, checks them. warnings counts its warnings.
	partitioner partitioner.Name
	census      *census
	warnings    int
	// pausedUntil is the end of the time for which a quota has throttled the writer.
	pausedUntil time.Time
	result      Produced
	// place names an item in an error. settled, unless it is nil, receives each round once its fates are final.
	place   func(*item) string
	settled func([]item)
}

func (s *session) newWriter(ctx context.Context, l layout, place func(*item) string) *writer {
	return &writer{tracker: s.track(l, "write"), forecast: s.newForecast(ctx, l), place: place, lanes: map[int32]*lane{},
		result: Produced{Topic: s.topic, Ranges: []Written{}}}
}

// drain writes the items of a queue until that is closed or an item fails. It leaves the queue closed.
func (w *writer) drain(ctx context.Context, q *queue) error {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer q.close(context.Canceled)
	defer context.AfterFunc(ctx, func() {
		q.close(ctx.Err())
		time.AfterFunc(graceTime, cancel)
	})()
	var round []item
	var end error
	for end == nil {
		round, end = q.take(round)
		err := w.write(work, round)
		if w.settled != nil {
			w.settled(round)
		}
		end = cmp.Or(err, end)
	}
	if end == io.EOF { // an error that only wraps it is a failure
		return nil
	}
	return end
}

// write chooses the ranges of the items, and applies rule 3.
func (w *writer) write(ctx context.Context, items []item) error {
	from, now := 0, time.Now().UnixMilli()
	for i := range items {
		it, ranges := &items[i], len(w.layout.leaders)
		switch {
		case it.index < AnyRange: // see sameRangeAs
			it.index = (AnyRange - 1 - it.index) % int32(ranges)
		case it.index == AnyRange && it.Key == nil:
			it.index = 0 // always the same one, so that the records of successive commands keep their order
		case it.index == AnyRange:
			it.index = w.partitioner.Range(it.Key, ranges)
			if err := w.checkPlace(it); err != nil {
				return cmp.Or(w.deliver(ctx, items[from:i]), fmt.Errorf("%s: %w", w.place(it), err))
			}
		}
		if w.layout.has(it.index) && !w.doubts(it, now) {
			continue
		}
		if err := w.deliver(ctx, items[from:i]); err != nil {
			return err
		}
		if err := w.checkRange(w.layout, it.index); err != nil {
			return fmt.Errorf("%s: %w", w.place(it), err)
		}
		if err := w.deliver(ctx, items[i:i+1]); err != nil {
			return err
		}
		w.accepted(it, now)
		from = i + 1
	}
	return w.deliver(ctx, items[from:])
}

// deliver writes one round. After a refusal, it still writes the items before the refused one.
func (w *writer) deliver(ctx context.Context, items []item) error {
	if len(items) == 0 {
		return nil
	}
	if err := w.identify(ctx, fmt.Sprintf("write to topic %q", w.topic)); err != nil {
		return err
	}
	r := w.newRound(items)
	for len(r.open()) > 0 {
		if pause := time.Until(w.pausedUntil); pause > 0 {
			_ = wait.Sleep(ctx, pause) // the context is checked below
		}
		if err := cmp.Or(w.refresh(ctx, growthEvery), ctx.Err()); err != nil {
			return err
		}
		r.timeout = max(w.patience-time.Since(r.movedAt), 2*dialTime)
		if w.step(ctx, r) {
			continue
		}
		switch stuck, waited := r.stuck(), time.Since(r.movedAt); {
		case overQuota(stuck.err) || ctx.Err() != nil:
			r.moved(w.pausedUntil)
		case waited > w.patience:
			return fmt.Errorf("no record was acknowledged for %s: %w", w.patience, w.whyStuck(ctx, stuck))
		case waited > noteAfter && time.Since(w.outageAt) > w.patience:
			w.outageAt = time.Now()
			waiting.Explained(ctx)
			w.observer.note(w.whyStuck(ctx, stuck).Error() + "; retrying")
		}
		_ = wait.Sleep(ctx, retryPause) // the next turn checks the context
	}
	return r.refusal
}

func (w *writer) whyStuck(ctx context.Context, l *lane) error {
	return w.withOutage(ctx, explain(l.err, fmt.Sprintf("write to %s/%d", w.topic, l.Range)), "write to", l.Range)
}

// step sends one request to each leader that has a batch due. It reports whether that has got the round any further.
func (w *writer) step(ctx context.Context, r *round) (moved bool) {
	due := slices.Collect(maps.Values(r.due(w.layout)))
	pauses := make([]time.Duration, len(due))
	var ranges []int32
	for _, l := range r.lanes {
		ranges = append(ranges, l.Range)
	}
	w.awaitRanges(ctx, ranges, func() {
		parallel.ForPeers(len(due), func(i int) { pauses[i] = w.send(ctx, r, due[i]) })
	})
	if pause := slices.Max(append(pauses, 0)); pause > 0 {
		w.pausedUntil = time.Now().Add(pause)
		w.throttled(ctx, true, pause)
	}
	for _, l := range slices.Concat(due...) {
		if w.conclude(r, l) {
			moved = true
			r.moved(l.answeredAt)
			r.moved(w.pausedUntil)
		}
	}
	w.stale = w.stale || slices.ContainsFunc(r.lanes, func(l *lane) bool { return l.err != nil })
	if w.observer.Progress != nil {
		w.observer.Progress(Progress{Read: w.result.Records, Matched: w.result.Records})
	}
	return moved
}

// conclude acts on the answer to a lane's batch. It returns false if the same batch must be sent again.
func (w *writer) conclude(r *round, l *lane) bool {
	w.sent = w.sent || !errors.Is(l.err, ErrInput)
	if l.err == nil {
		w.result.Records += int64(l.count)
		w.result.Bytes += r.mark(l, stored)
		l.acknowledge()
		return true
	}
	if l.inDoubt = l.inDoubt || mayBeStored(l.err); l.inDoubt {
		r.mark(l, unconfirmed)
	}
	err := explain(l.err, fmt.Sprintf("write to topic %q", w.topic))
	switch {
	case !final(err):
		return false
	case blamesRecord(err) && l.count > 1 && !l.inDoubt: // smaller batches find the record, or are small enough
		l.batch, l.most = nil, (l.count+1)/2
	case blamesRecord(err) && l.count == 1:
		r.refuse(l, fmt.Errorf("%s: %w", w.place(&r.items[l.waiting[0]]), err))
	default:
		r.refuse(l, err)
	}
	return true
}

func (w *writer) summary() Produced {
	result := w.result
	for _, index := range slices.Sorted(maps.Keys(w.lanes)) {
		if l := w.lanes[index]; l.Records > 0 {
			result.Ranges = append(result.Ranges, l.Written)
		}
	}
	return result
}
