package storage

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// longTransaction returns a log with one aborted span over all its sealed segments. Each has a short one too.
func longTransaction(t testing.TB, segments int32) *leader {
	fsys, s, l := newDiskLog(t)
	add := func(b batch.Batch) {
		b.SetTransactional(true)
		_, _, err := leadAny(l, 1, b)
		ok(t, err)
	}
	add(producerBatch(1, 0, 0, 1))
	for i := range segments {
		add(producerBatch(2, 0, i, 1))
		if add(batch.Marker{ProducerID: 2, Number: i}.Batch(0)); i == segments-1 {
			add(batch.Marker{ProducerID: 1}.Batch(0))
		}
		_, err := l.CloseTail(1)
		ok(t, err)
	}
	ld := &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld
}

func TestAborted_LoadsOnlyTheListsThatItReturns(t *testing.T) {
	l := longTransaction(t, 20).l
	for _, when := range []string{"after the seal", "after a restart"} {
		for _, s := range l.Segments()[:20] {
			lists, err := l.abortLists(s.Base, s.End)
			ok(t, err)
			spans, err := l.AbortedBetween(s.Base, s.End)
			ok(t, err)
			if len(spans) != 2 || len(lists) > 2 {
				t.Fatalf("%s, segment %d: %d lists for %d spans, want 2 spans", when, s.Base, len(lists), len(spans))
			}
		}
		ok(t, l.exclusive.reload(0))
	}
}

// BenchmarkRead_UnderALongTransaction reads 1,200 segments at both isolation levels.
func BenchmarkRead_UnderALongTransaction(b *testing.B) {
	l := longTransaction(b, 1200).l
	for _, level := range []string{"uncommitted", "committed"} {
		b.Run(level, func(b *testing.B) {
			for b.Loop() {
				for at := vtop.Offset(0); at < l.End(); {
					batches, next, _, err := l.Read(at, 1<<20, l.End(), nil)
					if ok(b, err); level == "committed" {
						_, err = l.Aborted(batches)
						ok(b, err)
					}
					at = next
				}
			}
		})
	}
}
