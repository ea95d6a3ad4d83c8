package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/format1"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

const (
	raftMaxPool = 3
	// logCacheEntries is the number of recent Raft entries in memory, so that replication does not have to read
	// them from disk.
	logCacheEntries = 512
	// raftIOTimeout limits one Raft RPC, including the time to connect.
	raftIOTimeout    = 5 * time.Second
	commitTimeout    = 10 * time.Millisecond
	maxAppendEntries = 256
	snapshotInterval = 30 * time.Second
	// snapshotAtStop is the number of ranges from which an orderly stop takes a snapshot. The next start loads it faster
	// than it would apply the grants and floors in the log.
	snapshotAtStop = 1000
	// stopTimeout limits the wait for Raft's goroutines in Close. If the disk hangs, they never return.
	stopTimeout = 5 * time.Second
)

// errStopping: Raft did not stop in time.
var errStopping = errors.New("raft did not stop in time: its disk may hang")

// server is a running Raft server with its connections and stores.
type server struct {
	raft      *raft.Raft
	machine   *format1.Machine
	trans     *raft.NetworkTransport
	witness   *witness
	snapshots raft.SnapshotStore
	events    chan raft.Observation
	watch     *raft.Observer
}

// leaderLease is how long a Raft leader keeps its role without answers from a majority.
func (m *Meta) leaderLease() time.Duration { return m.cfg.HeartbeatTimeout / 2 }

func (m *Meta) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = m.db().ServerID
	c.HeartbeatTimeout, c.ElectionTimeout = m.cfg.HeartbeatTimeout, m.cfg.HeartbeatTimeout
	c.LeaderLeaseTimeout = m.leaderLease()
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	c.NoLegacyTelemetry = true
	c.TrailingLogs, c.SnapshotThreshold = m.cfg.TrailingLogs, m.cfg.SnapshotThreshold
	c.SnapshotInterval = snapshotInterval
	c.Logger = m.log.Named("raft")
	// A removed server keeps running, because the node may be admitted again.
	c.ShutdownOnRemove = false
	return c
}

// startRaft starts the Raft server. If founders is set and the log is empty, it bootstraps Raft with them as
// voters. All founders write the same first entry, so any majority of them can continue without the others.
func (m *Meta) startRaft(founders []member) (*server, error) {
	log := &raftdb.CheckedLog{LogStore: m.db().Log, Damaged: m.damagedWhileRunning, Closed: m.ctx.Done()}
	kept := newKeptLog(log, m)
	cache, err := raft.NewLogCache(logCacheEntries, kept)
	if err != nil {
		return nil, err
	}
	lay := &layer{m: m, accepted: map[vtop.NodeName]int{}}
	trans := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider: m, Logger: m.log.Named("raft.net"), Stream: lay,
		MaxPool: raftMaxPool, MaxRPCsInFlight: 1, Timeout: raftIOTimeout,
	})
	idle := newIdleLog(cache)
	seen := newWitness(trans, m.book, idle)
	seen.beforeSnapshot = kept.beforeSnapshot
	s := &server{trans: trans, witness: seen, snapshots: m.db().Snapshots, machine: format1.NewMachine(m.machine, m.log)}
	conf := m.raftConfig()
	stable := &stableStore{StableStore: m.db().Votes, log: m.log, closed: m.ctx.Done(), fatal: func(err error) {
		m.Fail(fmt.Errorf("%s: store Raft's term: %w", m.db().Path(), err))
	}}
	err = raftdb.Guard(func() (err error) {
		if len(founders) > 0 {
			if err := m.db().Bootstrap(foundingServers(founders)); err != nil {
				return fmt.Errorf("bootstrap raft: %w", err)
			}
		}
		s.raft, err = raft.NewRaft(conf, s.machine, idle, stable, m.db().Snapshots, seen)
		return err
	})
	if err != nil {
		_ = trans.Close()
		return nil, m.notStarted(err)
	}
	seen.unreachable.raft.Store(s.raft)
	m.group.Go(func() { seen.receive(s.raft) })
	s.events = make(chan raft.Observation, 64)
	s.watch = raft.NewObserver(s.events, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.FailedHeartbeatObservation, raft.ResumedHeartbeatObservation:
			return true
		}
		return false
	})
	s.raft.RegisterObserver(s.watch)
	return s, nil
}

func foundingServers(founders []member) []raft.Server {
	out := make([]raft.Server, 0, len(founders))
	for _, f := range founders {
		suffrage := raft.Voter
		if len(out) >= maxVoters {
			suffrage = raft.Nonvoter
		}
		out = append(out, raft.Server{Suffrage: suffrage, ID: raft.ServerID(f.ServerID),
			Address: raftdb.ServerAddress(raft.ServerID(f.ServerID), f.Peer)})
	}
	return out
}

// stop stops the Raft server. Afterwards no goroutine of Raft is running, unless it returns errStopping.
func (s *server) stop() error {
	s.raft.DeregisterObserver(s.watch)
	done := make(chan error, 1)
	go func() { done <- s.raft.Shutdown().Error() }()
	_ = s.trans.Close() // and with it all connections
	s.witness.stop()
	s.trans.CloseStreams()
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return errStopping
	}
}

// configuration returns the members of the latest Raft configuration. It does not block.
func (s *server) configuration() []raft.Server {
	return s.raft.GetConfiguration().Configuration().Servers
}

// await waits for a Raft future until ctx ends. The future of a leader whose disk hangs never returns; its
// goroutine then ends together with Raft.
func await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
