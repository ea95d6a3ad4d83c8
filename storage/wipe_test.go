package storage

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A wiped replica is reported as lost after the next start, and cannot be recreated with the same id.
func TestWipe_ReplicaIsLostAfterRestart(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	s, l := newLogOn(t, fsys)
	mustLead(t, l, 1, plainBatch(1, 50, 1))
	mustFlush(t, l)
	r := l.Range()
	ok(t, s.Wipe(r))
	_ = s.Close() // errors don't matter: a real drill ends the process

	s = openStore(t, fsys)
	if got := s.Get(r); got != nil && got.Err() == nil {
		t.Fatalf("the wiped replica is still usable: %+v", got.Info())
	}
	_, err := s.Create(r, l.ReplicaID(), 0)
	wantErr(t, err, vtop.ErrReplicaLost)
	wantErr(t, s.Wipe(testRange(7)), vtop.ErrUnknownRange)
}
