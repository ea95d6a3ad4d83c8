package raftnode

import (
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// roomPause is the time between two attempts to store a term or a vote on a full disk.
const roomPause = 500 * time.Millisecond

// stableStore stores Raft's term and vote. It never returns write errors to Raft, because Raft would panic. If
// the disk is full, it waits until there is space. Meanwhile this node can't take part in elections, but
// everything else continues. After any other error it stops the node in an orderly way.
type stableStore struct {
	raft.StableStore
	log    hclog.Logger
	fatal  func(error)
	closed <-chan struct{}

	mu sync.Mutex
	// numbers has what this process has stored with SetUint64.
	numbers map[string]uint64
}

// Set implements raft.StableStore.
func (s *stableStore) Set(key, val []byte) error {
	s.keep(func() error { return s.StableStore.Set(key, val) })
	return nil
}

// SetUint64 implements raft.StableStore. Raft stores a new term once for each message that arrives before the first of
// these writes has ended. On a slow disk that takes seconds, so repeats are skipped.
func (s *stableStore) SetUint64(key []byte, val uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, stored := s.numbers[string(key)]; stored && old == val {
		return nil
	}
	s.keep(func() error { return s.StableStore.SetUint64(key, val) })
	if s.numbers == nil {
		s.numbers = map[string]uint64{}
	}
	s.numbers[string(key)] = val
	return nil
}

// keep returns after the write has succeeded. If the node closes first, it ends the calling goroutine, which
// belongs to Raft.
func (s *stableStore) keep(write func() error) {
	for waits := false; ; waits = true {
		err := write()
		switch {
		case err == nil && waits:
			s.log.Info("the disk has space again: this node takes part in Raft elections")
			return
		case err == nil:
			return
		case !diskreserve.MentionsFull(err):
			s.fatal(err)
			<-s.closed
			runtime.Goexit()
		case !waits:
			s.log.Error("the disk is full and Raft's term can't be stored: no part in elections until space is freed",
				"error", err)
		}
		select {
		case <-s.closed:
			runtime.Goexit()
		case <-time.After(roomPause):
		}
	}
}
