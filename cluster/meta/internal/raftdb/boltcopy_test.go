package raftdb

import (
	"context"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Every copy that succeeds next to a real writer has all entries that were stored before it began.
func TestCopyLiveBolt_IsCompleteNextToAWriter(t *testing.T) {
	live, copied := filepath.Join(t.TempDir(), FileName), filepath.Join(t.TempDir(), FileName)
	store, err := openBolt(live)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	var stored atomic.Uint64
	appendEntries := func(n int) {
		entries := make([]*raft.Log, n)
		for i := range entries {
			entries[i] = &raft.Log{Index: stored.Load() + uint64(i) + 1, Term: 1, Data: make([]byte, 200)}
		}
		if err := (&CheckedLog{LogStore: store}).StoreLogs(entries); err != nil {
			t.Error(err)
		}
		stored.Add(uint64(n))
	}
	appendEntries(10_000)
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			appendEntries(1)
		}
	})
	if !InUse(filepath.Dir(live)) {
		t.Error("the open file does not count as in use")
	}
	for copies, attempts := 0, 0; copies < 5; attempts++ {
		before := stored.Load()
		if err := copyLiveBolt(live, copied); err == nil {
			wantEntries(t, copied, before)
			copies++
		} else if attempts > 5*copyAttempts {
			t.Fatalf("%d copies in %d attempts; the last failed with %v", copies, attempts, err)
		}
	}
	if InUse(filepath.Dir(copied)) {
		t.Error("the closed file counts as in use")
	}
}

func wantEntries(t *testing.T, path string, last uint64) {
	t.Helper()
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for i := uint64(1); i <= last; i++ {
		if err := ReadEntry(store, i, new(raft.Log)); err != nil {
			t.Fatalf("entry %d of %d: %v", i, last, err)
		}
	}
}
