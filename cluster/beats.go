package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func (c *Core) otherVoters() []transport.Target {
	var out []transport.Target
	for _, name := range c.env.Voters() {
		if addr, ok := c.env.Address(name); ok && name != c.cfg.Name {
			out = append(out, transport.Target{Name: name, Addr: addr})
		}
	}
	return out
}

// extend renews the deadline until which this process may lead. The new deadline is LeaseTime after sending the
// heartbeat that the verified Raft leader acknowledged (I7).
func (c *Core) extend(sent time.Duration) {
	if stalled, _ := c.env.Disk(); stalled > diskStallSuspect {
		return // see stopLeadingRanges
	}
	c.machine.Leases().SetDeadline(sent + c.cfg.LeaseTime)
}

// health returns the status that this node reports in its heartbeats.
func (c *Core) health() liveness.Health {
	stalled, failing := c.env.Disk()
	h := liveness.Health{
		Incarnation: c.env.Self().Incarnation,
		FreeBytes:   c.env.FreeBytes(),
		DiskStalled: stalled,
		DiskFailing: failing,
		NoSpace:     errors.Is(c.store.Admits(), vtop.ErrNoSpace),
		Leaving:     c.leaving.Load(),
		Applied:     c.machine.Applied(),
	}
	h.RoomBytes, h.SyncTime = c.roomBytes(), c.env.SyncTime()
	return h
}

// roomBytes returns the free space above the reserve, or 0 below the feature level that reports it.
func (c *Core) roomBytes() uint64 {
	if !feature.Enabled(feature.RoomInBeats, c.machine.State().Cluster().Level) {
		return 0
	}
	free, reserve := c.store.Space()
	return max(free, reserve+1) - reserve
}

// sharedSyncTime returns 0 below the feature level at which the nodes know each other's sync times. A node then
// judges only its own disk, for the status.
func (c *Core) sharedSyncTime(h liveness.Health) time.Duration {
	if !feature.Enabled(feature.SlowDisks, c.machine.State().Cluster().Level) {
		return 0
	}
	return h.SyncTime
}

func (c *Core) beat() *peerpb.Beat {
	h := c.health()
	return &peerpb.Beat{
		FreeBytes:     h.FreeBytes,
		RoomBytes:     h.RoomBytes,
		DiskOk:        !h.DiskFailing,
		DiskStalledMs: uint32(min(h.DiskStalled, time.Hour) / time.Millisecond),
		SyncUs:        uint64(c.sharedSyncTime(h).Microseconds()),
		NoSpace:       h.NoSpace,
		Draining:      h.Leaving,
		AppliedIndex:  h.Applied,
		Unreached:     c.cutOff.Unreached(),
	}
}

// Alive reports whether this node considers a node to be running: see liveness.Belief.
func (c *Core) Alive(name vtop.NodeName) bool { return c.belief.Alive(name) }

// doubtAfter is the silence from which a node may be about to lose its leases. A node that is cut off sends its clients
// away at most cutOffDelay after the others have given up on it.
const doubtAfter, cutOffDelay = 3 * beatInterval, 1500 * time.Millisecond

// FallingSilent reports whether a node has missed several heartbeats, but is not considered dead yet. Only Raft voters
// know that. While this node's own heartbeats begin to go unanswered, it doubts all nodes.
func (c *Core) FallingSilent(name vtop.NodeName) bool {
	sinceAck := c.cfg.LeaseTime - c.TimeLeft()
	if sinceAck > doubtAfter+beatInterval && sinceAck < min(c.cfg.NodeTimeout+cutOffDelay, c.cfg.LeaseTime) {
		return true
	}
	v := c.Verdict(name)
	return name != c.cfg.Name && v.Alive && v.Incarnation != 0 && v.SilentFor > doubtAfter
}

// DeclaredSilent reports whether a node is considered dead because it sends no heartbeats. Its clients may then still
// be waiting for it. Only Raft voters know that.
func (c *Core) DeclaredSilent(name vtop.NodeName) bool {
	return name != c.cfg.Name && c.Verdict(name).Silent && !c.Alive(name)
}

// Ping makes one empty call to a node, and returns nil if that node is serving.
func (c *Core) Ping(ctx context.Context, name vtop.NodeName) error {
	_, err := c.askLogEnds(ctx, name, &peerpb.LogEndsRequest{})
	return err
}

func (c *Core) logEnds(ctx context.Context, node vtop.NodeName, asks []controller.Ask) ([]controller.LogEnd, error) {
	req := &peerpb.LogEndsRequest{}
	for _, a := range asks {
		req.Items = append(req.Items, &peerpb.LogEndsItem{Range: transport.RangeTo(a.Range), ReplicaId: uint64(a.Replica)})
	}
	resp, err := c.askLogEnds(ctx, node, req)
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

func (c *Core) askLogEnds(ctx context.Context, node vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	if node == c.cfg.Name {
		return c.engine.LogEnds(ctx, transport.Caller{Self: c.env.Self()}, req)
	}
	return transport.LogEnds.Call(ctx, c.env.Network, node, req)
}

// Verdict returns this node's view of another node, based on the heartbeats that it receives as a Raft voter.
func (c *Core) Verdict(name vtop.NodeName) liveness.Verdict { return c.tracker.Verdict(name) }

// TimeLeft returns how much longer this process may lead without another response from the metadata quorum.
func (c *Core) TimeLeft() time.Duration { return c.machine.Leases().Deadline() - c.env.Clock() }
