package raftdb

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// raft.db has its reserve from the start, and the reserve does not change the contents of the file.
func TestStores_OwnAReserve(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "raft")
	s := mustOpen(t, dir)
	f, err := os.Open(filepath.Join(dir, FileName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if allocated(f) == 0 {
		t.Skip("did not run: this system does not say how much is allocated")
	}
	if left := s.Reserve.Left.Load(); left < diskreserve.RaftLog {
		t.Errorf("raft.db owns %d bytes that it does not use, want %d", left, diskreserve.RaftLog)
	}
	s.RefillReserve(hclog.NewNullLogger())
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := mustOpen(t, dir).Close(); err != nil {
		t.Fatal(err)
	}
}
