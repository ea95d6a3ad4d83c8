package raftdb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// watched is a DB with one entry, and the errors that would have stopped its node.
type watched struct {
	*DB
	stops []error
}

func newWatched(t *testing.T) *watched {
	w := &watched{DB: mustOpen(t, t.TempDir())}
	t.Cleanup(func() { _ = w.Close() })
	w.Bolt.StopOnFailure(func(err error) { w.stops = append(w.stops, err) })
	if err := w.Log.StoreLogs(entriesOf(1, 1, 1)); err != nil {
		t.Fatal(err)
	}
	return w
}

func entriesOf(term, first, last uint64) (logs []*raft.Log) {
	for i := first; i <= last; i++ {
		l := &raft.Log{Index: i, Term: term}
		l.Extensions = entrySum(l)
		logs = append(logs, l)
	}
	return logs
}

// failAppend stores the entries 2 to 4, and then fails as the last sync of a transaction does.
func (w *watched) failAppend(cause error) error {
	return w.Bolt.write(2, func(b *raftboltdb.BoltStore) error {
		return errors.Join(b.StoreLogs(entriesOf(1, 2, 4)), cause)
	})
}

func TestFile_AnErrorOfTheDiskEndsAllWrites(t *testing.T) {
	for name, cause := range map[string]error{
		"a sync":             syscall.EIO,
		"a write":            &fs.PathError{Op: "write", Err: syscall.EROFS},
		"the sync of growth": fmt.Errorf("file sync error: %s", syscall.EIO.Error()),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			first := w.failAppend(cause)
			before, _ := os.ReadFile(w.Path())
			for _, err := range []error{first, w.Log.StoreLogs(entriesOf(1, 2, 2)), w.Log.DeleteRange(1, 1),
				w.Votes.SetUint64(CurrentTermKey, 7)} {
				if !errors.Is(err, ErrWriteFailed) || errors.Is(DamageError(w.Path(), err), ErrDamaged) {
					t.Errorf("got %v, want a failed write that is no damage", err)
				}
			}
			if after, _ := os.ReadFile(w.Path()); string(after) != string(before) || len(w.stops) != 1 {
				t.Errorf("the file has changed, or the node was not stopped once: %v", w.stops)
			}
		})
	}
}

func TestFile_ASyncOnAFullDiskReopensTheFile(t *testing.T) {
	for name, cause := range map[string]error{
		"no space":           syscall.ENOSPC,
		"a quota":            syscall.EDQUOT,
		"the sync of growth": fmt.Errorf("file sync error: %s", syscall.ENOSPC.Error()),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			stale := w.Bolt.bolt
			if err := w.failAppend(cause); !errors.Is(err, cause) {
				t.Fatalf("got %v, want %v", err, cause)
			}
			if err := w.Log.StoreLogs(entriesOf(2, 2, 2)); err != nil || len(w.stops) > 0 || w.Bolt.bolt == stale {
				t.Fatalf("got %v and the stops %v; reopened: %t", err, w.stops, w.Bolt.bolt != stale)
			}
			if last, err := w.Log.LastIndex(); last != 2 {
				t.Errorf("the log ends at %d (%v), so entries of the failed append follow those of a later term", last, err)
			}
		})
	}
}

func TestFile_AWriteOnAFullDiskChangesNothing(t *testing.T) {
	w := newWatched(t)
	open := w.Bolt.bolt
	_ = w.Bolt.write(2, func(*raftboltdb.BoltStore) error { return &fs.PathError{Op: "write", Err: syscall.ENOSPC} })
	if err := w.Log.StoreLogs(entriesOf(1, 2, 2)); err != nil || len(w.stops) > 0 || w.Bolt.bolt != open {
		t.Errorf("got %v and the stops %v; reopened: %t", err, w.stops, w.Bolt.bolt != open)
	}
}

func TestSnapshots_OnlyAFailedSyncOfANamedOneStopsTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		named bool
		cause syscall.Errno
		stops int
	}{"named": {true, syscall.EIO, 1}, "unfinished": {false, syscall.EIO, 0}, "full": {true, syscall.ENOSPC, 0}} {
		w := newWatched(t)
		sink, err := w.Snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if dir := filepath.Join(w.Snapshots.dir, sink.ID()); c.named {
			err = os.Rename(dir+unfinishedSuffix, dir)
		}
		if _ = sink.(tidySink).tidy(&fs.PathError{Op: "sync", Err: c.cause}); err != nil || len(w.stops) != c.stops {
			t.Errorf("%s: got %v and the stops %v, want %d", name, err, w.stops, c.stops)
		}
	}
}
