package storage

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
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

func TestLogTable_KnowsMissingReplicasAndClosesOnce(t *testing.T) {
	table, key := newLogTable(), journal.Key{Range: testRange(0), ReplicaID: 1}
	table.addMissing(key, "gone")
	wantErr(t, table.checkNew(key), vtop.ErrReplicaLost)
	forget := table.dropMissing(func(k journal.Key) bool { return k == key })
	ok(t, table.checkNew(key))
	if !slices.Equal(forget, []journal.Entry{key.Forget()}) || !table.close() || table.close() {
		t.Errorf("the entries are %v, or the table did not close exactly once", forget)
	}
	wantErr(t, table.checkNew(key), vtop.ErrClosed)
}

func TestSpace_CountsBufferedBytesAndLendsHalfOfTheReserve(t *testing.T) {
	s := space{storeDir: &storeDir{}}
	s.free.Store(100)
	s.reserve.Store(60)
	ok(t, s.check(40))
	s.buffered.Store(41)
	if err := s.check(0); !errors.Is(err, vtop.ErrNoSpace) || s.compactionReserve() != 30 {
		t.Errorf("got %v, and compaction must leave %d bytes, want 30", err, s.compactionReserve())
	}
}

func TestIdentityFile_ShowsNoChangeThatIsNotDurable(t *testing.T) {
	f := identityFile{storeDir: &storeDir{fs: vfs.NewCrashFS(1), dir: "/missing"}}
	if err := f.update(func(id *Identity) error { id.Level++; return nil }); err == nil || f.get().Level != 0 {
		t.Errorf("got %v and the level %d, want an error and 0", err, f.get().Level)
	}
}

func TestProgress_ReleasesTheLockWhileItWaits(t *testing.T) {
	var mu sync.Mutex
	var p progress
	mu.Lock()
	defer mu.Unlock()
	go func() { mu.Lock(); defer mu.Unlock(); p.broadcast() }()
	ok(t, p.wait(t.Context(), &mu))
}
