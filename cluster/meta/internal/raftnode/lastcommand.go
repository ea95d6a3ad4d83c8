package raftnode

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// commandSearch remembers how far the log was searched, because a quiet log may end with any number of barriers.
type commandSearch struct {
	mu sync.Mutex
	// found is the last command up to the committed entry at searched.
	found, searched uint64
}

// LastCommand returns the index of the last command that this server knows to be committed. It can be ahead of the
// state machine, and another node may have applied it already.
func (n *Node) LastCommand() (uint64, error) {
	return n.commands.last(&n.slow, n.Raft.CommitIndex(), n.cfg.Machine.Applied)
}

func (s *commandSearch) last(log raft.LogStore, committed uint64, applied func() uint64) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for index := committed; index > max(s.searched, applied()); index-- {
		var entry raft.Log
		if err := log.GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
			break // a snapshot has replaced it, so it is applied
		} else if err != nil {
			return 0, err
		}
		if entry.Type == raft.LogCommand {
			s.found = index
			break
		}
	}
	s.found, s.searched = max(s.found, applied()), max(s.searched, committed)
	return s.found, nil
}
