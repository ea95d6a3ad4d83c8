package tierread

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// randomWorld has five tiered segments, some without an index. The disk has the last markers.
func randomWorld(t *testing.T, rng *rand.Rand) (w *world, local vtop.Offset) {
	w = newWorld(t)
	for range 5 {
		w.seal(rng.IntN(3) > 0, randomBatches(rng)...)
	}
	local = w.end
	for producer := range int64(3) {
		w.append(batch.Marker{ProducerID: producer + 1, Commit: rng.IntN(2) == 0}.Batch(0))
	}
	return w, local
}

func TestFetch_ReturnsTheBatchesAndTheirAborts(t *testing.T) {
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w, local := randomWorld(t, rng)
		r, st := w.open(0, local)
		for range 100 {
			spec := vtop.FetchSpec{Offset: vtop.Offset(rng.Int64N(int64(local))), MaxBytes: rng.IntN(3 * chunkSize),
				AtLeastOne: rng.IntN(2) == 0, Committed: true, Wait: true}
			got, spans, err := w.fetch(r, st, spec)
			first := slices.IndexFunc(w.batches, func(b batch.Batch) bool { return b.LastOffset() >= spec.Offset })
			count, transactional := 0, false
			for rest := got; len(rest) > 0 && err == nil; count++ {
				var same bool
				if rest, same = bytes.CutPrefix(rest, w.batches[first+count]); !same {
					t.Fatalf("seed %d: %+v: batch %d differs", seed, spec, count)
				}
				transactional = transactional || w.batches[first+count].IsTransactional()
			}
			mustHaveOne := spec.AtLeastOne || len(w.batches[first]) <= spec.MaxBytes
			if err != nil || (count > 0) != mustHaveOne || count > 1 && len(got) > spec.MaxBytes {
				t.Fatalf("seed %d: %+v: %d batches of %d bytes, %v", seed, spec, count, len(got), err)
			}
			want, _ := w.AbortedBetween(w.batches[first].BaseOffset(), w.batches[first+count].BaseOffset())
			slices.SortFunc(want, func(a, b vtop.AbortedSpan) int { return cmp.Compare(a.First, b.First) })
			if transactional && !slices.Equal(spans, want) {
				t.Fatalf("seed %d: %+v: aborted are %v, want %v", seed, spec, spans, want)
			}
		}
	}
}

func TestOffsetForTime_FindsTheFirstRecord(t *testing.T) {
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w, local := randomWorld(t, rng)
		start := vtop.Offset(rng.Int64N(int64(w.tier[0].End)))
		r, st := w.open(start, local)
		rg, _ := st.Range(id)
		for ts := int64(900); ts < 1010; ts++ {
			want := vtop.Offset(-1)
			for _, b := range w.batches {
				must(0, b.Records(4*chunkSize, func(rec batch.Record) error {
					if want < 0 && rec.Offset >= start && rec.Timestamp >= ts {
						want = rec.Offset
					}
					return nil
				}))
			}
			if at, found, err := r.OffsetForTime(st, rg, ts); err != nil || found != (want >= 0) || found && at.Offset != want {
				t.Fatalf("seed %d: time %d is at %+v (%t, %v), want offset %d", seed, ts, at, found, err, want)
			}
		}
	}
}

// After RecoverRange has given up the disks, nothing says how the open transactions of the tier have ended.
func TestFetch_HidesTransactionsWhoseMarkersAreLost(t *testing.T) {
	w := newWorld(t)
	w.seal(true, records(7, 1, 10))
	r, st := w.open(0, w.end+1)
	_, spans, err := w.fetch(r, st, vtop.FetchSpec{AtLeastOne: true, Committed: true, Wait: true})
	if err != nil || len(spans) != 1 || spans[0].ProducerID != 7 {
		t.Errorf("aborted are %v, %v; want the span of producer 7", spans, err)
	}
}

// largeWorld has a segment of the given size in MiB, in batches of 300 kB.
func largeWorld(t *testing.T, mib int) *world {
	w, batches := newWorld(t), make([]batch.Batch, mib*chunkSize/300_000)
	for i := range batches {
		batches[i] = records(0, 1, 300_000)
	}
	w.seal(true, batches...)
	return w
}

func TestFetch_NeverReturnsOrSkipsDamage(t *testing.T) {
	w := largeWorld(t, 6)
	key := keyOf(w.tier[0])
	intact := must(os.ReadFile(filepath.Join(w.dir, key)))
	flipped := func(at int) []byte { return slices.Concat(intact[:at], []byte{^intact[at]}, intact[at+1:]) }
	for name, object := range map[string][]byte{"header": flipped(40), "chunk": flipped(len(intact) / 2),
		"truncated": intact[:len(intact)-1], "missing": nil} {
		if must(0, os.WriteFile(filepath.Join(w.dir, key), object, 0o600)); object == nil {
			must(0, os.Remove(filepath.Join(w.dir, key)))
		}
		r, st := w.open(0, w.end)
		var got []byte
		var err error
		for i := 0; err == nil && i < len(w.batches); i++ {
			got, _, err = w.fetch(r, st, vtop.FetchSpec{Offset: w.batches[i].BaseOffset(), AtLeastOne: true, Wait: true})
			if err == nil && !bytes.Equal(got, w.batches[i]) {
				t.Fatalf("%s: batch %d differs", name, i)
			}
		}
		if !errors.Is(err, vtop.ErrStorage) || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: got %v, want an error that names the object", name, err)
		}
	}
}

func TestFetch_DownloadsEachByteOnceAndDoesNotWait(t *testing.T) {
	w := largeWorld(t, 20)
	r, st := w.open(0, w.end)
	if got, _, err := w.fetch(r, st, vtop.FetchSpec{AtLeastOne: true}); len(got) > 0 || err != nil {
		t.Fatalf("the first fetch has %d bytes, %v", len(got), err)
	}
	for _, b := range w.batches {
		_, _, err := w.fetch(r, st, vtop.FetchSpec{Offset: b.BaseOffset(), AtLeastOne: true, Wait: true})
		must(0, err)
	}
	if n := w.requests.Load(); int64(r.Received()) != w.tier[0].Bytes || n > 3+20/runChunks {
		t.Errorf("%d requests got %d bytes, for a segment of %d", n, r.Received(), w.tier[0].Bytes)
	}
}

// KAFKA-19763: more readers than the cache has slots, each at another place.
func TestFetch_ManyReadersProgressInBoundedMemory(t *testing.T) {
	w := newWorld(t)
	for range 2 * maxChunks {
		w.seal(true, records(0, 1, 10))
	}
	for memory, slots := range map[int64]int{math.MaxInt64: 256, 1 << 30: 256, 192 << 20: 48, 1 << 20: 16} {
		w.memory = memory
		readAllAtOnce(t, w, slots)
	}
}

func TestFetch_ReadsABatchThatIsLargerThanTheCache(t *testing.T) {
	w := newWorld(t)
	w.seal(true, records(0, 1, 10), records(0, 1, 20*chunkSize), records(0, 1, 10))
	w.memory = 1 << 20
	readAllAtOnce(t, w, 21)
}

// readAllAtOnce starts a reader for each batch. Afterwards, the cache must have at most so many slots.
func readAllAtOnce(t *testing.T, w *world, slots int) {
	r, st := w.open(0, w.end)
	var wg sync.WaitGroup
	for _, b := range w.batches {
		wg.Go(func() {
			if got, _, err := w.fetch(r, st, vtop.FetchSpec{Offset: b.BaseOffset(), AtLeastOne: true,
				Wait: true}); !bytes.Equal(got, b) {
				t.Errorf("offset %d: %d bytes, %v", b.BaseOffset(), len(got), err)
			}
		})
	}
	wg.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.slots) > slots || len(r.chunks) > slots {
		t.Errorf("the cache has %d slots and %d chunks, at most %d", len(r.slots), len(r.chunks), slots)
	}
}

// After a restore, a tiered span can be open until the first leader has aborted it.
func TestFetch_StopsAtTheLimit(t *testing.T) {
	w := newWorld(t)
	w.seal(true, records(0, 1, 10), records(7, 1, 10))
	r, st := w.open(0, w.end)
	seg, _ := st.TieredAt(id, 0)
	spec := vtop.FetchSpec{MaxBytes: chunkSize, Committed: true, Wait: true}
	if got, _, err := r.Fetch(st, seg, w, spec, w.batches[1].BaseOffset(), nil); !bytes.Equal(got, w.batches[0]) {
		t.Errorf("got %d bytes and %v, want only the first batch", len(got), err)
	}
}
