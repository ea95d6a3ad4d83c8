package meta

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// answerTimeout limits the check whether a process is running at an address. It is shorter than askTimeout, because a
// peer may be waiting for the result.
const answerTimeout = time.Second

// handleJoin handles a join request. The Raft leader registers the node; other nodes return the leader's address.
func (ad *admission) handleJoin(ctx context.Context, from transport.Caller,
	req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	s := ad.server.Load()
	if s == nil || !ad.leader.IsLeader() {
		return nil, ad.notLeader()
	}
	cmd, err := registration(from, req)
	if err != nil {
		return nil, err
	}
	if own := ad.cfg.Who.Self().Cluster; len(req.GetClusterId()) > 0 && string(req.GetClusterId()) != string(own[:]) {
		return nil, fmt.Errorf("%w: node %q wants to join cluster %x, this is cluster %s", transport.ErrWrongCluster,
			cmd.Name, req.GetClusterId(), own)
	}
	if refusal := ad.refuseIfTooOld(cmd); refusal != nil {
		return refusal, nil
	}
	if err := ad.refuseOldJoiner(ctx, req.GetNode()); err != nil {
		return nil, err
	}
	if at := ad.copyOf(ctx, req.GetNode()); at != "" {
		return &peerpb.JoinResponse{
			Outcome: peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN, Leader: ad.leaderHint(),
			Message: fmt.Sprintf("the data directory of node %q at %s is a copy: the original is in use at %s",
				cmd.Name, cmd.Addresses.Peer, at),
		}, nil
	}
	if err := ad.examineJoiner(ctx, cmd); err != nil {
		return nil, err
	}
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	out, err := ad.leader.apply(ctx, s, raw)
	if err != nil {
		return nil, forCaller(err)
	}
	ad.addrs.recordReport(req.GetNode(), "")
	ad.reconcileNow.Send()
	return ad.joinResponse(cmd, out), nil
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

// refuseIfTooOld returns the answer for a node that could not read the cluster's log, or nil. The leader decides this,
// because a check in RegisterNode would be a rule that the builds of level 1 don't have.
func (ad *admission) refuseIfTooOld(cmd *fsm.RegisterNode) *peerpb.JoinResponse {
	level := ad.machine.State().Cluster().Level
	if cmd.MaxLevel >= level {
		return nil
	}
	message := fmt.Sprintf("the cluster needs a newer vtopd: it is at feature level %d, and node %q (version %s) "+
		"understands levels up to %d; upgrade that node", level, cmd.Name, cmd.Version, cmd.MaxLevel)
	ad.log.Warn("refused a node that is too old for the cluster", "node", cmd.Name, "reason", message)
	return &peerpb.JoinResponse{Message: message, FeatureLevel: uint32(level), Leader: ad.leaderHint()}
}

// examineJoiner adds what only the leader can find out. If another data directory owns the name, these are whether its
// node is alive, and whether the node of an earlier claim is. If a newer start of the caller's directory is
// registered, it checks that the caller is running now. Then the caller's disk is old; otherwise the request is a
// late one from an earlier start.
func (ad *admission) examineJoiner(ctx context.Context, cmd *fsm.RegisterNode) error {
	node, known := ad.machine.State().Node(cmd.Name)
	switch {
	case !known:
		return nil
	case node.Storage != cmd.Storage:
		cmd.HolderAlive = ad.ownerAnswers(ctx, node)
		if p := node.Pending; p != nil && p.Storage != cmd.Storage &&
			!ad.answersAs(ctx, cmd.Name, p.Addresses.Peer, p.Storage, vtop.UUID{}) {
			cmd.ClaimantGone = p.Storage
		}
		return nil
	case cmd.Incarnation > node.Incarnation || cmd.BootNonce == node.BootNonce:
		return nil
	case !ad.answersAs(ctx, cmd.Name, cmd.Addresses.Peer, cmd.Storage, cmd.BootNonce):
		return fmt.Errorf("%w: node %q asks to register incarnation %d, but incarnation %d is registered and the node "+
			"does not answer at %s: the request is late, or the address is wrong",
			vtop.ErrNotReady, cmd.Name, cmd.Incarnation, node.Incarnation, cmd.Addresses.Peer)
	}
	cmd.Expected = node.Incarnation
	return nil
}

// ownerAnswers checks the address at which the owner of a name is registered, and the one at which it last
// answered.
func (ad *admission) ownerAnswers(ctx context.Context, node *fsm.Node) bool {
	if ad.answersAs(ctx, node.Name, node.Addresses.Peer, node.Storage, vtop.UUID{}) {
		return true
	}
	p, ok := ad.addrs.known.byServer(node.RaftID)
	return ok && p.Addresses.Peer != node.Addresses.Peer &&
		ad.answersAs(ctx, node.Name, p.Addresses.Peer, node.Storage, vtop.UUID{})
}

// answersAs reports whether the process at addr uses this data directory. If boot is not zero, it must also be
// this start of it.
func (ad *admission) answersAs(ctx context.Context, name vtop.NodeName, addr string, storage vtop.StorageID,
	boot vtop.UUID) bool {
	if addr == ad.cfg.Addresses.Peer {
		self := ad.cfg.Who.Self()
		return self.Name == name && self.Storage == storage && (boot.IsZero() || boot == ad.cfg.Boot)
	}
	n := ad.nodeAt(ctx, addr)
	return n.GetName() == string(name) && string(n.GetStorageId()) == string(storage[:]) &&
		(boot.IsZero() || string(n.GetBootNonce()) == string(boot[:]))
}

// nodeAt returns the identity of the process at addr; nil if there is no answer.
func (ad *admission) nodeAt(ctx context.Context, addr string) *peerpb.NodeInfo {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	resp, err := transport.Identify.CallAt(ctx, ad.cfg.Peers, transport.Target{Addr: addr}, &peerpb.IdentifyRequest{})
	if err != nil {
		return nil
	}
	return resp.GetNode()
}

func (ad *admission) joinResponse(cmd *fsm.RegisterNode, out fsm.Outcome) *peerpb.JoinResponse {
	cluster := ad.machine.State().Cluster()
	resp := &peerpb.JoinResponse{
		Outcome: peerpb.JoinOutcome_JOIN_OUTCOME_ACCEPTED, ClusterId: transport.UUIDBytes(cluster.ID),
		Generation: cluster.Generation, BrokerId: int32(out.Registration.Broker),
		Incarnation: uint64(out.Registration.Incarnation), Index: out.Index,
		FeatureLevel: uint32(cluster.Level), Leader: ad.leaderHint(),
	}
	if out.Refusal == nil {
		return resp
	}
	resp.Message = out.Refusal.Message
	switch out.Refusal.Code {
	case fsm.CodeNameTaken:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN
		if node, ok := ad.machine.State().Node(cmd.Name); ok {
			resp.Message += fmt.Sprintf("; name %q belongs to storage %s at %s, but was requested by storage %s at %s",
				cmd.Name, node.Storage, node.Addresses.Peer, cmd.Storage, cmd.Addresses.Peer)
		}
		ad.log.Warn("refused a second node with the same name", "name", cmd.Name, "reason", resp.Message)
	case fsm.CodePending:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_PENDING
		resp.Message += fmt.Sprintf("; it replaces the owner after that has been gone for %s, or after "+
			"'vtopctl node replace'",
			ad.cfg.HealAfter)
	case fsm.CodeRestoredCopy:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_RESTORED_COPY
	default:
		resp.Outcome = peerpb.JoinOutcome_JOIN_OUTCOME_UNSPECIFIED
	}
	return resp
}
