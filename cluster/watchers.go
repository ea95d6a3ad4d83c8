package cluster

import (
	"cmp"
	"context"
	"net"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/catchup"
	"github.com/vtop-log/vtop/cluster/internal/cutoff"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// watchCatchUp follows this start of the node until it counts for all its majorities.
func (n *Node) watchCatchUp() {
	for n.Ready() != nil || n.TimeLeft() <= 0 {
		if wait.Sleep(n.ctx, 20*time.Millisecond) != nil {
			return
		}
	}
	n.catchUp.Run(n.ctx, catchup.Node{
		Name: n.cfg.Name, State: n.State, Describe: n.engine.Describe, Alive: n.Alive,
		Runs: func(r vtop.Range) []vtop.EpochRun {
			if log := n.store.Get(r); log != nil {
				return log.Runs()
			}
			return nil
		},
		HasRaftRole: func(ctx context.Context) bool { return n.meta.HasRaftRole(ctx) },
	})
	if n.catchUp.Err() == nil {
		n.log.Info("caught up: this node has its Raft role, and all its replicas vote")
	}
}

// WhyBehind returns nil once this start of the node has caught up, and until then what it waits for.
func (n *Node) WhyBehind() error { return n.catchUp.Err() }

// WhyCutOff says why clients should use other nodes: see package cutoff. It is empty while they may use this one.
func (n *Node) WhyCutOff() string { return n.cutOff.Reason() }

// CutOffChanged receives a value after WhyCutOff has changed. It is for one receiver.
func (n *Node) CutOffChanged() <-chan struct{} { return n.cutOffChanged }

// watchCutOff begins when the node has caught up. Before that, it leads nothing that a client could wait for.
func (n *Node) watchCutOff() {
	if n.meta.WaitCaughtUp(n.ctx) != nil {
		return
	}
	n.cutOff.Run(n.ctx, cutoff.Config{
		Limit: max(n.cfg.NodeTimeout, n.cfg.RaftHeartbeat, cutoff.MinLimit), LeaseTime: n.cfg.LeaseTime,
		Clock:    n.tracker.Now,
		SinceAck: func() time.Duration { return n.cfg.LeaseTime - n.TimeLeft() }, SinceRaft: n.sinceRaftMessage,
		MayReport: func() bool { return feature.Enabled(feature.UnreachedInBeats, n.State().Cluster().Level) },
		Voters:    func() ([]transport.Target, int) { return n.otherVoters(), len(n.voterNames()) },
		Dialer:    cmp.Or[transport.NetDialer](n.env.Dialer, &net.Dialer{}), HasLeader: n.port.hasRaftLeader,
		Log: n.log.Named("liveness"),
	}, n.cutOffChanged.Send)
}

// sinceRaftMessage returns 0 if the network is not the reason for missing messages: Raft takes none while it waits to
// store a term, and a removed node gets none.
func (n *Node) sinceRaftMessage() time.Duration {
	if _, full := n.meta.LogReserve(); full || n.diskLate() || n.port.removal.Load() != nil {
		return 0
	}
	return n.meta.SinceLeaderContact()
}
