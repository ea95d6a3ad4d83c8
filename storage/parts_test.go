package storage

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Admitted bytes count against both the log's and the store's limit until they are dropped (I13). A chunk is not
// reused while a reader holds it.
func TestWriteBuffer_BoundsAndReaders(t *testing.T) {
	var pool chunkPool
	var all atomic.Int64
	w := writeBuffer{pool: &pool, all: &all}
	opt := &Options{LogBufferBytes: 300, StoreBufferBytes: 400}
	tail := &segment{base: 10, end: 10}
	for i := range 2 {
		b := stamped(plainBatch(1, 20, uint64(i)), tail.end, 1)
		ok(t, w.admit(len(b), opt))
		w.put(b, tail)
		tail.size, tail.end = tail.size+int64(len(b)), b.LastOffset()+1
	}
	if w.bytes != tail.size || all.Load() != tail.size || len(w.chunks) != 1 {
		t.Fatalf("%d bytes in %d chunks, %d in the store, want %d in 1", w.bytes, len(w.chunks), all.Load(), tail.size)
	}
	wantErr(t, w.admit(300, opt), vtop.ErrOverloaded)
	other := writeBuffer{pool: &pool, all: &all}
	wantErr(t, other.admit(300, opt), vtop.ErrOverloaded)
	held := w.find(11)
	if held == nil || held.base != 10 || w.find(12) != nil || w.find(9) != nil {
		t.Fatalf("chunk of offset 11 is %+v", held)
	}
	w.dropAll()
	if w.bytes != 0 || all.Load() != 0 || len(w.chunks) != 0 || held.seg != tail {
		t.Fatalf("%d bytes are left, %d in the store, chunk %+v", w.bytes, all.Load(), held)
	}
	pool.release(held)
}

func TestEpochRuns(t *testing.T) {
	none := vtop.NoEpoch
	var r epochRuns
	for _, run := range []vtop.EpochRun{{Epoch: 1, Start: 0}, {Epoch: 1, Start: 3}, {Epoch: none, Start: 5},
		{Epoch: 4, Start: 20}} {
		r.add(run.Epoch, run.Start)
	}
	if len(r) != 3 || r.last() != 4 || r.before(20).last() != 1 || r.at(4) != 1 || r.at(19) != none || r.at(20) != 4 {
		t.Fatalf("runs %v", r)
	}
	for _, c := range []struct {
		name string
		m    manifest.Manifest
		want epochRuns
	}{
		{"the whole hole",
			manifest.Manifest{Base: 5, End: 20, Runs: []vtop.EpochRun{{Epoch: 1, Start: 5}, {Epoch: 2, Start: 9}}},
			epochRuns{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 9}, {Epoch: 4, Start: 20}}},
		{"its middle", manifest.Manifest{Base: 7, End: 10, Runs: []vtop.EpochRun{{Epoch: 3, Start: 7}}},
			epochRuns{{Epoch: 1, Start: 0}, {Epoch: none, Start: 5}, {Epoch: 3, Start: 7}, {Epoch: none, Start: 10},
				{Epoch: 4, Start: 20}}},
	} {
		if got := r.with(&c.m); !slices.Equal(got, c.want) {
			t.Errorf("after %s became known: %v, want %v", c.name, got, c.want)
		}
	}
}
