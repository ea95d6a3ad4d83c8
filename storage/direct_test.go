package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// directly makes about half of the rounds of a random history direct, in segments of several blocks.
func directly(o *Options) { o.DirectBytes, o.SegmentBytes = 300, 10<<10 }

// directRounds has an arena of 2 MiB.
func directRounds(o *Options) { o.DirectBytes, o.SegmentBytes = 4<<10, 64<<20 }

// Like TestCrashSweep_WriteJournal, with direct, cached and journaled writes in the same blocks.
func TestCrashSweep_DirectWrites(t *testing.T) {
	for seed := range (sweeps() + 3) / 4 {
		t.Run(fmt.Sprintf("power cut, seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweep(t, seed+200, directly, journaling)
		})
		t.Run(fmt.Sprintf("killed first, seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweepWith(t, seed+300, checkKilled, directly)
		})
	}
}

// segmentCalls counts the reads of segment files, and their writes by kind.
type segmentCalls struct{ reads, direct, cached atomic.Int64 }

func countCalls(fsys *vfs.CrashFS) *segmentCalls {
	calls := &segmentCalls{}
	read, write := vfs.On(vfs.OpRead, "*.log"), vfs.On(vfs.OpWrite, "*.log")
	fsys.SetHook(func(op vfs.Op) error {
		switch {
		case read(op):
			calls.reads.Add(1)
		case write(op) && op.Off%vfs.DirectBlock == 0 && op.Len%vfs.DirectBlock == 0:
			calls.direct.Add(1)
		case write(op):
			calls.cached.Add(1)
		}
		return nil
	})
	return calls
}

// writeRounds appends and flushes one batch for each size, and returns the batches.
func writeRounds(t *testing.T, l *Log, sizes ...int) (written []byte) {
	t.Helper()
	for _, size := range sizes {
		b := plainBatch(1, size, uint64(l.End()))
		mustLead(t, l, 1, b)
		mustFlush(t, l)
		written = append(written, b...)
	}
	return written
}

func repeated(size, n int) (sizes []int) {
	for range n {
		sizes = append(sizes, size)
	}
	return sizes
}

// The file and the root must be those that cached writes give, on the real file system too.
func TestDirect_WritesTheSameSegment(t *testing.T) {
	for name, fsys := range map[string]vfs.FS{"simulated": vfs.NewCrashFS(1), "real": vfs.OS()} {
		t.Run(name, func(t *testing.T) {
			opt := testOptions()
			directRounds(&opt)
			s, err := Open(fsys, t.TempDir(), opt)
			ok(t, err)
			defer s.Close()
			l, err := s.Create(testRange(0), 1, 0)
			ok(t, err)
			rng, want := newRand(5), writeRounds(t, l, 100)
			for len(want) < 3*manifest.ChunkSize {
				for range 1 + rng.IntN(4) {
					b := plainBatch(1, 1+rng.IntN([]int{200, 5000, 70_000}[rng.IntN(3)]), uint64(l.End()))
					mustLead(t, l, 1, b)
					want = append(want, b...)
				}
				mustFlush(t, l)
				behind := max(l.End()-vtop.Offset(rng.IntN(40)), 0) // reads put the last block into the page cache
				if got := mustRead(t, l, behind, l.End()); !bytes.HasSuffix(want, got) {
					t.Fatalf("the records from offset %d differ from those written", behind)
				}
				_, err := vfs.ReadFile(fsys, l.segs.tail().path, 8<<20)
				ok(t, err)
			}
			closeAndWait(t, l)
			if got, err := vfs.ReadFile(fsys, l.segs[0].path, 8<<20); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("the file has %d bytes that differ from the %d written (%v)", len(got), len(want), err)
			}
			state, err := l.readSnapshot(l.End())
			ok(t, err)
			m, err := manifest.ComputeIndexed(bytes.NewReader(want), int64(len(want)), 0, state)
			ok(t, err)
			if hashed := l.segs[0].hashed; hashed == nil || !bytes.Equal(hashed.Encode(), m.Encode()) {
				t.Fatalf("the flusher computed the manifest %+v, want %+v", hashed, m)
			}
		})
	}
}

func closeAndWait(t *testing.T, l *Log) {
	t.Helper()
	_, err := l.Roll(1, testTime(), 0)
	ok(t, err)
	l.mu.Lock()
	defer l.mu.Unlock()
	ok(t, l.flusher.drainLocked(bg))
}

func TestDirect_NewRecordsAndSealingNeedNoRead(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	_, l := newLogOn(t, fsys, directRounds)
	calls := countCalls(fsys)
	want := writeRounds(t, l, repeated(10_000, 20)...)
	if got, next, _, err := l.Read(0, 1<<20, l.End(), nil); err != nil || next != 20 || !bytes.Equal(got, want) {
		t.Errorf("one read returned %d of %d bytes, up to offset %d: %v", len(got), len(want), next, err)
	}
	if got, next, _, err := l.ReadAtMost(0, 35_000, l.End(), nil); err != nil || next != 3 || len(got) > 35_000 {
		t.Errorf("a read of at most 35,000 bytes returned %d, up to offset %d: %v", len(got), next, err)
	}
	closeAndWait(t, l)
	root, _, err := l.IndexedRoot(0)
	ok(t, err)
	ok(t, l.Seal(0, root))
	if calls.direct.Load() != 20 || calls.cached.Load() != 0 || calls.reads.Load() != 0 {
		t.Errorf("%d direct writes, %d cached writes and %d reads, want 20, 0 and 0", calls.direct.Load(),
			calls.cached.Load(), calls.reads.Load())
	}
}

func TestDirect_ALateReaderBringsBackThePageCache(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	_, l := newLogOn(t, fsys, directRounds)
	want := writeRounds(t, l, repeated(50_000, 60)...) // more than the arena holds
	calls := countCalls(fsys)
	if got := mustRead(t, l, 0, l.End()); !bytes.Equal(got, want) || calls.reads.Load() == 0 {
		t.Fatalf("read %d bytes that differ from the %d written, with %d reads", len(got), len(want), calls.reads.Load())
	}
	if writeRounds(t, l, 50_000); calls.direct.Load() != 0 {
		t.Error("the write after a late read was direct")
	}
	if writeRounds(t, l, repeated(50_000, 170)...); calls.direct.Load() == 0 {
		t.Error("direct writes did not resume after 8 MiB")
	}
}

func TestDirect_ALoanOutlivesTheArenasTurnsAndTheStore(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1), directRounds)
	want := writeRounds(t, l, 50_000)
	got, _, _, loan, err := l.LendPeer(0, 1<<20, l.End(), nil)
	if err != nil || !loan.Lent() {
		t.Fatalf("lent: %v, error: %v", loan.Lent(), err)
	}
	writeRounds(t, l, repeated(50_000, 70)...)
	ok(t, s.Close())
	if !bytes.Equal(got, want) {
		t.Error("the lent batch has changed")
	}
	if loan.Return(); s.chunks.arena.memory != nil {
		t.Error("the arena is still mapped: a pin was not released")
	}
}

func TestDirect_DamagedMemoryIsNotServed(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1), directRounds)
	want := writeRounds(t, l, 10_000, 10_000)
	l.recent.chunks[1].data[5000] ^= 1
	if got, _, _, err := l.Read(0, 1<<20, l.End(), nil); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d bytes that differ from the %d written: %v", len(got), len(want), err)
	}
}

func TestDirect_TruncatedRecordsAreNotServed(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1), directRounds)
	want := writeRounds(t, l, 10_000)
	writeRounds(t, l, 10_000, 10_000)
	_, err := l.Reconcile(bg, 2, vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 1}}, 0)
	ok(t, err)
	for seed := range uint64(2) {
		b := plainBatch(1, 10_000, 50+seed)
		mustLead(t, l, 2, b)
		mustFlush(t, l)
		want = append(want, b...)
	}
	for from := range l.End() {
		got, _, _, loan, err := l.LendPeer(from, 1, l.End(), nil)
		if size := batch.Batch(want).Size(); err != nil || !bytes.Equal(got, want[int(from)*size:][:size]) {
			t.Errorf("offset %d has another batch than was written last: %v", from, err)
		}
		loan.Return()
	}
}

func TestDirect_WritesThatFail(t *testing.T) {
	for refusal, want := range map[error]error{errors.ErrUnsupported: nil, syscall.EIO: vtop.ErrStorage} {
		t.Run(refusal.Error(), func(t *testing.T) {
			fsys := vfs.NewCrashFS(1)
			_, l := newLogOn(t, fsys, directRounds)
			written := writeRounds(t, l, 10_000)
			fsys.SetHook(vfs.Fail(func(op vfs.Op) bool { return op.Kind == vfs.OpWrite && op.Len%vfs.DirectBlock == 0 },
				refusal))
			b := plainBatch(1, 10_000, 9)
			mustLead(t, l, 1, b)
			wantErr(t, l.Flush(bg), want)
			if want == nil {
				written = append(written, b...)
			}
			after := openStore(t, fsys.CrashClone(newRand(1), vfs.KeepNone())).Get(testRange(0))
			if got := mustRead(t, after, 0, after.End()); !bytes.Equal(got, written) {
				t.Errorf("after a power cut, the log has %d bytes that differ from the %d durable ones", len(got), len(written))
			}
		})
	}
}
