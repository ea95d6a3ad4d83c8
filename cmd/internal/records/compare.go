package records

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/vtop-log/vtop/wait"
)

// digest stands for the records of a range: their order, keys, values, headers and times. Two digests are comparable
// within one process.
type digest struct {
	records int64
	sum     uint64
}

var digestSeed = maphash.MakeSeed()

func (d *digest) add(r *Record) {
	field := func(data []byte) uint64 {
		if data == nil {
			return 0
		}
		return maphash.Bytes(digestSeed, data) | 1
	}
	d.records++
	d.sum = maphash.Comparable(digestSeed, [...]uint64{d.sum, uint64(r.Timestamp.UnixMilli()), field(r.Key),
		field(r.Value)})
	for _, h := range r.Headers {
		d.sum = maphash.Comparable(digestSeed, [...]uint64{d.sum, maphash.String(digestSeed, h.Key), field(h.Value)})
	}
}

// side is the source or the target of a copy.
type side struct {
	*session
	layout layout
	// report is Observer.Progress.
	report func(Progress)
}

// everything returns the span of the committed records of each range, by its number.
func (s *side) everything(ctx context.Context) ([]span, error) {
	ranges := make([]int32, len(s.layout.leaders))
	for i := range ranges {
		ranges[i] = int32(i)
	}
	return s.spans(ctx, ranges, &Query{Committed: true})
}

// transactionTime is how long a copy waits for the transactions that are open when it begins.
const transactionTime = 10 * time.Second

// awaitTransactions is everything, once the transactions that hold records back have ended. It does not wait for later
// ones, because a busy topic may always have one. A span is held only if its transaction outlasts transactionTime.
func (s *side) awaitTransactions(ctx context.Context) ([]span, error) {
	spans, err := s.everything(ctx)
	for began, noted := time.Now(), false; err == nil && time.Since(began) < transactionTime; {
		var held []int32
		for _, sp := range spans {
			if sp.held {
				held = append(held, sp.index)
			}
		}
		if held == nil {
			break
		} else if !noted && time.Since(began) > noteAfter {
			noted = true
			s.observer.note(fmt.Sprintf("waiting up to %s for an open transaction in %s/%d", transactionTime, s.topic,
				held[0]))
		}
		_ = wait.Sleep(ctx, retryPause) // the request checks the context
		var stable map[int32]int64
		stable, err = s.offsetsWith(ctx, held, atEnd, true)
		for index, offset := range stable {
			sp := &spans[index]
			sp.held, sp.stop, sp.stable, sp.end = offset < sp.end, offset, offset, max(sp.end, offset)
		}
	}
	return spans, err
}

// read visits the committed records of the spans.
func (s *side) read(ctx context.Context, spans []span, comparing bool, visit func(*scan, *Record) error) error {
	var sc *scan
	sc = s.newScan(s.layout, func(r *Record) error { return visit(sc, r) }, s.observer.note)
	sc.onlyCommitted = true
	sc.add(spans...)
	return sc.run(ctx, func() (bool, error) {
		if remaining, _ := sc.remaining(); s.report != nil {
			s.report(Progress{Passed: sc.passed, Remaining: remaining, Read: sc.read, Comparing: comparing})
		}
		return false, nil
	})
}

// digestAll reads the whole topic.
func (s *side) digestAll(ctx context.Context) ([]digest, error) {
	spans, err := s.everything(ctx)
	if err != nil {
		return nil, err
	}
	digests := make([]digest, len(spans))
	return digests, s.read(ctx, spans, true, func(_ *scan, r *Record) error {
		digests[r.Partition].add(r)
		return nil
	})
}

// digestFirst adds as many records of each span to digests as other has, and moves the spans past them.
func (s *side) digestFirst(ctx context.Context, spans []span, other, digests []digest) error {
	needed := slices.DeleteFunc(slices.Clone(spans), func(sp span) bool { return other[sp.index].records == 0 })
	return s.read(ctx, needed, true, func(sc *scan, r *Record) error {
		if digests[r.Partition].add(r); digests[r.Partition].records == other[r.Partition].records {
			sc.cursors[r.Partition].stop, spans[r.Partition].next = r.Offset+1, r.Offset+1
		}
		return nil
	})
}
