package meta

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
)

// Replay is the result of applying a node's Raft log with this build.
type Replay struct {
	Node  vtop.NodeName
	State *fsm.State
	// Hash is the state hash that the build that wrote the log must have at State.Index().
	Hash [sha256.Size]byte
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
	if err := raftdb.CopyLive(raftDir, dir); err != nil {
		return nil, fmt.Errorf("copy the metadata in %s: %w", raftDir, err)
	}
	log, err := raftdb.OpenCopy(dir)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	snapshots, err := raftdb.OpenSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	r := &Replay{Node: raftdb.ServerName(log.ServerID)}
	return r, r.run(log, snapshots, until)
}

// InUse reports whether a process has the Raft log in raftDir open. A node that starts meanwhile waits for the lock.
func InUse(raftDir string) bool { return raftdb.InUse(raftDir) }

// NodeOfServer returns the node that a Raft server id belongs to.
func NodeOfServer(id string) vtop.NodeName { return raftdb.ServerName(raft.ServerID(id)) }

func (r *Replay) run(log raft.LogStore, store raftdb.SnapshotStore, until uint64) error {
	first, errFirst := log.FirstIndex()
	last, errLast := log.LastIndex()
	snapshots, errList := store.List()
	if err := errors.Join(errFirst, errLast, errList); err != nil {
		return err
	}
	slices.SortFunc(snapshots, func(a, b *raft.SnapshotMeta) int { return cmp.Compare(a.Index, b.Index) })
	next, current := uint64(1), fsm.New(fsm.Options{})
	machine := format1.NewMachine(current, hclog.NewNullLogger()) // a migrated node keeps one snapshot of format 1
	for _, snapshot := range snapshots {
		if snapshot.Index > until {
			break
		}
		reached := first <= next && snapshot.Index <= last
		if reached {
			if err := applyEntries(machine, log, next, snapshot.Index); err != nil {
				return err
			}
			r.Snapshots = append(r.Snapshots, snapshot.Index)
		}
		if err := restoreAndCompare(machine, store, snapshot, reached); err != nil {
			return err
		}
		next = snapshot.Index + 1
	}
	if err := applyEntries(machine, log, next, min(last, until)); err != nil {
		return err
	}
	r.State, r.Hash = current.State(), current.State().Hash()
	return nil
}

// restoreAndCompare checks that the machine has the snapshot's state, if it has reached its index. It then restores
// the snapshot, and checks that this build would write the same bytes for it.
func restoreAndCompare(machine raft.FSM, store raftdb.SnapshotStore, snapshot *raft.SnapshotMeta, reached bool) error {
	replayed, err := hashOf(machine)
	if err != nil {
		return err
	}
	_, source, err := store.Open(snapshot.ID)
	if err != nil {
		return err
	}
	defer source.Close()
	read := sha256.New()
	if err := machine.Restore(io.NopCloser(io.TeeReader(source, read))); err != nil {
		return fmt.Errorf("snapshot %s: %w", snapshot.ID, err)
	}
	stored := read.Sum(nil)
	if reached && !bytes.Equal(replayed, stored) {
		return fmt.Errorf("the metadata differs at index %d: this build computes the state hash %x, but snapshot %s has %x",
			snapshot.Index, replayed, snapshot.ID, stored)
	}
	restored, err := hashOf(machine)
	if err == nil && !bytes.Equal(restored, stored) {
		err = fmt.Errorf("snapshot %s has the hash %x, but this build writes its state with the hash %x", snapshot.ID,
			stored, restored)
	}
	return err
}

// hashOf returns the hash of the snapshot that a machine would write.
func hashOf(machine raft.FSM) ([]byte, error) {
	snapshot, err := machine.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Release()
	sink := &hashSink{hash: sha256.New()}
	err = snapshot.Persist(sink)
	return sink.hash.Sum(nil), err
}

// hashSink hashes a snapshot instead of storing it.
type hashSink struct {
	raft.DiscardSnapshotSink
	hash hash.Hash
}

// Write implements io.Writer.
func (s *hashSink) Write(b []byte) (int, error) { return s.hash.Write(b) }

// applyEntries applies the entries from first to last.
func applyEntries(machine raft.FSM, log raft.LogStore, first, last uint64) (err error) {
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
		if err := raftdb.ReadEntry(log, i, &entry); err != nil {
			return fmt.Errorf("entry %d of the Raft log: %w", i, err)
		}
		machine.Apply(&entry)
	}
	return nil
}
