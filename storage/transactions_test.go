package storage

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// spansOf finds the aborted spans and the stable offset of the batches below end, without any code of the product.
func spansOf(log []batch.Batch, end vtop.Offset) (aborted []vtop.AbortedSpan, stable vtop.Offset) {
	open := map[int64]vtop.Offset{}
	for _, b := range log {
		first, isOpen := open[b.ProducerID()]
		switch {
		case b.BaseOffset() >= end:
		case b.IsControl():
			if delete(open, b.ProducerID()); isOpen && !b.Marker().Commit {
				aborted = append(aborted, vtop.AbortedSpan{ProducerID: b.ProducerID(), First: first, Marker: b.BaseOffset()})
			}
		case b.IsTransactional() && !isOpen:
			open[b.ProducerID()] = b.BaseOffset()
		}
	}
	for _, first := range open {
		end = min(end, first)
	}
	slices.SortFunc(aborted, func(a, b vtop.AbortedSpan) int { return cmp.Compare(a.First, b.First) })
	return aborted, end
}

// checkSpans compares the reads from every offset, with several size limits, with the model.
func checkSpans(l *Log, log []batch.Batch, sizes ...int) error {
	aborted, stable := spansOf(log, l.End())
	if l.Stable() != stable {
		return fmt.Errorf("the stable offset is %d, want %d", l.Stable(), stable)
	}
	for from := l.Start(); from < stable; from++ {
		for _, size := range sizes {
			data, next, _, err := l.Read(from, size, stable, nil)
			if err != nil || next <= from || next > stable {
				return fmt.Errorf("read from %d to %d, below %d: %w", from, next, stable, err)
			}
			var want []vtop.AbortedSpan
			for b := range batch.All(data) {
				if b.IsTransactional() {
					want = slices.DeleteFunc(slices.Clone(aborted), func(s vtop.AbortedSpan) bool {
						return s.Marker < from || s.First >= next
					})
				}
			}
			if got, err := l.Aborted(data); err != nil || !slices.Equal(got, want) {
				return fmt.Errorf("offsets %d to %d overlap the aborted spans %v, want %v: %w", from, next-1, got, want, err)
			}
		}
	}
	return nil
}

// nextTransactional returns a batch or a marker of one of three producers that may follow the log.
func nextTransactional(log []batch.Batch, rng *rand.Rand, spec batch.Spec) batch.Batch {
	p, number := batch.Producer{ID: 10 + rng.Int64N(3)}, int32(1)
	for _, b := range log {
		if b.ProducerID() == p.ID && b.IsControl() {
			number++
		} else if b.ProducerID() == p.ID {
			p.Sequence = b.LastSequence() + 1
		}
	}
	if rng.IntN(2) == 0 {
		return batch.Marker{ProducerID: p.ID, Number: number, Commit: rng.IntN(3) == 0}.Batch(0)
	}
	spec.Producer = &p
	b := batch.Build(spec)
	b.SetTransactional(true)
	return b
}

// leadAny appends any kind of batch as the leader, and stamps it.
func leadAny(l *Log, e vtop.Epoch, b batch.Batch) (base vtop.Offset, duplicate bool, err error) {
	if b.IsControl() {
		end, err := l.Mark(e, func(w Markers) { duplicate = !w.Write(b.Marker(), b.MaxTimestamp()) })
		b.Stamp(end-1, e)
		return end - 1, duplicate, err
	}
	var admit Admit
	if b.IsTransactional() {
		admit = func(Markers) error { return nil }
	}
	base, dup, err := l.AppendInOrder(e, b, admit, true)
	return base, dup != nil, err
}

// transactionalLeader returns a log of interleaved transactions in sealed segments, whose spans all end. Two of the
// keys are those of markers (KAFKA-14055).
func transactionalLeader(t testing.TB, seed uint64, batchesPerSegment int) (*leader, []batch.Batch) {
	fsys, rng := vfs.NewCrashFS(seed), newRand(seed)
	s, l := newLogOn(t, fsys)
	var log []batch.Batch
	add := func(b batch.Batch) {
		_, _, err := leadAny(l, 1, b)
		ok(t, err)
		if log = append(log, b); rng.IntN(batchesPerSegment) == 0 {
			_, err = l.CloseTail(1)
			ok(t, err)
		}
	}
	for range 50 {
		spec := records(1+rng.IntN(2), 8, rng.Uint64N(1000))
		for i := range spec.Records {
			spec.Records[i].Key = []byte{0, 0, 0, byte(rng.IntN(12))}
		}
		if rng.IntN(6) == 0 {
			add(batch.Build(spec))
		} else {
			add(nextTransactional(log, rng, spec))
		}
	}
	for id := range int64(3) {
		add(batch.Marker{ProducerID: 10 + id, Number: 99, Commit: id == 0}.Batch(0))
	}
	_, err := l.CloseTail(1)
	ok(t, err)
	ld := &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld, log
}

// readCommitted filters a log as Kafka's consumer does, and returns the offsets of each key.
func readCommitted(l *Log, from vtop.Offset, size int) (map[string][]vtop.Offset, error) {
	found := map[string][]vtop.Offset{}
	for stable := l.Stable(); from < stable; {
		data, next, _, err := l.Read(from, size, stable, nil)
		if err != nil {
			return nil, err
		}
		spans, err := l.Aborted(data)
		if err != nil {
			return nil, err
		}
		aborting := map[int64]bool{}
		for b := range batch.All(data) {
			for ; len(spans) > 0 && spans[0].First <= b.LastOffset(); spans = spans[1:] {
				aborting[spans[0].ProducerID] = true
			}
			if b.IsControl() {
				delete(aborting, b.ProducerID())
			} else if !b.IsTransactional() || !aborting[b.ProducerID()] {
				err = cmp.Or(err, b.Records(1<<20, func(r batch.Record) error {
					found[string(r.Key)] = append(found[string(r.Key)], r.Offset)
					return nil
				}))
			}
		}
		if from = next; err != nil {
			return nil, err
		}
	}
	return found, nil
}

// The sweeps of crash_test.go with transactions. The twin compares the spans after every power cut.
func TestCrashSweep_Transactions(t *testing.T) {
	for seed := range (sweeps() + 3) / 4 {
		for name, check := range map[string]func(*world, map[vtop.Range]*twin, *rand.Rand) error{
			"power cut": checkCut, "killed first": checkKilled} {
			t.Run(fmt.Sprintf("%s, seed=%d", name, seed), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, vfs.NewCrashFS(seed), seed)
				w.transactions = true
				w.sweep(seed, check)
			})
		}
	}
}

// Long histories with truncations, reopened segments, checkpoints, retention and restarts (redpanda#3036, automq#754).
func TestAborted_MatchesAModelAfterEveryOperation(t *testing.T) {
	for seed := range 3 * sweeps() {
		w := newWorld(t, vfs.NewCrashFS(seed), seed)
		w.transactions = true
		w.open()
		for range 200 {
			w.do()
			for r, tw := range w.twins {
				if !tw.gone {
					if err := checkSpans(w.s.Get(r), tw.log, 1, 700, 1<<20); err != nil {
						t.Fatalf("seed %d, after %s: %v", seed, w.step, err)
					}
				}
			}
		}
		ok(t, w.s.Close())
	}
}

// A follower seals the same roots, and a repair carries the spans, also those that began before its first segment.
func TestAborted_OnFollowersAndRepairedReplicas(t *testing.T) {
	for seed := range sweeps() {
		ld, log := transactionalLeader(t, seed, 4)
		_, follower := newLogOn(t, vfs.NewCrashFS(1))
		ld.followTo(t, follower, ld.l.End())
		ok(t, follower.CloseAt(ld.l.End()))
		settle(t, follower)
		ok(t, checkSpans(follower, log, 1, 1<<20))
		for _, seg := range follower.Closed() {
			root, _ := ld.want(seg.Base)
			ok(t, follower.Seal(seg.Base, root))
		}
		ok(t, checkSpans(follower, log, 1, 1<<20))
		ok(t, ld.l.SetLogStart(ld.l.Segments()[2].Base))
		repaired, err := ld.repair(openStore(t, vfs.NewCrashFS(2)), 2, ld.adoption(t))
		ok(t, err)
		ok(t, checkSpans(repaired, log, 1, 1<<20))
	}
}

// spanOverSegments returns a log with one record at offset 0 and its abort marker at 1, each in a sealed segment.
func spanOverSegments(t *testing.T) (ld *leader, record []byte) {
	fsys, s, l := newDiskLog(t)
	b := producerBatch(1, 0, 0, 1)
	b.SetTransactional(true)
	for _, b := range []batch.Batch{b, batch.Marker{ProducerID: 1, Number: 1}.Batch(0)} {
		_, _, err := leadAny(l, 1, b)
		ok(t, err)
		_, err = l.CloseTail(1)
		ok(t, err)
	}
	ld = &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld, b
}

func TestAborted_FailsInsteadOfOmittingASpan(t *testing.T) {
	t.Run("the marker's manifest is missing", func(t *testing.T) {
		ld, record := spanOverSegments(t)
		ok(t, ld.fs.Remove(ld.l.path(1, layout.Manifest)))
		for range 2 { // the second time, the segment is a hole
			_, err := ld.l.Aborted(record)
			wantErr(t, err, vtop.ErrDamaged)
		}
	})
	t.Run("the record was compacted after the read", func(t *testing.T) {
		ld, record := spanOverSegments(t)
		mustCompact(t, ld.l, refOf(ld.l.Segments()[0]))
		_, err := ld.l.Aborted(record)
		wantErr(t, err, vtop.ErrNotReady)
	})
	t.Run("the marker was compacted before the record", func(t *testing.T) {
		ld, record := spanOverSegments(t)
		mustCompact(t, ld.l, refOf(ld.l.Segments()[1]))
		_, err := ld.l.Aborted(record)
		wantErr(t, err, vtop.ErrNotReady)
		_, err = prepare(ld.l, refOf(ld.l.Segments()[0]))
		wantErr(t, err, vtop.ErrNotReady)
	})
	t.Run("the record was deleted after the read", func(t *testing.T) {
		ld, record := spanOverSegments(t)
		ok(t, ld.l.SetLogStart(2))
		_, err := ld.l.Aborted(record)
		wantErr(t, err, vtop.ErrNotReady)
	})
	t.Run("the span is open", func(t *testing.T) {
		_, record := spanOverSegments(t)
		_, l := newLogOn(t, vfs.NewCrashFS(1))
		_, _, err := leadAny(l, 1, record)
		ok(t, err)
		_, err = l.Aborted(record)
		wantErr(t, err, vtop.ErrNotReady)
	})
}

func TestAppendLead_RefusesTransactionalBatchesAndMarkers(t *testing.T) {
	ld, record := spanOverSegments(t)
	_, _, err := ld.l.AppendLead(1, record)
	wantErr(t, err, vtop.ErrUnsupportedBatch)
	_, _, err = ld.l.AppendTransactional(1, batch.Marker{ProducerID: 1}.Batch(0), func(Markers) error { return nil })
	wantErr(t, err, vtop.ErrUnsupportedBatch)
}

// Markers pass a full disk and a full buffer, and close a segment that has too many aborts.
func TestMark_IgnoresLimitsAndBoundsTheManifest(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1), func(o *Options) { o.SegmentBytes = 1 << 30 })
	for i := range int32(maxAborts + 1) {
		b := producerBatch(1, 0, i, 1)
		b.SetTransactional(true)
		_, _, err := l.AppendTransactional(1, b, func(w Markers) error {
			w.Write(batch.Marker{ProducerID: 1, Number: i}, 0)
			return nil
		})
		if ok(t, err); i%1000 == 0 {
			mustFlush(t, l)
		}
	}
	if segs := l.Segments(); len(segs) != 2 || segs[0].End != 2*maxAborts+1 {
		t.Fatalf("segments %+v", segs)
	}
	s.space.reserve.Store(1 << 62)
	_, _, err := l.AppendLead(1, plainBatch(1, 1, 1))
	wantErr(t, err, vtop.ErrNoSpace)
	end, err := l.Mark(1, func(w Markers) {
		for id := range int64(2 * s.opt.LogBufferBytes / int64(batch.MarkerSize)) {
			w.Write(batch.Marker{ProducerID: id, Number: 1 << 20}, 0)
		}
	})
	if ok(t, err); l.Stable() != end {
		t.Fatalf("stable offset %d, want %d", l.Stable(), end)
	}
	checkLog(t, l)
}

// After each step of each pass, a consumer gets no aborted record and the latest committed one of every key. Spans
// cross segments (redpanda#15672, KAFKA-8351), and the last pass removes the markers.
func TestCompaction_WithTransactions(t *testing.T) {
	for seed := range 4 * sweeps() {
		ld, log := transactionalLeader(t, seed, 1+int(seed%4)*2)
		l, rng, end := ld.l, newRand(seed), ld.l.End()
		committed, err := readCommitted(l, 0, 1<<20)
		ok(t, err)
		ok(t, checkSpans(l, log, 1))
		for _, pass := range []compact.Pass{{To: end / 2}, {From: end / 2, To: end}, {From: end, To: end, Horizon: end}} {
			for at := vtop.Offset(0); at < pass.To; {
				var all, step []staging.Ref
				for _, seg := range l.Segments() {
					if all = append(all, refOf(seg)); seg.Base == at && at < pass.To && (step == nil || rng.IntN(2) == 0) {
						step, at = append(step, refOf(seg)), seg.End
					}
				}
				keys := compact.NewKeys(pass, 1000)
				ok(t, l.Compactor().Scan(all, keys, nil))
				out, _, err := l.Compactor().Prepare(step, keys, nil)
				ok(t, err)
				ok(t, l.Compactor().Switch(out.Base, out.Root))
				checkCompacted(t, l, committed, []int{1, 1 << 20}[rng.IntN(2)])
			}
		}
		for at := vtop.Offset(0); at < end; {
			data, next, _, err := l.Read(at, 1<<20, end, nil)
			ok(t, err)
			for b := range batch.All(data) {
				if b.IsTransactional() {
					t.Fatalf("seed %d: offset %d is still transactional", seed, b.BaseOffset())
				}
			}
			at = next
		}
	}
}

func checkCompacted(t *testing.T, l *Log, committed map[string][]vtop.Offset, size int) {
	t.Helper()
	got, err := readCommitted(l, 0, size)
	if ok(t, err); len(got) != len(committed) {
		t.Fatalf("keys %v, want those of %v", got, committed)
	}
	for key, offsets := range got {
		want := committed[key]
		uncommitted := slices.ContainsFunc(offsets, func(o vtop.Offset) bool { return !slices.Contains(want, o) })
		if uncommitted || slices.Max(offsets) != slices.Max(want) {
			t.Fatalf("key %x has the offsets %v, but %v were committed", key, offsets, want)
		}
	}
}

// A marker survives the pass that first covers it, unchanged, and starts the clock of a tombstone.
func TestCompaction_KeepsANewMarker(t *testing.T) {
	ld, _ := spanOverSegments(t)
	segs, marker := ld.l.Segments(), mustRead(t, ld.l, 1, 2)
	inputs, keys := []staging.Ref{refOf(segs[0]), refOf(segs[1])}, compact.NewKeys(compact.Pass{To: 2}, 10)
	ok(t, ld.l.Compactor().Scan(inputs, keys, nil))
	if marks := (compact.Progress{}).After(keys, 5).Marks; !slices.Equal(marks, []compact.Mark{{End: 2, At: 5}}) {
		t.Errorf("marks %v", marks)
	}
	mustCompact(t, ld.l, inputs...)
	got, _, _, err := ld.l.Read(0, 1<<20, 2, nil)
	if want := append(batch.Empty(0, 0, 1), marker...); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x: %v", got, want, err)
	}
}
