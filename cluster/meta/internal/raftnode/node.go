package raftnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/wait"
)

const (
	raftMaxPool = 3
	// logCacheEntries is the number of recent Raft entries in memory, so that replication does not have to read
	// them from disk.
	logCacheEntries = 512
	// raftIOTimeout limits one Raft RPC, including the time to connect.
	raftIOTimeout = 5 * time.Second
	// commitTimeout is how long a follower waits to learn of a commit, at least. It is the lowest that Raft accepts.
	commitTimeout    = time.Millisecond
	maxAppendEntries = 256
	snapshotInterval = 30 * time.Second
	// enqueueTimeout limits the wait for a place in Raft's queue.
	enqueueTimeout = 2 * time.Second
	// changeEvery is the longest wait of WaitForChange.
	changeEvery = 400 * time.Millisecond
	// stopTimeout limits the wait for Raft's goroutines in Stop. If the disk hangs, they never return.
	stopTimeout = 5 * time.Second
)

// ErrStopping: Raft did not stop in time.
var ErrStopping = errors.New("raft did not stop in time: its disk may hang")

// Node is a running Raft server with its connections and stores. It is safe for concurrent use.
type Node struct {
	// Raft is the library's server. Where Node has a method for the same job, use that: it has the corrections.
	Raft *raft.Raft

	cfg Config
	ctx context.Context
	id  raft.ServerID
	log hclog.Logger
	// started is set after Raft is. Connections are accepted before that.
	started atomic.Bool
	// stopped is closed at the end of Stop.
	stopped chan struct{}

	machine *format1.Machine
	trans   *watchedTransport
	events  chan raft.Observation
	watch   *raft.Observer

	hints    chan vtop.NodeName
	transfer transferWatch
	slow     slowLeader
	commands commandSearch
	// resigned is when this process last resigned after a slow write.
	resigned atomic.Pointer[time.Time]
	// reportedLeader is the leader that the voters named when they were last asked.
	reportedLeader reportedLeader
	// hurrying is set while Raft is asked to send its heartbeats.
	hurrying atomic.Bool
	// adapting is held by AdaptElectionTimeout.
	adapting sync.Mutex
}

// Start starts the Raft server. After it has succeeded, call Run. To stop the server, end ctx and call Stop.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	n := &Node{cfg: cfg, ctx: ctx, id: cfg.DB.ServerID, log: cfg.Log, machine: format1.NewMachine(cfg.Machine, cfg.Log),
		hints: make(chan vtop.NodeName, 8), transfer: transferWatch{fail: cfg.Fail}, stopped: make(chan struct{})}
	cfg.DB.Bolt.StopOnFailure(cfg.Fail)
	kept := keptLog{cfg: &n.cfg,
		LogStore: &raftdb.CheckedLog{LogStore: cfg.DB.Log, Damaged: n.damagedWhileRunning, Closed: ctx.Done()}}
	cache, err := raft.NewLogCache(logCacheEntries, kept)
	if err != nil {
		return nil, err
	}
	n.slow.LogStore, n.slow.decide = cache, n.resignIfAlone
	n.slow.leads = func() bool { return n.started.Load() && n.Raft.State() == raft.Leader }
	idle := newIdleLog(&n.slow)
	n.trans = newTransport(raft.NetworkTransportConfig{ServerAddressProvider: cfg.Addresses,
		Logger: n.log.Named("raft.net"), Stream: &layer{node: n, accepted: map[vtop.NodeName]int{}}})
	n.trans.progress, n.trans.idle, n.trans.beforeSnapshot = cfg.Progress, idle, kept.beforeSnapshot
	stable := &stableStore{StableStore: cfg.DB.Votes, log: n.log, closed: ctx.Done(), fatal: func(err error) {
		if !errors.Is(err, raftdb.ErrWriteFailed) { // the file has reported that
			cfg.Fail(fmt.Errorf("%s: store Raft's term: %w", cfg.DB.Path(), err))
		}
	}}
	err = raftdb.Guard(func() (err error) {
		if len(cfg.Founders) > 0 {
			if err := cfg.DB.Bootstrap(cfg.Founders); err != nil {
				return fmt.Errorf("bootstrap raft: %w", err)
			}
		}
		n.Raft, err = raft.NewRaft(n.raftConfig(), n.machine, idle, stable, cfg.DB.Snapshots, n.trans)
		return err
	})
	if err != nil {
		n.trans.stop()
		return nil, n.notStarted(err)
	}
	n.trans.unreachable.raft.Store(n.Raft)
	n.started.Store(true)
	n.events = make(chan raft.Observation, 64)
	n.watch = raft.NewObserver(n.events, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.FailedHeartbeatObservation, raft.ResumedHeartbeatObservation:
			return true
		}
		return false
	})
	n.Raft.RegisterObserver(n.watch)
	return n, nil
}

// Run passes the requests of other servers to Raft, and acts on hints. It returns after Stop.
func (n *Node) Run() {
	var hints sync.WaitGroup
	hints.Go(n.hintLoop)
	n.trans.receive(n.Raft)
	hints.Wait()
}

// notStarted returns the error for Raft state that has valid checksums, but was refused by Raft or the state
// machine.
func (n *Node) notStarted(cause error) error {
	err := raftdb.DamageError(n.cfg.DB.Path(), cause)
	if errors.Is(err, raftdb.ErrDamaged) {
		err = fmt.Errorf("%w: if a majority of the other Raft voters is running, remove the directory %s and restart: "+
			"this node then gets the metadata from them and keeps its segments",
			err, n.cfg.DB.Dir)
	}
	return err
}

// damagedWhileRunning stops the node. Its next start verifies the complete raft.db and rebuilds it.
func (n *Node) damagedWhileRunning(err error) {
	n.cfg.Fail(fmt.Errorf("%w: restart this node: it will get the metadata from the other nodes",
		raftdb.DamageError(n.cfg.DB.Path(), err)))
}

// leaderLease is how long a Raft leader keeps its role without answers from a majority.
func (n *Node) leaderLease() time.Duration { return n.cfg.HeartbeatTimeout / 2 }

func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = n.id
	c.HeartbeatTimeout, c.ElectionTimeout = n.cfg.HeartbeatTimeout, n.cfg.HeartbeatTimeout
	c.LeaderLeaseTimeout = n.leaderLease()
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = false // a proposal in that buffer cannot be held back from a slow disk: see slowleader.go
	c.NoLegacyTelemetry = true
	c.TrailingLogs, c.SnapshotThreshold = n.cfg.TrailingLogs, n.cfg.SnapshotThreshold
	c.SnapshotInterval = snapshotInterval
	c.Logger = n.log.Named("raft")
	// A removed server keeps running, because the node may be admitted again.
	c.ShutdownOnRemove = false
	return c
}

// Stop stops the Raft server. Call it once. Afterwards no goroutine of Raft is running, unless it returns ErrStopping.
func (n *Node) Stop() error {
	defer close(n.stopped)
	n.Raft.DeregisterObserver(n.watch)
	done := make(chan error, 1)
	go func() { done <- n.Raft.Shutdown().Error() }()
	n.trans.stop()
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return ErrStopping
	}
}

// Servers returns the members of the latest Raft configuration. It does not block.
func (n *Node) Servers() []raft.Server {
	return n.Raft.GetConfiguration().Configuration().Servers
}

// OtherVoters returns the voters of the latest Raft configuration, without this server.
func (n *Node) OtherVoters() []raft.Server {
	servers := n.Servers()
	return slices.DeleteFunc(raftdb.VotersOf(servers), func(srv raft.Server) bool { return srv.ID == n.id })
}

// LeaderName returns the node of the leader; empty if this server knows none.
func (n *Node) LeaderName() vtop.NodeName {
	_, id := n.Raft.LeaderWithID()
	return raftdb.ServerName(id)
}

// WaitForChange returns when the leader or this server's role may have changed, and at the latest after changeEvery. It
// returns false when the context of Start has ended. Only one goroutine may call it.
func (n *Node) WaitForChange() bool {
	select {
	case <-n.ctx.Done():
		return false
	case <-n.Raft.LeaderCh():
	case <-n.events:
	case <-time.After(wait.UntilTick(changeEvery)):
	}
	return true
}

// Apply proposes a command, and waits until it is applied here or ctx ends. The errors are those of Raft's Apply.
func (n *Node) Apply(ctx context.Context, command []byte) (raft.ApplyFuture, error) {
	var future raft.ApplyFuture
	err := n.enqueue(ctx, func(timeout time.Duration) error {
		future = n.Raft.Apply(command, timeout)
		return n.Result(future)
	})
	if n.transfer.note(err); err != nil {
		return nil, err
	}
	return future, nil
}

// Barrier returns nil when all earlier entries are applied here. The errors are those of Raft's Barrier.
func (n *Node) Barrier(ctx context.Context) error {
	for {
		err := n.enqueue(ctx, func(timeout time.Duration) error { return n.Result(n.Raft.Barrier(timeout)) })
		if !errors.Is(err, raft.ErrEnqueueTimeout) || ctx.Err() != nil {
			return err
		}
	}
}

// UsedFormat1 reports whether the state machine has received metadata of data format 1.
func (n *Node) UsedFormat1() bool { return n.machine.Used() }
