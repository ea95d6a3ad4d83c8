package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

const (
	// jobBytes is shared by the responses of all brokers, each of which gets leastBytes to mostBytes (I13).
	jobBytes, leastBytes, mostBytes = 12 << 20, 1 << 20, 4 << 20
	rangeBytes                      = 2 << 20
	fetchWait                       = 500 * time.Millisecond
	// gatherTime lets records accumulate after a small response, because each fetch lists all ranges.
	gatherTime, smallResponse = 20 * time.Millisecond, 64 << 10
	// patience is how long one response waits for room in its logs, in steps of roomPause. The other ranges of the
	// broker wait with it.
	patience, roomPause = 2 * time.Second, 2 * time.Millisecond
)

// fetcher copies the ranges that one broker of the source leads. It holds one response at a time, and fetches the next
// while that one is being replicated.
type fetcher struct {
	*job
	broker int32
	wake   wait.Signal
	// appended are the cursors that got records from the last response.
	appended []*cursor
}

func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		steps := f.steps()
		if len(steps) == 0 {
			f.wake.WaitAtMost(ctx, fetchWait)
			continue
		}
		began := time.Now()
		bytes := f.round(ctx, steps)
		if f.Rate == 0 {
			f.service.budget.Observe(f.service.cfg.Pressure())
		}
		pause := f.throttle.Reserve(bytes)
		for i := 0; pause > 0 && i < len(steps); i++ {
			steps[i].cursor.excuse(pause)
		}
		if bytes < smallResponse {
			pause = max(pause, gatherTime-time.Since(began))
		}
		_ = wait.Sleep(ctx, pause) // the loop checks ctx
	}
}

// steps puts the ranges first that have waited longest. Only the first may exceed the limits with a large batch.
func (f *fetcher) steps() (steps []*step) {
	for _, c := range *f.cursors.Load() {
		if s := c.next(f.broker); s != nil {
			steps = append(steps, s)
		}
	}
	slices.SortFunc(steps, func(a, b *step) int {
		return cmp.Or(a.served.Compare(b.served), a.cursor.id.Compare(b.cursor.id))
	})
	return steps
}

func (f *fetcher) limits() imports.FetchLimits {
	brokers := max(f.brokers.Load(), 1)
	bytes := min(max(jobBytes/brokers, leastBytes), mostBytes)
	if f.Rate > 0 { // about a second of the rate, so that the status stays up to date
		bytes = int32(min(int64(bytes), f.Rate/int64(brokers)+1))
	}
	return imports.FetchLimits{Bytes: bytes, PartitionBytes: rangeBytes, Wait: fetchWait}
}

// round makes one fetch, and returns the bytes of its records.
func (f *fetcher) round(ctx context.Context, steps []*step) int {
	positions := make([]imports.FetchPosition, len(steps))
	for i, s := range steps {
		positions[i] = s.at
	}
	sent, limits := time.Now(), f.limits()
	got, err := f.client.Fetch(ctx, f.broker, positions, limits)
	if err != nil {
		for _, s := range steps {
			s.cursor.fail(err)
		}
		return 0
	}
	decide := func(i int) {
		if steps[i].oldSource = !got.HasIDs; got.Parts[i] != nil {
			f.decide(ctx, steps[i], got.Parts[i], sent)
		}
	}
	if slices.ContainsFunc(steps, func(s *step) bool { return !s.compared }) {
		parallel.For(len(steps), comparisonsAtOnce, decide)
	} else {
		for i := range steps {
			decide(i)
		}
	}
	f.store(ctx, steps)
	room, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	f.awaitCommitted(room)
	for i, s := range steps {
		if len(s.run.Batches) > 0 {
			f.appended = append(f.appended, s.cursor)
		}
		if err := cmp.Or(f.append(room, s), s.err); err != nil {
			s.cursor.fail(err)
		} else if got.Parts[i] != nil && s.after.Stopped == "" {
			s.cursor.answered(s, got.Parts[i], sent, got.Bytes >= min(smallResponse, int(limits.Bytes/2)))
		}
	}
	return got.Bytes
}

// decide fills in a step from the source's answer.
func (f *fetcher) decide(ctx context.Context, s *step, p *kmsg.FetchResponseTopicPartition, sent time.Time) {
	switch s.err = kerr.ErrorForCode(p.ErrorCode); {
	case errors.Is(s.err, kerr.OffsetOutOfRange):
		f.outOfRange(ctx, s)
	case s.err != nil:
	case p.DivergingEpoch.EndOffset >= 0:
		s.stopAtLoss(vtop.Offset(p.DivergingEpoch.EndOffset))
	default:
		if !s.compared {
			if s.err = f.checkHistory(ctx, s); s.err != nil || s.after.Stopped != "" {
				return
			}
			s.compared = true
		}
		if s.run, s.err = imports.Convert(ctx, s.at.Offset, p); s.err != nil {
			s.err = unstorable(s.run.End, s.err)
		}
		f.findGaps(ctx, s, vtop.Offset(p.HighWatermark))
		s.cursor.admit(s, sent, time.Now())
	}
}

// findGaps asks for the gaps of a source that ends at end. They only correct counts, so an error does not stop the copy.
func (f *fetcher) findGaps(ctx context.Context, s *step, end vtop.Offset) {
	if !s.gaps.current && end >= 0 { // a new leader may not know its end yet
		if gaps, err := f.client.Gaps(ctx, s.at.SourcePartition, end); err == nil {
			s.gaps = sourceGaps{gaps, true}
		}
	}
	s.run.AddGaps(s.gaps.List)
}

// outOfRange finds out on which side of the source's log the position is.
func (f *fetcher) outOfRange(ctx context.Context, s *step) {
	start, err := f.client.Offset(ctx, s.at.SourcePartition, imports.LogStart)
	if err == nil && start > s.at.Offset {
		if s.err = f.checkUnread(s, start); s.err == nil {
			s.skipTo(start)
		}
		return
	}
	end, endErr := f.client.Offset(ctx, s.at.SourcePartition, imports.LogEnd)
	if s.err = cmp.Or(err, endErr, s.err); endErr == nil && end < s.at.Offset {
		s.stopAtLoss(end)
	} else if err == nil && endErr == nil && s.at.LastEpoch >= 0 {
		// The source does not know the epoch. Kafka forgets all of them when a topic goes back to an old message format.
		if s.err = f.checkHistory(ctx, s); s.err == nil {
			s.after.NextEpoch, s.compared = 0, true
		}
	}
}

// checkUnread refuses a gap that a moved group would pass without noticing.
func (f *fetcher) checkUnread(s *step, start vtop.Offset) error {
	group, offset := s.cursor.slowest()
	if offset >= start || f.SkipMissed || s.before.Version == 0 || s.before.SkippedTo >= start {
		return nil
	}
	return imports.Refuse(fmt.Sprintf("to accept such losses, run vtopctl import start %s --skip-missed", f.Name),
		fmt.Sprintf("the source has deleted the offsets %d to %d before their copy, and group %s has not read them",
			s.at.Offset, start-1, group))
}

// store changes the metadata for all steps. A step whose change is not known to be stored appends nothing.
func (f *fetcher) store(ctx context.Context, steps []*step) {
	for _, s := range steps {
		if s.run.Gaps != nil && !feature.Enabled(feature.OffsetGaps, f.service.cfg.Machine.State().Cluster().Level) {
			s.run.Gaps = nil
		}
	}
	unchanged := func(s *step) bool { return s.after == s.before && len(s.run.Gaps) == 0 }
	changed := slices.DeleteFunc(slices.Clone(steps), unchanged)
	const perCommand = fsm.MaxCommand / (2*fsm.MaxText + 24*gap.MaxGaps)
	for part := range slices.Chunk(changed, perCommand) {
		cmd := &fsm.UpdateCopies{}
		for _, s := range part {
			s.after.Version++
			item := fsm.CopyUpdate{Range: s.cursor.id, Epoch: s.cursor.epoch, Copy: s.after}
			if len(s.run.Gaps) > 0 {
				item.Gaps = &s.run.Gaps
			}
			cmd.Items = append(cmd.Items, item)
		}
		out, err := f.service.propose(ctx, cmd)
		for i, s := range part {
			refusal := err
			if err == nil && out.Items[i].Refusal != nil {
				refusal = out.Items[i].Refusal
			}
			if refusal == nil {
				s.cursor.noteStored(s.after)
			} else {
				s.run, s.err = imports.Run{}, failedHere("store the progress", refusal)
			}
		}
	}
}

// awaitCommitted waits for the last response, so that many ranges don't fill the write buffers that clients need too.
func (f *fetcher) awaitCommitted(room context.Context) {
	for _, c := range f.appended {
		for c.log.Committed() < c.log.End() && (*f.cursors.Load())[c.id] == c && wait.Sleep(room, roomPause) == nil {
		}
	}
	f.appended = nil
}

var errNoMajority = errors.New("the previous ones are not on a majority of the replicas yet")

// append waits until the previous run is committed, so a range without a majority does not fill its leader's disk.
func (f *fetcher) append(room context.Context, s *step) error {
	log := s.cursor.log
	for len(s.run.Batches) > 0 && log.Committed() < s.at.Offset {
		if wait.Sleep(room, roomPause) != nil {
			s.cursor.pause()
			return failedHere("append more records", errNoMajority)
		}
	}
	for _, b := range s.run.Batches {
		err := log.Append(b)
		for errors.Is(err, vtop.ErrOverloaded) && wait.Sleep(room, roomPause) == nil {
			err = log.Append(b)
		}
		if err != nil {
			return failedHere("append the records", err)
		}
		f.service.copied.Add(uint64(len(b)))
	}
	return nil
}
