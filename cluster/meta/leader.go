package meta

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const barrierTimeout = 5 * time.Second

// LogLeading is logged, with the term, when IsLeader becomes true. The simulation checks the state at that moment.
const LogLeading = "this node is the Raft leader"

// watchLeadership follows Raft's state. The state and the term are read again after each possible change.
func (m *Meta) watchLeadership(s *raftnode.Node) {
	var leader vtop.NodeName
	for running := true; running; running = s.WaitForChange() {
		s.AdaptElectionTimeout()
		m.updateReadyTerm(s)
		if now := s.LeaderName(); now != leader {
			leader = now
			m.retryNow.Send() // the node may be waiting to be registered
		}
	}
}

// updateReadyTerm sets readyTerm after a new leader has applied its barrier, and clears it when the term has ended.
func (m *Meta) updateReadyTerm(s *raftnode.Node) {
	leads, term := s.Raft.State() == raft.Leader, s.Raft.CurrentTerm()
	ready := m.readyTerm.Load()
	if ready != 0 && (!leads || term != ready) {
		m.readyTerm.Store(0)
		m.log.Info("this node is no longer the Raft leader", "term", ready)
	}
	if !leads || ready == term {
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, barrierTimeout+s.SlowRound())
	defer cancel()
	if err := m.barrier(ctx); err != nil {
		m.log.Warn("new Raft leader failed to commit a barrier, retrying", "term", term, "error", err)
		return
	}
	if s.Raft.State() != raft.Leader || s.Raft.CurrentTerm() != term {
		return
	}
	if m.machine.State().Cluster().ID.IsZero() && !m.writeClusterID(ctx, s) {
		return
	}
	m.readyTerm.Store(term)
	m.log.Info(LogLeading, "term", term)
	m.reconcileNow.Send()
}

// writeClusterID writes the cluster id into the replicated state. It is the first command of a cluster.
func (m *Meta) writeClusterID(ctx context.Context, s *raftnode.Node) bool {
	id, _ := m.ClusterID()
	raw, err := fsm.Encode(&fsm.BootstrapCluster{ID: id, Level: fsm.LevelMax, At: time.Now().UnixMilli(),
		ACLMode: m.cfg.InitialACLMode})
	if err == nil {
		var out fsm.Outcome
		if out, err = m.apply(ctx, s, raw); err == nil {
			err = out.Err()
		}
	}
	if err != nil {
		m.log.Warn("failed to write the cluster id, retrying", "error", err)
	}
	return err == nil
}

// IsLeader reports whether this node is the Raft leader and has applied everything that was committed before its
// term.
func (m *Meta) IsLeader() bool {
	_, ok := m.LeadingTerm()
	return ok
}

// LeadingTerm returns the term in which IsLeader is true.
func (m *Meta) LeadingTerm() (uint64, bool) {
	s, ready := m.server.Load(), m.readyTerm.Load()
	if s == nil || ready == 0 || s.Raft.State() != raft.Leader || s.Raft.CurrentTerm() != ready {
		return 0, false
	}
	return ready, true
}

// Term returns this node's Raft term; 0 before Raft runs.
func (m *Meta) Term() uint64 {
	if s := m.server.Load(); s != nil {
		return s.Raft.CurrentTerm()
	}
	return 0
}

// LeaderName returns the Raft leader, as far as this node knows it.
func (m *Meta) LeaderName() (vtop.NodeName, bool) {
	s := m.server.Load()
	if s == nil {
		return "", false
	}
	name := s.LeaderName()
	return name, name != ""
}

func leaderTarget(hint *peerpb.LeaderHint) transport.Target {
	return transport.Target{Name: vtop.NodeName(hint.GetName()), Addr: hint.GetPeerAddr()}
}

// TransferLeadership transfers the Raft leadership to another voter that answers and has caught up. It waits
// until ctx ends, but at most 3 s. After an error, the leadership may still move.
func (m *Meta) TransferLeadership(ctx context.Context) error {
	if s := m.server.Load(); s != nil {
		return s.TransferLeadership(ctx)
	}
	return m.notLeader()
}

// VerifyLeader returns nil if a majority of the voters has answered a request that this node sent as Raft leader after
// the call. So no other node was the leader when the call began. It waits until ctx ends, but at most 3 s.
func (m *Meta) VerifyLeader(ctx context.Context) error {
	if s := m.server.Load(); s != nil {
		return s.VerifyLeader(ctx)
	}
	return m.notLeader()
}

// HintLeaderDead reports evidence that the process of the named node is gone: a refused or reset connection, not
// only silence. This can start an election before Raft's timeout. HintLeaderDead returns immediately.
func (m *Meta) HintLeaderDead(name vtop.NodeName) {
	if s := m.server.Load(); s != nil {
		s.HintLeaderDead(name)
	}
}

// HasLeaderContact reports whether this server is the Raft leader, or has had a message from it within three tenths of
// the heartbeat timeout.
func (m *Meta) HasLeaderContact() bool {
	s := m.server.Load()
	return s != nil && s.HasLeaderContact()
}

// SinceLeaderContact returns the time since the last message from a Raft leader. It is 0 on the leader.
func (m *Meta) SinceLeaderContact() time.Duration {
	s := m.server.Load()
	if s == nil || s.Raft.State() == raft.Leader {
		return 0
	}
	return time.Since(s.Raft.LastContact())
}

// OthersFormMajority reports whether enough other voters answer to elect a leader without this server's vote. It
// returns as soon as they have. Only a leader may call it.
func (m *Meta) OthersFormMajority() bool { return m.server.Load().OthersFormMajority() }

// ResignIfUnreachable gives up the Raft leadership whenever most voters can't send heartbeats to this node. clock is
// monotonic. It returns when ctx ends.
func (m *Meta) ResignIfUnreachable(ctx context.Context, hasHeartbeatMajority func() bool, clock func() time.Duration) {
	raftnode.ResignIfUnreachable(ctx, m, hasHeartbeatMajority, clock, m.cfg.Log)
}

// ResignIfSlow hands the Raft leadership over whenever demoted reports that this node's disk is slow. fit reports
// whether another node could lead instead. It returns when ctx ends.
func (m *Meta) ResignIfSlow(ctx context.Context, demoted func() bool, fit func(vtop.NodeName) bool) {
	for wait.Sleep(ctx, wait.UntilTick(time.Second)) == nil {
		if m.IsLeader() && demoted() {
			m.server.Load().ResignFor(ctx, fit)
		}
	}
}

// UseSyncTimes lets elections wait for slow disks. of returns how long a sync takes on a node; 0 if that is unknown, or
// if the node does not run.
func (m *Meta) UseSyncTimes(of func(vtop.NodeName) time.Duration) {
	m.syncTimes.Store(&of)
}

// SlowRound returns the time that slow disks add to a proposal at present. It is 0 unless a commit needs such a disk.
func (m *Meta) SlowRound() time.Duration {
	if s := m.server.Load(); s != nil {
		return s.SlowRound()
	}
	return 0
}

// whileSlow returns a timeout that grows by SlowRound.
func (m *Meta) whileSlow(timeout time.Duration) func() time.Duration {
	return func() time.Duration { return timeout + m.SlowRound() }
}

func (m *Meta) syncTimeOf(name vtop.NodeName) time.Duration {
	if of := m.syncTimes.Load(); of != nil {
		return (*of)(name)
	}
	return 0
}

// ErrDiskHung: this node is disconnected from Raft, so that another node can lead.
var ErrDiskHung = raftnode.ErrDiskHung

// DisconnectIfHung suspends Raft's connections with ErrDiskHung if the disk has stalled for too long, and otherwise
// resumes them. Call it regularly.
func (m *Meta) DisconnectIfHung(network *transport.RaftLayer, stalled time.Duration) {
	raftnode.DisconnectIfHung(network, stalled, m.cfg.Log)
}

// barrier returns nil when everything that was committed before the call is applied here. This also proves that
// this node was the leader. Callers that arrive while a barrier is in progress share the next one.
func (m *Meta) barrier(ctx context.Context) error {
	_, err := m.barriers.get(ctx, m.ctx)
	return err
}

func (m *Meta) commitBarrier(ctx context.Context) (struct{}, error) {
	return struct{}{}, m.server.Load().Barrier(ctx)
}
