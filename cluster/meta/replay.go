package meta

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// copyAttempts limits the attempts to copy the Raft files of a running node.
const copyAttempts = 20

// Replay is the result of applying a node's Raft log with this build.
type Replay struct {
	Node  vtop.NodeName
	State *fsm.State
	// Running is true if a process has the files open.
	Running bool
	// Entries is the number of entries that were applied.
	Entries int
	// Snapshots lists the indexes at which the replay has reached a snapshot, and had the same state.
	Snapshots []uint64
}

// ReplayLog applies the Raft log in raftDir up to an index, starting from the oldest state that the files allow. It
// fails at the first snapshot whose state differs. It works on a temporary copy, so the node may be running.
func ReplayLog(raftDir string, until uint64) (*Replay, error) {
	dir, err := os.MkdirTemp("", "vtop-replay-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	for attempt := 1; ; attempt++ {
		if err = copyRaftFiles(raftDir, dir); err == nil {
			break
		} else if attempt == copyAttempts {
			return nil, fmt.Errorf("copy the metadata in %s: %w", raftDir, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	log, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, raftDBName),
		BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		return nil, err
	}
	defer log.Close()
	snapshots, err := openSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	r := &Replay{State: fsm.NewState(), Running: inUse(filepath.Join(raftDir, raftDBName))}
	if r.Node, err = ownerOf(log); err != nil {
		return nil, err
	}
	return r, r.run(log, snapshots, until)
}

// copyRaftFiles copies the log first. Raft trims the log only after a snapshot, so the two leave no gap.
func copyRaftFiles(from, to string) error {
	if err := copyLiveBolt(filepath.Join(from, raftDBName), filepath.Join(to, raftDBName)); err != nil {
		return fmt.Errorf("%s: %w", raftDBName, err)
	}
	from, to = filepath.Join(from, snapshotsName), filepath.Join(to, snapshotsName)
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return os.CopyFS(to, os.DirFS(from))
}

// ownerOf returns the node that a raft.db belongs to.
func ownerOf(log *raftboltdb.BoltStore) (vtop.NodeName, error) {
	votes, err := openVoteRecord(log)
	if err != nil {
		return "", err
	}
	id, err := votes.Get([]byte(serverIDKey))
	return serverName(raft.ServerID(id)), err
}

func (r *Replay) run(log raft.LogStore, store snapshotStore, until uint64) error {
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	snapshots, errList := store.List()
	if err := errors.Join(errFirst, errLast, errList); err != nil {
		return err
	}
	slices.SortFunc(snapshots, func(a, b *raft.SnapshotMeta) int { return cmp.Compare(a.Index, b.Index) })
	next := uint64(1)
	for _, snapshot := range snapshots {
		if snapshot.Index > until {
			break
		}
		stored, err := loadSnapshot(store, snapshot.ID)
		if err != nil {
			return err
		}
		if first <= next && snapshot.Index <= last {
			if err := r.apply(log, next, snapshot.Index); err != nil {
				return err
			}
			if got, want := r.State.Hash(), stored.Hash(); got != want {
				return fmt.Errorf("the metadata differs at index %d: this build computes the state hash %x, but "+
					"snapshot %s has %x", snapshot.Index, got, snapshot.ID, want)
			}
			r.Snapshots = append(r.Snapshots, snapshot.Index)
		}
		r.State, next = stored, snapshot.Index+1
	}
	return r.apply(log, next, min(last, until))
}

// loadSnapshot loads a state, and checks that this build would write the same bytes for it.
func loadSnapshot(store snapshotStore, id string) (*fsm.State, error) {
	_, source, err := store.Open(id)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	stored := sha256.New()
	state, err := fsm.Load(io.TeeReader(source, stored))
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", id, err)
	}
	if got, want := state.Hash(), [sha256.Size]byte(stored.Sum(nil)); got != want {
		return nil, fmt.Errorf("snapshot %s has the hash %x, but this build writes its state with the hash %x", id, want, got)
	}
	return state, nil
}

// apply applies the entries from first to last.
func (r *Replay) apply(log raft.LogStore, first, last uint64) (err error) {
	machine := fsm.New(fsm.Options{})
	machine.Replace(r.State)
	defer func() {
		if cause := recover(); cause != nil {
			fault, unreadable := cause.(*fsm.Fault)
			if !unreadable {
				panic(cause)
			}
			err = fault
		}
	}()
	for i := first; i <= last; i++ {
		var entry raft.Log
		if err := readEntry(log, i, &entry); err != nil {
			return fmt.Errorf("entry %d of the Raft log: %w", i, err)
		}
		machine.Apply(&entry)
		r.Entries++
	}
	r.State = machine.State()
	return nil
}
