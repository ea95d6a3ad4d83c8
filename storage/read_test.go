package storage

import (
	"bytes"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestLog_ReadAtMostDoesNotLoadALargerBatch(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1))
	const limit = 1000
	sizes := []int{50, 20_000, 50, 50}
	for i, size := range sizes {
		mustLead(t, l, 1, plainBatch(1, size, uint64(i)))
	}
	for _, flushed := range []bool{false, true} {
		if flushed {
			mustFlush(t, l)
		}
		for i, size := range sizes {
			from := vtop.Offset(i)
			want, wantNext, _, err := l.Read(from, limit, 100, nil)
			ok(t, err)
			if size > limit {
				want, wantNext = nil, from
			}
			got, next, _, err := l.ReadAtMost(from, limit, 100, nil)
			if err != nil || !bytes.Equal(got, want) || next != wantNext || size > limit && cap(got) >= size {
				t.Errorf("flushed %t, offset %d: %d of %d bytes up to %d, %v; want %d up to %d", flushed, from, len(got),
					cap(got), next, err, len(want), wantNext)
			}
		}
	}
}

func TestLendPeer_KeepsTheBatchesUntilTheyAreReturned(t *testing.T) {
	fsys, gate := vfs.NewCrashFS(1), vfs.NewGate(segmentSync)
	_, l := newLogOn(t, fsys)
	fsys.SetHook(gate.Hook)
	want := plainBatch(1, 500, 0)
	mustLead(t, l, 1, want)
	got, _, _, loan, err := l.LendPeer(0, 1<<20, l.End(), nil)
	gate.Open()
	if err != nil || !loan.Lent() {
		t.Fatalf("lent: %v, error: %v", loan.Lent(), err)
	}
	for i := range uint64(50) {
		mustLead(t, l, 1, plainBatch(1, 500, i+1))
		mustFlush(t, l)
	}
	if !bytes.Equal(got, want) {
		t.Error("later appends have changed the lent batch")
	}
	if loan.Return(); loan.chunk.users.Load() != 0 {
		t.Error("the returned chunk is still in use")
	}
	if got, _, _, loan, err = l.LendPeer(0, 1, l.End(), nil); err != nil || loan.Lent() || !bytes.Equal(got, want) {
		t.Errorf("from the file: %d bytes, lent: %v, error: %v", len(got), loan.Lent(), err)
	}
}

func oneSegment(o *Options) { o.SegmentBytes = 64 << 20 }

// A Fetch response of 1 MiB has its header in the same buffer, so the room is a little below the limit.
func TestRead_UsesABufferJustBelowTheLimit(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1), oneSegment)
	for i := range uint64(20) {
		mustLead(t, l, 1, plainBatch(1, 30_000, i))
	}
	mustFlush(t, l)
	const limit = 100_000
	buf := make([]byte, limit-100)
	for from := vtop.Offset(0); from < l.End(); from += 3 {
		got, next, _, err := l.Read(from, limit, l.End(), buf)
		ok(t, err)
		if next != min(from+3, l.End()) || &got[0] != &buf[0] {
			t.Fatalf("read offsets %d to %d into %p, want three batches in %p", from, next, got, buf)
		}
	}
}

func TestRead_TheBufferDoesNotChangeTheResult(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1), oneSegment)
	rng := newRand(1)
	for i := range uint64(200) {
		mustLead(t, l, 1, plainBatch(1+rng.IntN(3), rng.IntN(200), i))
	}
	mustFlush(t, l)
	for range 20_000 {
		from := vtop.Offset(rng.Int64N(int64(l.End())))
		spec := readSpec{from: from, limit: from + vtop.Offset(rng.IntN(30)), maxBytes: 1 + rng.IntN(2000),
			atMost: rng.IntN(2) == 0}
		hints := l.hints
		want, wantNext, _, err := l.read(spec, make([]byte, 1<<14))
		ok(t, err)
		l.hints = hints
		room := rng.IntN(2500)
		got, next, _, err := l.read(spec, make([]byte, room))
		if err != nil || next != wantNext || !bytes.Equal(got, want) {
			t.Fatalf("%+v with room for %d: got %d bytes up to offset %d (%v), want %d up to %d", spec, room, len(got), next,
				err, len(want), wantNext)
		}
	}
}
