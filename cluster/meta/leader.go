package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/parallel"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	leaderLook     = 400 * time.Millisecond
	barrierTimeout = 5 * time.Second
	verifyTimeout  = 3 * time.Second
	// transferTimeout limits a leadership transfer; Raft itself gives up after an election timeout.
	transferTimeout = 3 * time.Second
)

// LogLeading is logged, with the term, when IsLeader becomes true. The simulation checks the state at that moment.
const LogLeading = "this node is the Raft leader"

// watchLeadership follows Raft's state. The channels only signal a possible change; the state and the term are
// always read again.
func (m *Meta) watchLeadership(s *server) {
	for {
		m.adaptElectionTimeout(s)
		m.lookAtLeadership(s)
		select {
		case <-m.ctx.Done():
			return
		case <-s.raft.LeaderCh():
		case <-s.events:
		case <-time.After(wait.UntilTick(leaderLook)):
		}
	}
}

// adaptElectionTimeout raises Raft's election timeout while elections fail, and resets it when there is a leader. On
// slow disks, storing a vote takes longer than the usual timeout, so each election would end the one before it.
func (m *Meta) adaptElectionTimeout(s *server) {
	c := s.raft.ReloadableConfig()
	want := c.HeartbeatTimeout
	if _, id := s.raft.LeaderWithID(); id == "" {
		// Every leader writes an entry, so the terms after the last entry count the failed elections. The count does not
		// grow while a majority is down, because then the pre-vote fails.
		lastLeaderTerm := s.lastEntry().term
		want *= electionFactor(s.raft.CurrentTerm() - lastLeaderTerm)
	}
	if c.ElectionTimeout == want {
		return
	}
	if want > c.ElectionTimeout {
		m.log.Warn("Raft elections do not finish: waiting longer for votes; check the latency of the voters' disks",
			"election_timeout", want)
	}
	c.ElectionTimeout = want
	if err := s.raft.ReloadConfig(c); err != nil {
		m.log.Error("failed to change Raft's election timeout", "error", err)
	}
}

// electionFactor returns the multiple of the usual election timeout, given the number of terms without a leader.
func electionFactor(terms uint64) time.Duration {
	switch {
	case terms <= 1:
		return 1
	case terms == 2:
		return 2
	}
	return 4
}

func (m *Meta) lookAtLeadership(s *server) {
	leads, term := s.raft.State() == raft.Leader, s.raft.CurrentTerm()
	ready := m.readyTerm.Load()
	if ready != 0 && (!leads || term != ready) {
		m.readyTerm.Store(0)
		m.log.Info("this node is no longer the Raft leader", "term", ready)
	}
	if !leads || ready == term {
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, barrierTimeout)
	defer cancel()
	if err := m.barrier(ctx); err != nil {
		m.log.Warn("new Raft leader failed to commit a barrier, retrying", "term", term, "error", err)
		return
	}
	if s.raft.State() != raft.Leader || s.raft.CurrentTerm() != term {
		return
	}
	if m.machine.State().Cluster().ID.IsZero() && !m.writeClusterID(ctx, s) {
		return
	}
	m.readyTerm.Store(term)
	m.log.Info(LogLeading, "term", term)
	m.nudge.Send()
}

// writeClusterID writes the cluster id into the replicated state. It is the first command of a cluster.
func (m *Meta) writeClusterID(ctx context.Context, s *server) bool {
	id, _ := m.ClusterID()
	raw, err := fsm.Encode(&fsm.BootstrapCluster{ID: id, Level: fsm.LevelMax, At: time.Now().UnixMilli()})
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
	if s == nil || ready == 0 || s.raft.State() != raft.Leader || s.raft.CurrentTerm() != ready {
		return 0, false
	}
	return ready, true
}

// Term returns this node's Raft term; 0 before Raft runs.
func (m *Meta) Term() uint64 {
	if s := m.server.Load(); s != nil {
		return s.raft.CurrentTerm()
	}
	return 0
}

// LeaderName returns the Raft leader, as far as this node knows it.
func (m *Meta) LeaderName() (vtop.NodeName, bool) {
	s := m.server.Load()
	if s == nil {
		return "", false
	}
	_, id := s.raft.LeaderWithID()
	name := raftdb.ServerName(id)
	return name, name != ""
}

// leaderHint returns the leader with its address; nil if it is not known.
func (m *Meta) leaderHint() *peerpb.LeaderHint {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	_, id := s.raft.LeaderWithID()
	if id == "" {
		return nil
	}
	hint := &peerpb.LeaderHint{Name: string(raftdb.ServerName(id)), ServerId: string(id), PeerAddr: m.cfg.Addresses.Peer}
	if id != m.db().ServerID {
		p, ok := m.lookup(id)
		if !ok {
			return nil
		}
		hint.PeerAddr = p.Addresses.Peer
	}
	return hint
}

func leaderTarget(hint *peerpb.LeaderHint) transport.Target {
	return transport.Target{Name: vtop.NodeName(hint.GetName()), Addr: hint.GetPeerAddr()}
}

func (m *Meta) notLeader() error { return transport.NotRaftLeader(m.name(), m.leaderHint()) }

// TransferLeadership transfers the Raft leadership to another voter that answers and has caught up. It waits
// until ctx ends, but at most 3 s. After an error, the leadership may still move. It first checks that the target
// answers, because Raft refuses all proposals during a transfer.
func (m *Meta) TransferLeadership(ctx context.Context) error {
	s := m.server.Load()
	if s == nil || s.raft.State() != raft.Leader {
		return m.notLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	target, err := m.transferTarget(ctx, s)
	if err != nil {
		return err
	}
	s.witness.unreachable.transferTerm.Store(s.raft.CurrentTerm())
	err = await(ctx, func() error {
		return s.raft.LeadershipTransferToServer(target.ID, target.Address).Error()
	})
	if err != nil && s.raft.State() == raft.Leader {
		return fmt.Errorf("transfer the raft leadership to %q: %w", target.ID, err)
	}
	m.log.Info("transferred the Raft leadership", "to", raftdb.ServerName(target.ID))
	return nil
}

// transferTarget returns the voter that should become the leader: among those that answer, the one that has applied the
// most.
func (m *Meta) transferTarget(ctx context.Context, s *server) (raft.Server, error) {
	servers := m.otherVoters(s)
	results := make([]probeResult, len(servers))
	parallel.Each(len(servers), func(i int) { results[i] = m.probe(ctx, servers[i].ID) })
	best := -1
	for i, r := range results {
		if r.alive && (best < 0 || r.applied > results[best].applied) {
			best = i
		}
	}
	if best < 0 {
		return raft.Server{}, errors.New("no other voter answers that could become the raft leader")
	}
	return servers[best], nil
}

// otherVoters returns the voters of the latest Raft configuration, without this server.
func (m *Meta) otherVoters(s *server) []raft.Server {
	servers := s.configuration()
	return slices.DeleteFunc(raftdb.VotersOf(servers), func(srv raft.Server) bool { return srv.ID == m.db().ServerID })
}

// probe asks a Raft server whether it is alive and which index it has applied.
func (m *Meta) probe(ctx context.Context, id raft.ServerID) probeResult {
	if id == m.db().ServerID {
		return probeResult{alive: true, storage: m.cfg.Who.Self().Storage, applied: m.machine.Applied()}
	}
	p, ok := m.lookup(id)
	if !ok {
		return probeResult{}
	}
	resp, err := m.ask(ctx, p.target())
	if err != nil || resp.GetNode().GetServerId() != string(id) {
		return probeResult{}
	}
	// An invalid id is returned as zero, which never matches.
	storage, _ := transport.UUIDFrom("storage id", resp.GetNode().GetStorageId())
	return probeResult{alive: true, storage: storage, applied: resp.GetAppliedIndex(),
		leaderContact: resp.GetLeaderContact(), candidate: resp.GetCandidate(),
		last: logEntry{resp.GetLastLogTerm(), resp.GetLastLogIndex()}}
}

// barrier returns nil when everything that was committed before the call is applied here. This also proves that
// this node was the leader. Callers that arrive while a barrier is in progress share the next one.
func (m *Meta) barrier(ctx context.Context) error {
	_, err := m.barriers.get(ctx, m.ctx)
	return err
}

func (m *Meta) commitBarrier(ctx context.Context) (struct{}, error) {
	return struct{}{}, await(ctx, func() error { return m.server.Load().raft.Barrier(barrierTimeout).Error() })
}
