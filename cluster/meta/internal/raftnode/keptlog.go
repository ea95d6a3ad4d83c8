package raftnode

import (
	"github.com/hashicorp/raft"
)

// keptLog is Raft's log store. It shows a rollback.Keeper the entries that another leader's history replaces.
type keptLog struct {
	raft.LogStore
	cfg *Config
}

// DeleteRange implements raft.LogStore. Raft deletes a prefix after a snapshot, and a suffix after a conflict.
func (l keptLog) DeleteRange(first, last uint64) error {
	oldest, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if k := l.cfg.Keeper; k != nil && first > oldest {
		if err := k.KeepEntries(l.LogStore, first, last, l.knownCommitted(last)); err != nil {
			return err
		}
	}
	return l.LogStore.DeleteRange(first, last)
}

// beforeSnapshot is called before the leader's snapshot replaces the state. Raft then compares no entries, so a
// conflict would go unnoticed.
func (l keptLog) beforeSnapshot() {
	k := l.cfg.Keeper
	if k == nil {
		return
	}
	k.NoteState(l.cfg.Machine.State())
	first, _ := l.FirstIndex() // after an error, there is nothing to read
	last, _ := l.LastIndex()
	if err := k.NoteEntries(l.LogStore, max(first, l.cfg.Machine.Applied()+1), last, nil); err != nil {
		l.cfg.Log.Warn("failed to read the floors in Raft's log", "error", err)
	}
}

// knownCommitted returns the highest index up to last that this node knows to be committed in its own history.
func (l keptLog) knownCommitted(last uint64) uint64 {
	// An entry of an earlier term may be one that the leader who reported the index never had.
	var entry raft.Log
	if index := min(l.cfg.ReportedIndex, last); l.GetLog(index, &entry) == nil && entry.Term == l.cfg.ReportedTerm {
		return max(index, l.cfg.Machine.Applied())
	}
	return l.cfg.Machine.Applied()
}
