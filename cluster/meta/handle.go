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
	transport.Pledge.Handle(mux, m.handlePledge)
	transport.Join.Handle(mux, m.handleJoin)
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
		m.heard(req.GetNode(), "")
		copyOf = m.copyOf(ctx, req.GetNode())
	}
	st, state := m.cluster.get(), m.machine.State()
	resp := &peerpb.IdentifyResponse{
		Node: m.nodeInfo(), Generation: st.Generation, Leader: m.leaderHint(),
		Join: m.cfg.Join, BootstrapExpect: uint32(m.cfg.BootstrapExpect),
		CaughtUp: m.CaughtUp(), AppliedIndex: m.machine.Applied(), Empty: m.empty(st), CopyOf: copyOf,
		Excerpt: m.excerptFor(req),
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
	for _, name := range req.GetNames() {
		if node, ok := state.Node(vtop.NodeName(name)); ok {
			resp.Known = append(resp.Known, knownNode(node))
		}
		for _, p := range m.book.named(vtop.NodeName(name)) {
			resp.Known = append(resp.Known, p.pb())
		}
	}
	return resp, nil
}

func (m *Meta) empty(st clusterState) bool {
	return st.Cluster == "" && !m.cfg.HoldsData && m.cfg.Cluster.IsZero() && !m.db().HasState.Load()
}

func knownNode(n *fsm.Node) *peerpb.KnownNode {
	return &peerpb.KnownNode{
		Name: string(n.Name), StorageId: transport.UUIDBytes(n.Storage), ServerId: n.RaftID,
		Incarnation: uint64(n.Incarnation), BootNonce: transport.UUIDBytes(n.BootNonce), State: n.State.String(),
		Addresses: addressesTo(n.Addresses),
	}
}

func (p peer) pb() *peerpb.KnownNode {
	storage, _ := vtop.ParseUUID(p.Storage) // an invalid id is returned as zero, which never matches
	boot, _ := vtop.ParseUUID(p.Boot)
	return &peerpb.KnownNode{
		Name: string(p.Name), StorageId: storage[:], ServerId: p.ServerID, Incarnation: uint64(p.Registered),
		Addresses: addressesTo(p.Addresses), RaftIndex: p.RaftIndex, RaftTerm: p.RaftTerm, BootNonce: boot[:],
	}
}

func (b *bootstrap) pb() *peerpb.PledgeState {
	if b == nil {
		return nil
	}
	out := &peerpb.PledgeState{Coordinator: string(b.Coordinator)}
	if id, err := vtop.ParseUUID(b.Cluster); err == nil {
		out.ClusterId = id[:]
	}
	for _, f := range b.Members {
		out.Members = append(out.Members, f.pb())
	}
	return out
}

// handlePledge returns only after a granted pledge is durable.
func (m *Meta) handlePledge(_ context.Context, from transport.Caller,
	req *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error) {
	b, err := bootstrapFrom(req.GetClusterId(), req.GetCoordinator().GetName(), req.GetMembers())
	if err != nil {
		return nil, err
	}
	if b.Coordinator != from.Name {
		return nil, fmt.Errorf("%w: node %q asks for a pledge to node %q", transport.ErrNotAllowed, from.Name, b.Coordinator)
	}
	st := m.cluster.get()
	refuse := func(reason string) *peerpb.PledgeResponse {
		return &peerpb.PledgeResponse{Reason: reason, Node: m.nodeInfo(), Pledge: st.Pledge.pb()}
	}
	switch {
	case st.Cluster == "" && !m.empty(st):
		return refuse(fmt.Sprintf("node %q holds data of a cluster", m.name())), nil
	case int(req.GetBootstrapExpect()) != m.cfg.BootstrapExpect:
		return refuse(fmt.Sprintf("node %q expects %d nodes, node %q expects %d", m.name(), m.cfg.BootstrapExpect, from.Name,
			req.GetBootstrapExpect())), nil
	}
	st, err = m.cluster.pledge(b, m.asMember())
	switch {
	case errors.Is(err, errPledged):
		return refuse(err.Error()), nil
	case err != nil:
		return nil, err
	}
	m.log.Info("pledged to a bootstrap", "bootstrap", b.String())
	return &peerpb.PledgeResponse{Granted: true, Pledge: st.Pledge.pb(), Node: m.nodeInfo()}, nil
}

func bootstrapFrom(cluster []byte, coordinator string, members []*peerpb.PledgeMember) (*bootstrap, error) {
	if len(members) > maxMembers {
		return nil, fmt.Errorf("%w: bootstrap with %d members, at most %d", transport.ErrInvalid, len(members), maxMembers)
	}
	id, err := transport.UUIDFrom("cluster_id", cluster)
	if err != nil {
		return nil, err
	}
	b := &bootstrap{Cluster: id.String(), Coordinator: vtop.NodeName(coordinator)}
	for _, p := range members {
		f, err := memberFrom(p)
		if err != nil {
			return nil, err
		}
		b.Members = append(b.Members, f)
	}
	if err := b.validate(); err != nil || id.IsZero() {
		return nil, fmt.Errorf("%w: %v (cluster id %s)", transport.ErrInvalid, err, id)
	}
	return b, nil
}

// handlePropose proposes the command with this node's Raft server. If the error matches ErrNotRaftLeader,
// vtop.ErrNotReady or vtop.ErrOverloaded, the command was certainly not proposed. After vtop.ErrTimeout this is
// unknown.
func (m *Meta) handlePropose(ctx context.Context, _ transport.Caller,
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
	_ *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	index, err := m.leaderReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	return &peerpb.ReadIndexResponse{Index: index, Term: m.Term(), Leader: m.leaderHint()}, nil
}
