package storage

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/producers"
)

// A job that aborts its transaction leaves the span in the segment too. Both together must fit into the 75 bytes with
// which docs/install.md sizes a node.
func TestSegment_HeapPerAbortedJob(t *testing.T) {
	const jobs, together = 5000, 50
	liveHeap := func() int64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := liveHeap()
	s, state := &segment{}, producers.New(producers.Limits{Max: jobs, Expiry: producerExpiry})
	for i := range int64(jobs * 6) {
		id, round := i/(6*together)*together+i%together, int32(i/together%6)
		b := batch.Marker{ProducerID: id}.Batch(0)
		if round < 5 {
			b = producerBatch(id, 0, round*10, 10)
			b.SetTransactional(true)
		}
		b.Stamp(s.end, 1)
		s.track(state, b)
		s.end = b.LastOffset() + 1
	}
	perJob := (liveHeap() - before) / jobs
	if s.sealAborts(); perJob > 75 || s.sealedAborts != jobs || state.Len() != jobs {
		t.Errorf("%d producers with %d aborts need %d bytes each, want at most 75", state.Len(), s.sealedAborts, perJob)
	}
	t.Logf("%d bytes", perJob)
}

// The list returns what a slice would, from any offset. So does a copy that was made before later aborts were added.
func TestPackedAborts_MatchASlice(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		upTo := func(bits int) vtop.Offset { return vtop.Offset(random.Uint64() >> (63 - random.IntN(bits))) }
		var want []producers.Abort
		var list packedAborts
		copies, marker := []packedAborts{list}, upTo(62)
		for range random.IntN(5 * abortsPerBlock) {
			marker += 1 + upTo(40)
			span := vtop.AbortedSpan{ProducerID: int64(upTo(64)), First: marker - upTo(62), Marker: marker}
			want = append(want, producers.Abort{AbortedSpan: span, Stable: marker + 1 - upTo(62)})
			list.add(want[len(want)-1])
			copies = append(copies, list)
		}
		for n, list := range copies {
			if !slices.Equal(list.all(), want[:n]) || !slices.Equal(packAborts(want[:n]).all(), want[:n]) {
				t.Fatalf("seed %d: got %v, want %v", seed, list.all(), want[:n])
			}
		}
		for i, a := range want {
			at, after := slices.Collect(list.from(a.Marker)), slices.Collect(list.from(a.Marker+1))
			if !slices.Equal(at, want[i:]) || !slices.Equal(after, want[i+1:]) {
				t.Fatalf("seed %d: %d aborts from number %d, and %d after it, of %d", seed, len(at), i, len(after), len(want))
			}
		}
	}
}
