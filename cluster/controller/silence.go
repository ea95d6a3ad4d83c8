package controller

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// A process knows how long a node has been silent only since its own start. So the Raft leader records long silences
// in the metadata. Otherwise each restart of the remaining nodes would delay healing by up to HealAfter.

// longSilence is how long this process must itself have had no beat before it records a silence, or believes a recorded
// one. A running node sends its first beat to a restarted voter well within this time.
const longSilence = 10 * time.Second

// silenceOf returns how long a node has been silent. The recorded time counts only if this process has never had a beat
// from the node. It does not count while the node's name is claimed: the claim is judged without it, and must win.
func (c *Controller) silenceOf(n *fsm.Node, v liveness.Verdict) time.Duration {
	if n.SilentSince == 0 || n.Pending != nil || v.Incarnation != 0 || v.SilentFor < longSilence {
		return v.SilentFor
	}
	if now, trusted := c.wallTime(); trusted {
		return max(v.SilentFor, now.Sub(time.UnixMilli(n.SilentSince)))
	}
	return v.SilentFor
}

func (c *Controller) wallTime() (now time.Time, trusted bool) {
	if c.cfg.Expiry == nil {
		return now, false
	}
	clock, doubt := c.cfg.Expiry()
	return clock.Now, doubt == nil
}

// recordSilences stores the start of each long silence, and removes it when the node sends beats again.
func (c *Controller) recordSilences(ctx context.Context) {
	state := c.cfg.Machine.State()
	if !feature.Enabled(feature.SilentSince, state.Cluster().Level) {
		return
	}
	for n := range state.Nodes() {
		since := c.silentSince(n)
		if since == n.SilentSince || n.State == fsm.NodeGone {
			continue
		}
		proposal, cancel := context.WithTimeout(ctx, time.Second)
		_, err := c.cfg.Quorum.Propose(proposal,
			&fsm.UpdateNode{Name: n.Name, Incarnation: n.Incarnation, SilentSince: &since})
		cancel()
		if err != nil {
			c.cfg.Log.Debug("failed to record the silence of a node", "node", n.Name, "error", err)
			return // the next round tries again
		}
	}
}

// silentSince returns the value that Node.SilentSince should have.
func (c *Controller) silentSince(n *fsm.Node) int64 {
	v := c.cfg.Tracker.Verdict(n.Name)
	if v.SilentFor < longSilence && v.Incarnation != 0 {
		return 0
	}
	if v.SilentFor < longSilence || n.SilentSince != 0 {
		return n.SilentSince
	}
	if now, trusted := c.wallTime(); trusted {
		return now.Add(-v.SilentFor).UnixMilli()
	}
	return 0
}
