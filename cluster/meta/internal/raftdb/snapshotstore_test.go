package raftdb

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// Raft's file store leaves a snapshot behind if it cannot write its end, as on a full disk, or if the process dies.
func TestSnapshots_UnfinishedOnesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	unfinished := func() []string {
		names, _ := filepath.Glob(filepath.Join(dir, SnapshotsName, "*.tmp"))
		return names
	}
	db := mustOpen(t, dir)
	begin := func(index uint64) raft.SnapshotSink {
		sink, err := db.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		return sink
	}
	begin(7) // is still being written
	failing := begin(8)
	state, err := os.Open(filepath.Join(dir, SnapshotsName, failing.ID()+".tmp", "state.bin"))
	if err != nil {
		t.Fatal(err)
	}
	defer state.Close() // stands for the file that Raft leaves open after a failed write
	meta := filepath.Join(dir, SnapshotsName, failing.ID()+".tmp", "meta.json")
	if os.Remove(meta) != nil || os.Mkdir(meta, 0o700) != nil || failing.Close() == nil {
		t.Fatal("the snapshot has not failed")
	}
	if left := unfinished(); len(left) != 1 {
		t.Errorf("after a failure: %q, want only the snapshot that is being written", left)
	}
	if info, err := state.Stat(); err != nil || info.Size() > 0 {
		t.Errorf("the removed state keeps its space while it is open: %+v, %v", info, err)
	}
	if err := db.Bolt.Close(); err != nil {
		t.Fatal(err)
	}
	if mustOpen(t, dir); len(unfinished()) > 0 {
		t.Errorf("after a restart: %q", unfinished())
	}
}
