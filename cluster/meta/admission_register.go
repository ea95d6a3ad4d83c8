package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	joinTimeout = 10 * time.Second
	// joinHops is the number of times that the node follows a hint to the leader before it asks all nodes again.
	joinHops = 4
)

// errRestart: the node must be restarted. The next start will not use the Raft state on this disk.
var errRestart = errors.New("restart this node")

// register asks the Raft leader to register this start of the node until it succeeds.
func (ad *admission) register() error {
	return ad.retry(func(log *loglimit.Repeats) (bool, error) {
		resp, err := ad.joinAnywhere()
		if err != nil {
			ad.waitFor(log, "waiting to be registered with the cluster", "reason", err.Error())
			return false, nil
		}
		return ad.joinAnswer(resp, log)
	})
}

func (ad *admission) joinAnswer(resp *peerpb.JoinResponse, log *loglimit.Repeats) (done bool, err error) {
	self := ad.cfg.Who.Self()
	if level := fsm.Level(resp.GetFeatureLevel()); level > fsm.LevelMax {
		return true, fmt.Errorf("the cluster %w; upgrade this node", feature.NewerLevel(level))
	}
	switch resp.GetOutcome() {
	case peerpb.JoinOutcome_JOIN_OUTCOME_ACCEPTED:
		ad.machine.Leases().SetIdentity(self.Name, self.Incarnation)
		ad.setStatus("joined")
		ad.joined.set()
		ad.clearRestored()
		ad.log.Info("registered", "cluster", self.Cluster.String(), "broker", resp.GetBrokerId(), "incarnation",
			uint64(self.Incarnation))
		return true, nil
	case peerpb.JoinOutcome_JOIN_OUTCOME_RESTORED_COPY:
		return ad.foundRestored(vtop.Incarnation(resp.GetIncarnation()))
	case peerpb.JoinOutcome_JOIN_OUTCOME_PENDING:
		ad.refused.set()
		ad.waitFor(log, "waiting to replace another data directory that is registered under this node's name",
			"reason", resp.GetMessage())
	case peerpb.JoinOutcome_JOIN_OUTCOME_NAME_TAKEN:
		ad.refused.set()
		ad.waitFor(log, "refused: this node's name belongs to another node that is alive", "reason", resp.GetMessage())
		// This node may be a copy whose original did not answer when Raft was started.
		if at := originalOf(ad.addrs.identifyAll(ad.ctx)); at != "" {
			return true, errors.Join(writeMark(ad.cfg.FS, ad.cfg.StateDir, copiedFile, at),
				fmt.Errorf("this data directory is a copy of the one at %s, which is in use: %w", at, errRestart))
		}
	default:
		ad.waitFor(log, "waiting to be registered with the cluster", "reason", resp.GetMessage())
	}
	return false, nil
}

// foundRestored handles the answer that this disk is an old copy, which the other nodes did not know before Raft
// started. If this start uses Raft state from the disk, the node must be restarted, and the next start discards
// this state. Otherwise it continues with a higher incarnation.
func (ad *admission) foundRestored(registered vtop.Incarnation) (done bool, err error) {
	reason := fmt.Sprintf("this is start %d of the data directory, but start %d was already registered",
		ad.cfg.Who.Self().Incarnation, registered)
	if err := ad.noteRestored(reason); err != nil {
		return true, err
	}
	if ad.hadState {
		return true, fmt.Errorf("%w: this disk is an old copy: %s; %w: it will join as a new Raft server",
			vtop.ErrReplicaLost, reason, errRestart)
	}
	return false, ad.raiseIncarnation(registered)
}

// raiseIncarnation sets this start's incarnation above the registered one, so that the cluster accepts it as the
// newest.
func (ad *admission) raiseIncarnation(registered vtop.Incarnation) error {
	if ad.cfg.Who.Self().Incarnation > registered {
		return nil
	}
	inc, err := ad.cfg.RaiseIncarnation(registered)
	if err != nil {
		return fmt.Errorf("raise the incarnation above %d: %w", registered, err)
	}
	ad.cfg.Who.update(func(s *transport.Self) { s.Incarnation = inc })
	return nil
}

// joinAnywhere sends the request to the Raft leader: the known one, or the one that other nodes name.
func (ad *admission) joinAnywhere() (*peerpb.JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ad.ctx, joinTimeout)
	defer cancel()
	req := ad.joinRequest()
	if ad.leader.IsLeader() {
		return ad.handleJoin(ctx, transport.Caller{Self: ad.cfg.Who.Self()}, req)
	}
	var err error
	if hint := ad.leaderHint(); hint != nil {
		var resp *peerpb.JoinResponse
		if resp, err = ad.joinVia(ctx, leaderTarget(hint), req); err == nil {
			return resp, nil
		}
	}
	for _, a := range ad.addrs.identifyAll(ctx) {
		if a.resp == nil || a.self || a.cluster() != ad.cfg.Who.Self().Cluster.String() {
			if a.err != nil && err == nil {
				err = a.err
			}
			continue
		}
		resp, e := ad.joinVia(ctx, transport.Target{Name: a.name(), Addr: a.addr}, req)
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

func (ad *admission) joinVia(ctx context.Context, to transport.Target,
	req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	var err error
	for range joinHops {
		if to.Addr == ad.cfg.Addresses.Peer {
			return ad.handleJoin(ctx, transport.Caller{Self: ad.cfg.Who.Self()}, req)
		}
		var resp *peerpb.JoinResponse
		if resp, err = transport.Join.CallAt(ctx, ad.cfg.Peers, to, req); err == nil {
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

func (ad *admission) joinRequest() *peerpb.JoinRequest {
	lost := ad.replicasLost()
	return &peerpb.JoinRequest{
		Node: ad.nodeInfo(), ClusterId: transport.UUIDBytes(ad.cfg.Who.Self().Cluster),
		ReplicasLost: lost != "", LostReason: lost,
	}
}
