package tierread

import (
	"bytes"
	"context"
	"io"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

var (
	id     = vtop.Range{Topic: vtop.TopicID{1}}
	limits = producers.Limits{Max: 100, Expiry: 1 << 60}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// world is one range with its tier in a directory. It knows every batch and every aborted span.
type world struct {
	t       *testing.T
	dir     string
	store   objstore.Store
	batches []batch.Batch
	aborted []vtop.AbortedSpan
	tier    []fsm.StoredSegment

	end   vtop.Offset
	state *producers.Table
	// memory is the Config.Memory of new readers.
	memory int64
	// requests counts the downloads.
	requests atomic.Int64
}

func newWorld(t *testing.T) *world {
	dir := t.TempDir()
	return &world{t: t, dir: dir, store: must(objstore.Open(must(objstore.Parse(dir)), objstore.Options{})),
		state: producers.New(limits), memory: math.MaxInt64}
}

// append adds a batch to the history. It returns the span that the batch aborts.
func (w *world) append(b batch.Batch) (producers.Abort, bool) {
	b.Stamp(w.end, 1)
	w.batches, w.end = append(w.batches, b), b.LastOffset()+1
	if b.IsControl() && !b.Marker().Commit {
		span := vtop.AbortedSpan{ProducerID: b.ProducerID(), First: -1, Marker: b.BaseOffset()}
		for i := len(w.batches) - 2; i >= 0; i-- {
			if earlier := w.batches[i]; earlier.ProducerID() == span.ProducerID && earlier.IsControl() {
				break
			} else if earlier.ProducerID() == span.ProducerID {
				span.First = earlier.BaseOffset()
			}
		}
		if span.First >= 0 {
			w.aborted = append(w.aborted, span)
		}
	}
	return w.state.Apply(b)
}

// seal uploads batches as the next tiered segment.
func (w *world) seal(indexed bool, batches ...batch.Batch) {
	var data []byte
	var aborts []producers.Abort
	base := w.end
	for _, b := range batches {
		if abort, ok := w.append(b); ok {
			aborts = append(aborts, abort)
		}
		data = append(data, b...)
	}
	m := must(manifest.ComputeIndexed(bytes.NewReader(data), int64(len(data)), base, w.state.EncodeWith(aborts)))
	maxTime := m.Index[len(m.Index)-1].MaxTime
	if !indexed {
		m = m.WithoutIndex()
	}
	o := archive.Object{Base: base, End: m.End, Bytes: m.Size, Root: m.Root}
	must(0, o.Write(w.t.Context(), w.store, vtop.ClusterID{}, id, archive.Header{Manifest: m}, bytes.NewReader(data)))
	w.tier = append(w.tier, o.Stored(maxTime))
}

func keyOf(seg fsm.StoredSegment) string {
	seg.Index = 0
	return archive.ObjectOf(&seg).Key(vtop.ClusterID{}, id)
}

// open returns a reader, and a state in which the disk begins at local.
func (w *world) open(start, local vtop.Offset) (*Reader, *fsm.State) {
	sums := (&archive.Range{TierStart: start, Tier: w.tier}).TierSums()
	part := fsm.RestorePart{
		Ranges: []fsm.RestoredRange{{ID: id, LogStart: local, Tier: sums, Epochs: vtop.EpochTable{{Epoch: 1}}}}}
	for _, seg := range w.tier {
		part.Tiered = append(part.Tiered, fsm.TieredSegment{Range: id, StoredSegment: seg})
	}
	st, outcomes := fsm.NewState().Apply(1,
		&fsm.BootstrapCluster{ID: vtop.ClusterID{1}, Level: fsm.LevelMax},
		&fsm.RegisterNode{Name: "n1", Identity: fsm.Identity{Storage: vtop.UUID{1}, RaftID: "n1", Incarnation: 1,
			BootNonce: vtop.UUID{1}, MaxLevel: fsm.LevelMax,
			Addresses: fsm.Addresses{Kafka: "n1:1", Peer: "n1:2", Gossip: "n1:3", Admin: "n1:4"}}},
		&fsm.BeginRestore{RestorePlan: fsm.RestorePlan{ID: 1, Source: vtop.ClusterID{2}, Point: fsm.Point{ID: 1, Index: 1},
			Topics: []fsm.RestoreTopic{{ID: id.Topic, Name: "t", Ranges: [][]vtop.NodeName{{"n1"}}}}}},
		&fsm.LoadRestore{ID: 1, Load: 1, Part: part}, &fsm.FinishRestore{ID: 1, Load: 1, Parts: 1})
	for _, out := range outcomes {
		must(0, out.Err())
	}
	var wg sync.WaitGroup
	w.t.Cleanup(wg.Wait)
	return NewReader(w.t.Context(), Config{Store: w, Limits: limits, Memory: w.memory, Wake: func(vtop.Range) {},
		Go: func(fn func()) bool { wg.Go(fn); return true }}), st
}

func (w *world) OpenTiered(ctx context.Context, seg *fsm.TieredSegment,
	offset, length int64) (io.ReadCloser, string, error) {
	w.requests.Add(1)
	body, err := w.store.Get(ctx, keyOf(seg.StoredSegment), offset, length)
	return body, keyOf(seg.StoredSegment), err
}

func (w *world) ReportTiered(*fsm.TieredSegment, error) {}

// AbortedBetween implements Local.
func (w *world) AbortedBetween(from, to vtop.Offset) (spans []vtop.AbortedSpan, _ error) {
	for _, span := range w.aborted {
		if span.Marker >= from && span.First < to {
			spans = append(spans, span)
		}
	}
	return spans, nil
}

func (w *world) fetch(r *Reader, st *fsm.State, spec vtop.FetchSpec) ([]byte, []vtop.AbortedSpan, error) {
	seg, _ := st.TieredAt(id, spec.Offset)
	return r.Fetch(st, seg, w, spec, w.end, nil)
}

// records returns a batch of a transactional producer, or of none if that is 0.
func records(producer, time int64, size int) batch.Batch {
	spec := batch.Spec{Records: []batch.Record{{Timestamp: time, Value: make([]byte, size)}, {Timestamp: time + 3}}}
	if producer != 0 {
		spec.Producer = &batch.Producer{ID: producer}
	}
	b := batch.Build(spec)
	b.SetTransactional(producer != 0)
	b.Reseal()
	return b
}

// randomBatches are small or larger than a chunk, have times in no order, and belong to transactions that overlap.
func randomBatches(rng *rand.Rand) (batches []batch.Batch) {
	for range 1 + rng.IntN(25) {
		producer, size := rng.Int64N(4), []int{0, 1000, 1000, 200_000, 400_000, 2 * chunkSize}[rng.IntN(6)]
		if producer != 0 && rng.IntN(4) == 0 {
			batches = append(batches, batch.Marker{ProducerID: producer, Commit: rng.IntN(2) == 0}.Batch(0))
		} else {
			batches = append(batches, records(producer, rng.Int64N(1000), rng.IntN(size+1)))
		}
	}
	return batches
}
