package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/wait"
)

// idleDelay is the longest delay of an empty append.
const idleDelay = 600 * time.Millisecond

// idleLog is Raft's log store. It holds back the empty appends that have nothing new for a follower.
//
// hashicorp/raft sends its commit index to each follower every commitTimeout, even if it has not changed. That timeout
// is short, because it is also the time that a follower waits to apply an entry. So once a follower knows that the
// complete log is committed, the next message waits for the next entry. To Raft, this looks like a slow network.
// Heartbeats are never delayed.
type idleLog struct {
	raft.LogStore

	mu sync.Mutex
	// last is the index of the last entry whose write has begun.
	last      uint64
	nextWrite chan struct{} // closed when the next write or a transfer begins
	// informed has the followers that know that all entries up to last are committed, with the term in which they
	// have confirmed it.
	informed map[raft.ServerID]uint64
	// transfers counts the leadership transfers in progress.
	transfers int
}

func newIdleLog(log raft.LogStore) *idleLog {
	return &idleLog{LogStore: log, nextWrite: make(chan struct{}), informed: map[raft.ServerID]uint64{}}
}

// StoreLogs implements raft.LogStore. It releases delayed messages first, so that they travel during the write.
func (l *idleLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) > 0 {
		l.mu.Lock()
		close(l.nextWrite)
		l.last, l.nextWrite = entries[len(entries)-1].Index, make(chan struct{})
		clear(l.informed)
		l.mu.Unlock()
	}
	return l.LogStore.StoreLogs(entries)
}

// suspend releases the delayed messages, and delays no others until resume is called. A leadership transfer may wait for
// such a message, and gives up after an election timeout.
func (l *idleLog) suspend() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.nextWrite)
	l.nextWrite = make(chan struct{})
	l.transfers++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.transfers--
	}
}

// commitsAll reports whether req says only that the complete log is committed. The caller holds mu.
func (l *idleLog) commitsAll(req *raft.AppendEntriesRequest) bool {
	return !isHeartbeat(req) && len(req.Entries) == 0 && req.PrevLogEntry == l.last && req.LeaderCommitIndex == l.last
}

// accepted records that a follower has accepted a request.
func (l *idleLog) accepted(id raft.ServerID, req *raft.AppendEntriesRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.commitsAll(req) {
		l.informed[id] = req.Term
	}
}

// delay blocks until the request should be sent, or until stop is closed.
func (l *idleLog) delay(id raft.ServerID, req *raft.AppendEntriesRequest, stop <-chan struct{}) {
	l.mu.Lock()
	term, informed := l.informed[id]
	repeat, nextWrite := informed && term == req.Term && l.commitsAll(req) && l.transfers == 0, l.nextWrite
	l.mu.Unlock()
	if !repeat {
		return
	}
	select {
	case <-nextWrite:
	case <-stop:
	case <-time.After(wait.UntilTick(idleDelay)):
	}
}
