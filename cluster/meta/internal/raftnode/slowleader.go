package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/wait"
)

// The leader stores each entry before it sends it, and learns of a commit only between two writes. So every proposal
// waits for the leader's disk, often three times. A leader resigns after a single slow write, if a majority of the
// other voters has stored the same entries quickly. That costs a few milliseconds, and the role never moves back.

const (
	// slowWrite is the time of a write after which a leader may resign. From holdAfter on, proposals wait outside Raft,
	// so that no second write begins before the decision. They return from Raft's queue every enqueueStep.
	slowWrite, holdAfter, enqueueStep = 500 * time.Millisecond, 250 * time.Millisecond, 100 * time.Millisecond
	// A follower is quick if it takes less than 1/quickFactor of the leader's time.
	quickFactor = 5
	// resignEvery is the shortest time between two such resignations of one process.
	resignEvery = 30 * time.Second
	// resignRetry is the pause after a transfer that has failed.
	resignRetry = 10 * time.Second
	// resignPoll is the time between two checks while proposals are held.
	resignPoll = 2 * time.Millisecond
)

// slowLeader is Raft's log store. It holds proposals during a slow write of a leader, and until decide has returned.
type slowLeader struct {
	raft.LogStore
	// leads reports whether this server is the leader. decide gets the last index and the time of a slow write.
	leads  func() bool
	decide func(index uint64, took time.Duration)
	hold   hold
}

// StoreLogs implements raft.LogStore.
func (l *slowLeader) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 || !l.leads() {
		return l.LogStore.StoreLogs(entries)
	}
	began, timer := time.Now(), time.AfterFunc(holdAfter, l.hold.begin)
	err := l.LogStore.StoreLogs(entries)
	if timer.Stop() {
		return err
	}
	index, took := entries[len(entries)-1].Index, time.Since(began)
	go func() {
		defer l.hold.end()
		if err == nil && took >= slowWrite {
			l.decide(index, took)
		}
	}()
	return err
}

// hold makes proposals wait while begin was called more often than end. The zero value is ready to use.
type hold struct {
	mu    sync.Mutex
	count int
	over  chan struct{} // nil unless count is positive
}

func (h *hold) begin() { h.add(1) }
func (h *hold) end()   { h.add(-1) }

func (h *hold) add(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.count += n; h.count > 0 && h.over == nil {
		h.over = make(chan struct{})
	} else if h.count <= 0 && h.over != nil {
		close(h.over)
		h.over = nil
	}
}

// await returns when no proposals are held, or the cause of ctx.
func (h *hold) await(ctx context.Context) error {
	h.mu.Lock()
	over := h.over
	h.mu.Unlock()
	if over == nil {
		return nil
	}
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enqueue passes an entry to Raft, and waits for the result. It returns raft.ErrEnqueueTimeout if Raft has not taken
// the entry within enqueueTimeout, or before ctx ended.
func (n *Node) enqueue(ctx context.Context, add func(timeout time.Duration) error) error {
	queued, cancel := context.WithTimeout(ctx, enqueueTimeout)
	defer cancel()
	for n.slow.hold.await(queued) == nil {
		if n.Raft.State() != raft.Leader {
			return raft.ErrNotLeader // Raft would say so only between two writes
		}
		err := Await(ctx, func() error { return add(enqueueStep) })
		if !errors.Is(err, raft.ErrEnqueueTimeout) || queued.Err() != nil {
			return err
		}
	}
	return raft.ErrEnqueueTimeout
}

// resignIfAlone resigns after a slow write, unless the other disks are slow too.
func (n *Node) resignIfAlone(index uint64, took time.Duration) {
	limit := took / quickFactor
	if last := n.resigned.Load(); last != nil && time.Since(*last) < resignEvery {
		return
	}
	others := n.OtherVoters()
	if _, possible := n.trans.times.successor(others, 0, limit); !possible {
		return
	}
	for began := time.Now(); time.Since(began) < min(limit, slowWrite) && wait.Sleep(n.ctx, resignPoll) == nil; {
		if next, found := n.trans.times.successor(others, index, limit); found {
			n.resigned.Store(new(time.Now()))
			n.log.Warn("a write of the Raft log was slow on this node only: handing the Raft leadership over",
				"took", took.Round(time.Millisecond))
			if err := n.handOver(n.ctx, next); err != nil {
				n.log.Warn("failed to transfer the Raft leadership", "error", err)
			}
			return
		}
	}
}

// ResignFor hands the leadership to one of the voters for which fit is true, if these are a majority. It is for a
// leader whose disk has been slow for a while. After a failure it pauses, because each attempt holds the proposals.
func (n *Node) ResignFor(ctx context.Context, fit func(vtop.NodeName) bool) {
	others, silent := n.OtherVoters(), n.Silent()
	voters := len(others) + 1
	others = slices.DeleteFunc(others, func(s raft.Server) bool {
		return !fit(raftdb.ServerName(s.ID)) || slices.Contains(silent, s)
	})
	if len(others) <= voters/2 {
		return
	}
	n.log.Warn("the disk is slow on this node only: handing the Raft leadership over")
	n.slow.hold.begin()
	err := n.handOver(ctx, slices.MaxFunc(others, n.trans.times.compare))
	if n.slow.hold.end(); err != nil {
		n.log.Warn("failed to transfer the Raft leadership", "error", err)
		_ = wait.Sleep(ctx, resignRetry) // the caller checks ctx
	}
}

// handOver transfers the leadership without a write to this server's disk. The caller holds the proposals.
func (n *Node) handOver(ctx context.Context, to raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	// A proposal that is not committed yet would end with an unknown outcome.
	for n.Raft.State() == raft.Leader && (n.cfg.DB.Log.Stall() > 0 || n.Raft.CommitIndex() < n.Raft.LastIndex()) {
		if wait.Sleep(ctx, resignPoll) != nil {
			return fmt.Errorf("commit the last entries before a transfer of the leadership: %w", context.Cause(ctx))
		}
	}
	// The others need no vote of this server, and storing one would keep it from following for three slow writes.
	n.trans.abstainsIn.Store(n.Raft.CurrentTerm() + 1)
	return n.transferTo(ctx, to)
}
