package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	joinTimeout = 10 * time.Second
	// proveTimeout limits the check whether a process is running at an address. It is shorter than askTimeout,
	// because a peer may be waiting for the result.
	proveTimeout = time.Second
	// joinHops is the number of times that the node follows a hint to the leader before it asks all nodes again.
	joinHops = 4
)

// errRestart: the node must be restarted. The next start will not use the Raft state on this disk.
var errRestart = errors.New("restart this node")

// register asks the Raft leader to register this start of the node until it succeeds.
func (m *Meta) register() error {
	return m.retry(func(log *loglimit.Repeats) (bool, error) {
		resp, err := m.joinAnywhere()
		if err != nil {
			m.waitFor(log, "waiting to be registered with the cluster", "reason", err.Error())
			return false, nil
		}
		return m.joinAnswer(resp, log)
	})
}

func (m *Meta) joinAnswer(resp *peerpb.JoinResponse, log *loglimit.Repeats) (done bool, err error) {
	self := m.cfg.Who.Self()
	if level := fsm.Level(resp.GetFeatureLevel()); level > fsm.LevelMax {
		return true, fmt.Errorf("the cluster %w; upgrade this node", feature.NewerLevel(level))
	}
	switch resp.GetOutcome() {
	case peerpb.JoinOutcome_JOIN_OUTCOME_ACCEPTED:
		m.machine.Leases().SetIdentity(self.Name, self.Incarnation)
		m.setStatus("joined")
		m.joined.set()
		m.settleRestored()
		m.log.Info("registered", "cluster", self.Cluster.String(), "broker", resp.GetBrokerId(), "incarnation",
			uint64(self.Incarnation))
		return true, nil
	case peerpb.JoinOutcome_JOIN_OUTCOME_RESTORED_COPY:
		return m.foundRestored(vtop.Incarnation(resp.GetIncarnation()))
	case peerpb.JoinOutcome_JOIN_OUTCOME_PENDING:
		m.refused.set()
		m.waitFor(log, "waiting to replace another data directory that is registered under this node's name",
			"reason", resp.GetMessage())
	case peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN:
		m.refused.set()
		m.waitFor(log, "refused: this node's name belongs to another node that is alive", "reason", resp.GetMessage())
		if at := originalOf(m.seek(m.ctx)); at != "" { // the original did not answer when this node started Raft
			return true, errors.Join(writeMark(m.cfg.FS, m.cfg.StateDir, copiedFile, at),
				fmt.Errorf("this data directory is a copy of the one at %s, which is in use: %w", at, errRestart))
		}
	default:
		m.waitFor(log, "waiting to be registered with the cluster", "reason", resp.GetMessage())
	}
	return false, nil
}

// foundRestored handles the answer that this disk is an old copy, which the other nodes did not know before Raft
// started. If this start uses Raft state from the disk, the node must be restarted, and the next start discards
// this state. Otherwise it continues with a higher incarnation.
func (m *Meta) foundRestored(registered vtop.Incarnation) (done bool, err error) {
	reason := fmt.Sprintf("this is start %d of the data directory, but start %d was already registered",
		m.cfg.Who.Self().Incarnation, registered)
	if err := m.noteRestored(reason); err != nil {
		return true, err
	}
	if m.hadState {
		return true, fmt.Errorf("%w: this disk is an old copy: %s; %w: it will join as a new Raft server",
			vtop.ErrReplicaLost, reason, errRestart)
	}
	return false, m.raiseIncarnation(registered)
}

// raiseIncarnation sets this start's incarnation above the registered one, so that the cluster accepts it as the
// newest.
func (m *Meta) raiseIncarnation(registered vtop.Incarnation) error {
	if m.cfg.Who.Self().Incarnation > registered {
		return nil
	}
	inc, err := m.cfg.RaiseIncarnation(registered)
	if err != nil {
		return fmt.Errorf("raise the incarnation above %d: %w", registered, err)
	}
	m.cfg.Who.update(func(s *transport.Self) { s.Incarnation = inc })
	return nil
}

// joinAnywhere sends the request to the Raft leader: the known one, or the one that other nodes name.
func (m *Meta) joinAnywhere() (*peerpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(m.ctx, joinTimeout)
	defer cancel()
	req := m.joinRequest()
	if m.IsLeader() {
		return m.handleJoin(ctx, transport.Caller{Self: m.cfg.Who.Self()}, req)
	}
	var err error
	if hint := m.leaderHint(); hint != nil {
		var resp *peerpb.JoinResponse
		if resp, err = m.joinVia(ctx, leaderTarget(hint), req); err == nil {
			return resp, nil
		}
	}
	for _, a := range m.seek(ctx) {
		if a.resp == nil || a.self || a.cluster() != m.cfg.Who.Self().Cluster.String() {
			if a.err != nil && err == nil {
				err = a.err
			}
			continue
		}
		resp, e := m.joinVia(ctx, transport.Target{Name: a.name(), Addr: a.addr}, req)
		if e == nil {
			return resp, nil
		}
		err = e
	}
	if err == nil {
		err = errors.New("no node of the cluster answered")
	}
	return nil, err
}

func (m *Meta) joinVia(ctx context.Context, to transport.Target,
	req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	var err error
	for range joinHops {
		if to.Addr == m.cfg.Addresses.Peer {
			return m.handleJoin(ctx, transport.Caller{Self: m.cfg.Who.Self()}, req)
		}
		var resp *peerpb.JoinResponse
		if resp, err = transport.Join.CallAt(ctx, m.cfg.Peers, to, req); err == nil {
			return resp, nil
		}
		hint := transport.LeaderOf(err)
		if hint == nil || hint.GetPeerAddr() == to.Addr {
			return nil, err
		}
		to = leaderTarget(hint)
	}
	return nil, err
}

func (m *Meta) joinRequest() *peerpb.JoinRequest {
	lost := m.ReplicasLost()
	return &peerpb.JoinRequest{
		Node: m.nodeInfo(), ClusterId: transport.UUIDBytes(m.cfg.Who.Self().Cluster),
		ReplicasLost: lost != "", LostReason: lost,
	}
}

// handleJoin handles a join request. The Raft leader registers the node; other nodes return the leader's address.
func (m *Meta) handleJoin(ctx context.Context, from transport.Caller,
	req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	s := m.server.Load()
	if s == nil || !m.IsLeader() {
		return nil, m.notLeader()
	}
	cmd, err := registration(from, req)
	if err != nil {
		return nil, err
	}
	if own := m.cfg.Who.Self().Cluster; len(req.GetClusterId()) > 0 && string(req.GetClusterId()) != string(own[:]) {
		return nil, fmt.Errorf("%w: node %q wants to join cluster %x, this is cluster %s", transport.ErrWrongCluster,
			cmd.Name, req.GetClusterId(), own)
	}
	if refusal := m.refuseIfTooOld(cmd); refusal != nil {
		return refusal, nil
	}
	if err := m.refuseOldJoiner(ctx, req.GetNode()); err != nil {
		return nil, err
	}
	if at := m.copyOf(ctx, req.GetNode()); at != "" {
		return &peerpb.JoinResponse{
			Outcome: peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN, Leader: m.leaderHint(),
			Message: fmt.Sprintf("the data directory of node %q at %s is a copy: the original is in use at %s",
				cmd.Name, cmd.Addresses.Peer, at),
		}, nil
	}
	if err := m.judge(ctx, cmd); err != nil {
		return nil, err
	}
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	out, err := m.apply(ctx, s, raw)
	if err != nil {
		return nil, forCaller(err)
	}
	m.heard(req.GetNode(), "")
	m.nudge.Send()
	return m.joinResponse(cmd, out), nil
}

func registration(from transport.Caller, req *peerpb.JoinRequest) (*fsm.RegisterNode, error) {
	n := req.GetNode()
	storage, err := transport.UUIDFrom("node.storage_id", n.GetStorageId())
	if err != nil {
		return nil, err
	}
	boot, err := transport.UUIDFrom("node.boot_nonce", n.GetBootNonce())
	if err != nil {
		return nil, err
	}
	if n.GetName() != string(from.Name) {
		return nil, fmt.Errorf("%w: node %q asks to register node %q", transport.ErrNotAllowed, from.Name, n.GetName())
	}
	if owner := raftdb.ServerName(raft.ServerID(n.GetServerId())); string(owner) != n.GetName() {
		return nil, fmt.Errorf("%w: raft server %q does not belong to node %q", transport.ErrInvalid, n.GetServerId(),
			n.GetName())
	}
	cmd := &fsm.RegisterNode{
		Name: vtop.NodeName(n.GetName()),
		Identity: fsm.Identity{
			Storage: storage, RaftID: n.GetServerId(), Incarnation: vtop.Incarnation(n.GetIncarnation()), BootNonce: boot,
			Addresses: addressesFrom(n.GetAddresses()), Rack: n.GetRack(),
			MaxLevel: fsm.Level(n.GetFeatureLevel()), Version: n.GetVersion(),
		},
		At: time.Now().UnixMilli(),
	}
	if req.GetReplicasLost() {
		cmd.ReplicasLost = cmp.Or(req.GetLostReason(), "the node reported that it may have lost records")
	}
	return cmd, nil
}

// judge adds what only the leader can find out. If another data directory owns the name, these are whether its
// node is alive, and whether the node of an earlier claim is. If a newer start of the caller's directory is
// registered, it checks that the caller is running now. Then the caller's disk is old; otherwise the request is a
// late one from an earlier start.
func (m *Meta) judge(ctx context.Context, cmd *fsm.RegisterNode) error {
	node, known := m.machine.State().Node(cmd.Name)
	switch {
	case !known:
		return nil
	case node.Storage != cmd.Storage:
		cmd.HolderAlive = m.holderAlive(ctx, node)
		if p := node.Pending; p != nil && p.Storage != cmd.Storage &&
			!m.answersAs(ctx, cmd.Name, p.Addresses.Peer, p.Storage, vtop.UUID{}) {
			cmd.ClaimantGone = p.Storage
		}
		return nil
	case cmd.Incarnation > node.Incarnation || cmd.BootNonce == node.BootNonce:
		return nil
	case !m.answersAs(ctx, cmd.Name, cmd.Addresses.Peer, cmd.Storage, cmd.BootNonce):
		return fmt.Errorf("%w: node %q asks to register incarnation %d, but incarnation %d is registered and the node "+
			"does not answer at %s: the request is late, or the address is wrong",
			vtop.ErrNotReady, cmd.Name, cmd.Incarnation, node.Incarnation, cmd.Addresses.Peer)
	}
	cmd.Expected = node.Incarnation
	return nil
}

// holderAlive checks the address at which the owner of a name is registered, and the one at which it last
// answered.
func (m *Meta) holderAlive(ctx context.Context, node *fsm.Node) bool {
	if m.answersAs(ctx, node.Name, node.Addresses.Peer, node.Storage, vtop.UUID{}) {
		return true
	}
	p, ok := m.book.byServer(node.RaftID)
	return ok && p.Addresses.Peer != node.Addresses.Peer &&
		m.answersAs(ctx, node.Name, p.Addresses.Peer, node.Storage, vtop.UUID{})
}

// answersAs reports whether the process at addr uses this data directory. If boot is not zero, it must also be
// this start of it.
func (m *Meta) answersAs(ctx context.Context, name vtop.NodeName, addr string, storage vtop.StorageID,
	boot vtop.UUID) bool {
	if addr == m.cfg.Addresses.Peer {
		self := m.cfg.Who.Self()
		return self.Name == name && self.Storage == storage && (boot.IsZero() || boot == m.cfg.Boot)
	}
	n := m.whoAnswers(ctx, addr)
	return n.GetName() == string(name) && string(n.GetStorageId()) == string(storage[:]) &&
		(boot.IsZero() || string(n.GetBootNonce()) == string(boot[:]))
}

// whoAnswers returns the identity of the process at addr; nil if there is no answer.
func (m *Meta) whoAnswers(ctx context.Context, addr string) *peerpb.NodeInfo {
	ctx, cancel := context.WithTimeout(ctx, proveTimeout)
	defer cancel()
	resp, err := transport.Identify.CallAt(ctx, m.cfg.Peers, transport.Target{Addr: addr}, &peerpb.IdentifyRequest{})
	if err != nil {
		return nil
	}
	return resp.GetNode()
}

func (m *Meta) joinResponse(cmd *fsm.RegisterNode, out fsm.Outcome) *peerpb.JoinResponse {
	cluster := m.machine.State().Cluster()
	resp := &peerpb.JoinResponse{
		Outcome: peerpb.JoinOutcome_JOIN_OUTCOME_ACCEPTED, ClusterId: transport.UUIDBytes(cluster.ID),
		Generation: cluster.Generation, BrokerId: int32(out.Registration.Broker),
		Incarnation: uint64(out.Registration.Incarnation), Index: out.Index,
		FeatureLevel: uint32(cluster.Level), Leader: m.leaderHint(),
	}
	if out.Refusal == nil {
		return resp
	}
	resp.Message = out.Refusal.Message
	switch out.Refusal.Code {
	case fsm.CodeNameTaken:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN
		if node, ok := m.machine.State().Node(cmd.Name); ok {
			resp.Message += fmt.Sprintf("; name %q belongs to storage %s at %s, but was requested by storage %s at %s",
				cmd.Name, node.Storage, node.Addresses.Peer, cmd.Storage, cmd.Addresses.Peer)
		}
		m.log.Warn("refused a second node with the same name", "name", cmd.Name, "reason", resp.Message)
	case fsm.CodePending:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_PENDING
		resp.Message += fmt.Sprintf("; it replaces the owner after that has been gone for %s, or after "+
			"'vtopctl node replace'",
			m.cfg.HealAfter)
	case fsm.CodeRestoredCopy:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_RESTORED_COPY
	default:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_UNSPECIFIED
	}
	return resp
}
