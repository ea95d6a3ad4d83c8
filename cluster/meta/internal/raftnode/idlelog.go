package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/wait"
)

const (
	// idleAfter is the time without a new entry after which the Raft log counts as idle.
	idleAfter = time.Second
	// idleDelay is the longest delay of an empty append.
	idleDelay = 600 * time.Millisecond
)

// idleLog is Raft's log store. It slows down the empty appends of an idle leader.
//
// hashicorp/raft sends its commit index to each follower every commitTimeout, even if it has not changed. A longer
// timeout would make followers apply every entry later. So these messages are delayed only while the log is idle, and
// the next entry ends the delay. To Raft, this looks like a slow network. Heartbeats are never delayed.
type idleLog struct {
	raft.LogStore

	mu        sync.Mutex
	lastWrite time.Time
	nextWrite chan struct{} // closed when the next write begins
}

func newIdleLog(log raft.LogStore) *idleLog {
	return &idleLog{LogStore: log, nextWrite: make(chan struct{})}
}

// StoreLogs implements raft.LogStore. It releases delayed messages first, so that they travel during the write.
func (l *idleLog) StoreLogs(entries []*raft.Log) error {
	l.mu.Lock()
	close(l.nextWrite)
	l.lastWrite, l.nextWrite = time.Now(), make(chan struct{})
	l.mu.Unlock()
	return l.LogStore.StoreLogs(entries)
}

// delay blocks until the request should be sent, or until stop is closed.
func (l *idleLog) delay(req *raft.AppendEntriesRequest, stop <-chan struct{}) {
	if isHeartbeat(req) || len(req.Entries) > 0 || req.LeaderCommitIndex < req.PrevLogEntry {
		return
	}
	l.mu.Lock()
	idle, nextWrite := time.Since(l.lastWrite) >= idleAfter, l.nextWrite
	l.mu.Unlock()
	if !idle {
		return
	}
	select {
	case <-nextWrite:
	case <-stop:
	case <-time.After(wait.UntilTick(idleDelay)):
	}
}
