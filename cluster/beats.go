package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

func (n *Node) startLiveness() {
	n.receive = liveness.NewReceiver(liveness.ReceiverConfig{
		Tracker:  n.tracker,
		Address:  n.peerAddress,
		Evidence: func(vtop.NodeName) { n.control.Wake() },
		Time:     n.clock.Report,
		Log:      n.cfg.Log.Named("liveness"),
	})
	n.control = controller.Start(controller.Config{
		Self: n.cfg.Name, Machine: n.machine, Quorum: n.meta, Tracker: n.tracker, Receiver: n.receive,
		SelfHealth: n.health, LogEnds: n.logEnds, Extend: n.extend,
		Interval: beatInterval, LogEndTimeout: logEndTimeout, PromotionDeadline: promotionDeadline,
		BalanceEvery: balanceEvery, HomeAfter: homeAfter, HealAfter: n.cfg.HealAfter, RepairRate: n.cfg.RepairRate,
		Clock: monotonic, Expiry: n.clock.Expiry, Log: n.cfg.Log.Named("controller"),
	})
	n.mux.HandleStream(transport.Heartbeat, n.receive.Serve)
}

func (n *Node) startSender() *liveness.Sender {
	return liveness.StartSender(liveness.SenderConfig{
		Interval:   beatInterval,
		AckTimeout: 2 * n.cfg.NodeTimeout,
		Leads:      n.meta.IsLeader,
		Voters:     n.otherVoters,
		Dial: func(ctx context.Context, to transport.Target) (*transport.Stream, error) {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			stream, err := n.client.DialStream(ctx, to, transport.Heartbeat)
			n.noteRemoval(err)
			return stream, err
		},
		Beat: n.beat, Extend: n.extend, Time: n.clock.Heard, Gone: n.meta.HintLeaderDead, Clock: monotonic,
		Log: n.cfg.Log.Named("liveness"),
	})
}

// unreachableLimit is how long a Raft leader waits for heartbeats from a majority before it transfers the leadership.
// A restarted voter sends its first heartbeat well within this time.
const unreachableLimit = 10 * time.Second

// resignIfUnreachable gives up the Raft leadership if other nodes can't connect to this one. Raft does not detect that,
// because its leader opens all connections. But this node would get no heartbeats, and consider all other nodes dead.
// It stays the leader if the others would need its vote, because they can't ask for it.
func (n *Node) resignIfUnreachable() {
	lastMajority := monotonic()
	for wait.Sleep(n.ctx, wait.UntilTick(time.Second)) == nil {
		if !n.meta.IsLeader() || n.hasHeartbeatMajority() {
			lastMajority = monotonic()
		}
		if monotonic()-lastMajority < unreachableLimit {
			continue
		}
		n.log.Warn("most Raft voters send no heartbeats to this leader: check that they can connect to its peer port")
		if n.meta.OthersFormMajority() {
			if err := n.meta.TransferLeadership(n.ctx); err != nil {
				n.log.Warn("failed to transfer the Raft leadership", "error", err)
			}
		}
		lastMajority = monotonic()
	}
}

// hasHeartbeatMajority reports whether this node is a Raft voter, and gets heartbeats from a majority, counting itself.
func (n *Node) hasHeartbeatMajority() bool {
	voters, recent := n.voterNames(), 0
	for _, name := range voters {
		if name == n.cfg.Name || n.tracker.Verdict(name).SilentFor <= n.cfg.NodeTimeout {
			recent++
		}
	}
	return recent > len(voters)/2 && slices.Contains(voters, n.cfg.Name)
}

func (n *Node) otherVoters() []transport.Target {
	var out []transport.Target
	for _, name := range n.voterNames() {
		if to, err := n.target(name); err == nil && name != n.cfg.Name {
			out = append(out, to)
		}
	}
	return out
}

func (n *Node) peerAddress(node vtop.NodeName) (string, bool) {
	a, ok := n.meta.NodeAddress(node)
	return a.Peer, ok && a.Peer != ""
}

// extend renews the deadline until which this process may lead. The new deadline is LeaseTime after sending the
// heartbeat that the verified Raft leader acknowledged (I7).
func (n *Node) extend(sent time.Duration) {
	if n.disk.Stalled() > diskStallSuspect {
		return // see stepAside
	}
	n.machine.Leases().SetDeadline(sent + n.cfg.LeaseTime)
}

// health returns the status that this node reports in its heartbeats.
func (n *Node) health() liveness.Health {
	return liveness.Health{
		Incarnation: n.who.Self().Incarnation,
		FreeBytes:   n.freeBytes(),
		DiskStalled: n.disk.Stalled(),
		DiskFailing: n.disk.Failing(),
		NoSpace:     errors.Is(n.store.Admits(), vtop.ErrNoSpace),
		Leaving:     n.leaving.Load(),
		Applied:     n.machine.Applied(),
	}
}

// freeBytes returns the free space on the data disk, or 0 if it is unknown.
func (n *Node) freeBytes() uint64 {
	free, _, err := n.cfg.FS.Free(n.cfg.DataDir)
	if err != nil {
		return 0
	}
	return free
}

func (n *Node) beat() *peerpb.Beat {
	h := n.health()
	return &peerpb.Beat{
		FreeBytes:     h.FreeBytes,
		DiskOk:        !h.DiskFailing,
		DiskStalledMs: uint32(min(h.DiskStalled, time.Hour) / time.Millisecond),
		NoSpace:       h.NoSpace,
		Draining:      h.Leaving,
		AppliedIndex:  h.Applied,
	}
}

// Alive reports whether this node considers another node to be running. A Raft voter decides from the heartbeats that
// it receives. A non-voter receives none and assumes that the others are alive.
//
// If this node's own lease deadline has passed, it is partitioned or has just started, so missing heartbeats prove
// nothing. It then reports every node but itself as alive: it leads nothing, and its clients must still be able to
// discover the others. For the same reason, a voter without heartbeats from a majority judges no other node.
func (n *Node) Alive(name vtop.NodeName) bool {
	if n.TimeLeft() <= 0 {
		return name != n.cfg.Name
	}
	return believedAlive(n.tracker.Verdict(name), name == n.cfg.Name, n.hasHeartbeatMajority)
}

// Ping makes one empty call to a node, and returns nil if that node is serving.
func (n *Node) Ping(ctx context.Context, name vtop.NodeName) error {
	_, err := n.askLogEnds(ctx, name, &peerpb.LogEndsRequest{})
	return err
}

// believedAlive trusts a negative verdict about another node only if heartbeats from a majority arrive.
func believedAlive(v liveness.Verdict, self bool, hasHeartbeatMajority func() bool) bool {
	return v.Alive || !self && !hasHeartbeatMajority()
}

func (n *Node) logEnds(ctx context.Context, node vtop.NodeName, asks []controller.Ask) ([]controller.LogEnd, error) {
	req := &peerpb.LogEndsRequest{}
	for _, a := range asks {
		req.Items = append(req.Items, &peerpb.LogEndsItem{Range: transport.RangeTo(a.Range), ReplicaId: uint64(a.Replica)})
	}
	resp, err := n.askLogEnds(ctx, node, req)
	if err != nil {
		return nil, err
	}
	var out []controller.LogEnd
	for i, r := range resp.GetResults() {
		if r.GetCode() != peerpb.Code_CODE_UNSPECIFIED {
			continue
		}
		out = append(out, controller.LogEnd{
			Range: asks[i].Range, End: vtop.Offset(r.GetDurableEnd()),
			LastEpoch: vtop.Epoch(r.GetLastEpoch()), Promised: vtop.Epoch(r.GetPromised()),
			Damaged: r.GetState() == replica.StateDamaged,
		})
	}
	return out, nil
}

func (n *Node) askLogEnds(ctx context.Context, node vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	if node == n.cfg.Name {
		return n.engine.LogEnds(ctx, transport.Caller{Self: n.who.Self()}, req)
	}
	return transport.LogEnds.Call(ctx, n.peers(), node, req)
}
