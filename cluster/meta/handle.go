package meta

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Serve makes this node answer the metadata calls of other nodes. It can be called as soon as Open has returned.
func (m *Meta) Serve(mux *transport.Mux) {
	transport.Identify.Handle(mux, m.handleIdentify)
	transport.Pledge.Handle(mux, m.bootstrapper.handlePledge)
	transport.Join.Handle(mux, m.admission.handleJoin)
	transport.Propose.Handle(mux, m.handlePropose)
	transport.ReadIndex.Handle(mux, m.handleReadIndex)
}

// maxNames limits the names in an Identify request.
const maxNames = 64

func (m *Meta) handleIdentify(ctx context.Context, _ transport.Caller,
	req *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	if len(req.GetNames()) > maxNames {
		return nil, fmt.Errorf("%w: identify asks for %d names, at most %d", transport.ErrInvalid, len(req.GetNames()),
			maxNames)
	}
	var copyOf string
	if req.GetNode() != nil {
		m.addrs.recordReport(req.GetNode(), "")
		copyOf = m.admission.copyOf(ctx, req.GetNode())
	}
	st := m.cluster.get()
	resp := &peerpb.IdentifyResponse{
		Node: m.nodeInfo(), Generation: st.Generation, Leader: m.leaderHint(),
		Join: m.cfg.Join, BootstrapExpect: uint32(m.cfg.BootstrapExpect),
		CaughtUp: m.CaughtUp(), AppliedIndex: m.machine.Applied(), Empty: m.isEmpty(st), CopyOf: copyOf,
		Excerpt: m.admission.excerptFor(req),
	}
	if resp.Empty {
		resp.InitialAclMode = uint32(m.cfg.InitialACLMode)
	}
	if s := m.server.Load(); s != nil {
		last := s.LastEntry()
		resp.LastLogTerm, resp.LastLogIndex = last.Term, last.Index
		// In this order, a server that wins between the two reads reports at least one of them as true.
		resp.Candidate = s.Raft.State() == raft.Candidate
		resp.LeaderContact = m.HasLeaderContact()
	}
	if id, err := vtop.ParseUUID(st.Cluster); err == nil {
		resp.ClusterId = id[:]
	}
	resp.Pledge = st.Pledge.pb()
	resp.Known = m.admission.knownDisks(req.GetNames())
	return resp, nil
}

// handlePropose proposes the command with this node's Raft server. If the error matches ErrNotRaftLeader,
// vtop.ErrNotReady or vtop.ErrOverloaded, the command was certainly not proposed. After vtop.ErrTimeout this is
// unknown.
func (m *Meta) handlePropose(ctx context.Context, from transport.Caller,
	req *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error) {
	s := m.server.Load()
	if s == nil || s.Raft.State() != raft.Leader {
		return nil, m.notLeader()
	}
	cmd, err := fsm.Decode(req.GetCommand())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	if !m.proposals.TryAcquire(1) {
		return nil, fmt.Errorf("%w: %d proposals in flight at node %q", vtop.ErrOverloaded, maxProposals, m.name())
	}
	defer m.proposals.Release(1)
	out, err := m.proposeHere(ctx, s, cmd, req.GetCommand())
	var refusal *fsm.Refusal
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, transport.ErrNotRaftLeader):
		return nil, m.notLeader()
	case errors.As(err, &refusal):
		out = fsm.Outcome{Refusal: refusal} // a refusal without an index means that the command was not proposed
	case err != nil:
		return nil, forCaller(err)
	default:
		s.AnnounceCommit(from.Name, out.Index)
	}
	raw, err := fsm.EncodeResult(out)
	if err != nil {
		return nil, err
	}
	return &peerpb.ProposeResponse{Outcome: raw, Index: out.Index}, nil
}

// forCaller converts the error of a proposal that another node has forwarded. The result is vtop.ErrNotReady if the
// command was certainly not proposed, and vtop.ErrTimeout if that is unknown.
func forCaller(err error) error {
	if errors.Is(err, errNotProposed) {
		return fmt.Errorf("%w: %w", vtop.ErrNotReady, err)
	}
	return fmt.Errorf("%w: %w", vtop.ErrTimeout, err)
}

func (m *Meta) handleReadIndex(ctx context.Context, _ transport.Caller,
	req *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	read := m.leaderReadIndex
	if req.GetSkipBarrier() {
		read = m.leaderLastCommand
	}
	index, err := read(ctx)
	if err != nil {
		return nil, err
	}
	return &peerpb.ReadIndexResponse{Index: index, Term: m.Term(), Leader: m.leaderHint()}, nil
}
