package migrate

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/fsm"
)

// Replayed is the metadata of a directory of format 1.
type Replayed struct {
	// ServerID is that of the node's Raft server.
	ServerID string
	// Hash is the state hash that release 0.1 reports at State.Index().
	Hash [sha256.Size]byte
	// State is the result of the conversion to format 2, and Changes what that has renamed and cancelled.
	State   *fsm.State
	Changes format1.Changes
}

// Replay applies the snapshot and the Raft log of a directory of format 1 by the rules of that format, and converts the
// result. It stops after the entry at index. If index is 0, it applies the whole log, whose end may not be committed.
// It writes only to d.Scratch, and the node may be running.
func (d Dir) Replay(index uint64) (*Replayed, error) {
	if d.committed() {
		return nil, fmt.Errorf("the migration of %s is not finished: start the new vtopd on it", d.Path)
	}
	metadata, err := d.readRaft()
	if err != nil {
		return nil, err
	}
	return metadata.replay(index)
}

func (r *raftState) replay(index uint64) (*Replayed, error) {
	old, err := r.apply(cmp.Or(index, math.MaxUint64))
	if err != nil {
		return nil, err
	}
	out := &Replayed{ServerID: string(r.stable[serverIDKey])}
	if out.Hash, err = old.Hash(); err != nil {
		return nil, err
	}
	out.State, out.Changes, err = old.Convert()
	return out, err
}

func (r *raftState) apply(until uint64) (*format1.State, error) {
	state, applied := format1.NewState(), uint64(0)
	for _, s := range r.snapshots {
		restored, err := format1.Decode(s.state)
		if err != nil {
			return nil, badRaft(r.dir, fmt.Errorf("snapshot %s: %w", s.meta.ID, err))
		}
		if restored.Index() <= until {
			state, applied = restored, s.meta.Index
			break
		}
	}
	if len(r.entries) > 0 && r.entries[0].Index > applied+1 && applied < until {
		gap := fmt.Errorf("the log starts at index %d, but the newest usable snapshot ends at index %d",
			r.entries[0].Index, applied)
		if slices.ContainsFunc(r.snapshots, func(s snapshot) bool { return s.meta.Index > until }) {
			return nil, fmt.Errorf("the state at index %d is no longer on the disk: %w: ask for a later one", until, gap)
		}
		return nil, badRaft(r.dir, gap)
	}
	for _, entry := range r.entries {
		if entry.Index <= applied || entry.Type != raft.LogCommand {
			continue
		}
		// A Raft leader of release 0.2 may have sent commands of format 2, which the node has stored.
		if entry.Index > until || len(entry.Data) > 0 && entry.Data[0] == 2 {
			break
		}
		if err := state.Apply(entry.Index, entry.Data); err != nil {
			return nil, badRaft(r.dir, err)
		}
	}
	return state, nil
}
