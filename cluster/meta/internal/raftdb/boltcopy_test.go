package raftdb

import (
	"context"
	"io"
	"math/rand/v2"
	"os"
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
	log := &growingLog{t: t, store: store}
	log.add(10_000)
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			log.add(1)
		}
	})
	if !InUse(filepath.Dir(live)) {
		t.Error("the open file does not count as in use")
	}
	for copies, attempts := 0, 0; copies < 5; attempts++ {
		before := log.last.Load()
		if err := copyLiveBolt(live, copied); err == nil {
			wantEntries(t, copied, 1, before)
			copies++
		} else if attempts > 5*copyAttempts {
			t.Fatalf("%d copies in %d attempts; the last failed with %v", copies, attempts, err)
		}
	}
	if InUse(filepath.Dir(copied)) {
		t.Error("the closed file counts as in use")
	}
}

// The copy is interrupted before one of its reads, and the writer reuses pages meanwhile. In some rounds it trims the
// log first. Only a trim may make the copy fail.
func TestCopyPages_IsCompleteOrFailsWhereverTheWriterInterrupts(t *testing.T) {
	live, copied := filepath.Join(t.TempDir(), FileName), filepath.Join(t.TempDir(), FileName)
	store, err := raftboltdb.New(raftboltdb.Options{Path: live, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	source, err := os.Open(live)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	log, random := &growingLog{t: t, store: store}, rand.New(rand.NewPCG(1, 2))
	log.add(1500) // three levels of pages
	for round := range 90 {
		first, last, trims := log.first(), log.last.Load(), round%3 == 2
		err := copyPages(&interrupted{ReaderAt: source, reads: random.IntN(40), by: func() {
			if trims {
				log.keep(1500)
			}
			for range 2 + random.IntN(30) {
				log.add(1)
			}
		}}, copied)
		if err == nil {
			if trims {
				first = log.first()
			}
			wantEntries(t, copied, first, last)
		} else if !trims {
			t.Fatalf("round %d, next to appends only: %v", round, err)
		}
	}
}

// interrupted calls a function once, after a number of reads.
type interrupted struct {
	io.ReaderAt
	reads int
	by    func()
}

func (r *interrupted) ReadAt(b []byte, off int64) (int, error) {
	if r.reads--; r.reads == -1 {
		r.by()
	}
	return r.ReaderAt.ReadAt(b, off)
}

// growingLog writes a log as Raft does.
type growingLog struct {
	t     *testing.T
	store raft.LogStore
	last  atomic.Uint64
}

func (l *growingLog) add(n int) {
	entries := make([]*raft.Log, n)
	for i := range entries {
		entries[i] = &raft.Log{Index: l.last.Load() + uint64(i) + 1, Term: 1, Data: make([]byte, 200)}
	}
	if err := (&CheckedLog{LogStore: l.store}).StoreLogs(entries); err != nil {
		l.t.Error(err)
	}
	l.last.Add(uint64(n))
}

func (l *growingLog) first() uint64 {
	first, err := l.store.FirstIndex()
	if err != nil {
		l.t.Error(err)
	}
	return first
}

// keep trims the log to its last n entries.
func (l *growingLog) keep(n uint64) {
	if err := l.store.DeleteRange(0, l.last.Load()-n); err != nil {
		l.t.Error(err)
	}
}

// wantEntries checks that a log has the entries from first to last, and no gap before them.
func wantEntries(t *testing.T, path string, first, last uint64) {
	t.Helper()
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for i := min(first, (&growingLog{t: t, store: store}).first()); i <= last; i++ {
		if err := ReadEntry(store, i, new(raft.Log)); err != nil {
			t.Fatalf("entry %d of %d: %v", i, last, err)
		}
	}
}
