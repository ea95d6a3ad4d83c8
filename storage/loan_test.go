package storage

import (
	"bytes"
	"testing"

	"github.com/vtop-log/vtop/storage/vfs"
)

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
