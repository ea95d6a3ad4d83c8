package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/fsm"
)

// What the controller does about a slow disk. Package slowdisk has the verdicts.

// recentSync is the age up to which a heartbeat shows the speed of a disk.
const recentSync = time.Second

// DiskVerdict returns what this node concludes from the sync times in the heartbeats that it gets.
func (c *Controller) DiskVerdict(name vtop.NodeName) slowdisk.Verdict {
	return c.disks.Verdict(name)
}

// judgeDisks passes the sync times of all nodes to the judge. The Raft leader logs a change of the demoted node.
func (c *Controller) judgeDisks() {
	syncs := map[vtop.NodeName]time.Duration{}
	for n := range c.cfg.Machine.State().Nodes() {
		if n.State == fsm.NodeGone {
			continue
		}
		syncs[n.Name] = 0
		if v := c.cfg.Tracker.Verdict(n.Name); v.SilentFor < recentSync {
			syncs[n.Name] = v.Health.SyncTime
		}
	}
	before := c.disks.Demoted()
	c.disks.Observe(c.now(), syncs)
	now := c.disks.Demoted()
	if now == before || !c.cfg.Quorum.IsLeader() {
		return
	}
	if before != "" {
		c.cfg.Log.Info("disk is no longer slow: the node may lead again", "node", before)
	}
	if v := c.disks.Verdict(now); now != "" {
		c.cfg.Log.Warn("disk is slow: moving leases and groups to other nodes", "node", now,
			"sync", v.Sync.Round(time.Millisecond), "other_nodes", v.Others.Round(100*time.Microsecond))
	}
	c.Wake()
}

// announce reports committed grants to the nodes whose disks are slow, without waiting for them. Verdicts exist only at
// the feature level that has the call.
func (c *Controller) announce(ctx context.Context, grants handover.Grants) {
	for n := range c.cfg.Machine.State().Nodes() {
		if c.cfg.Announce != nil && n.Name != c.cfg.Self && c.disks.Verdict(n.Name).Slow {
			c.wg.Go(func() { c.cfg.Announce(ctx, n.Name, grants) })
		}
	}
}

// givesUp reports whether a node's work must move. The Raft leader leaves its own to its successor: it resigns if it
// can, and each of its grants would keep the paused ranges waiting for its disk.
func (v view) givesUp(name vtop.NodeName) bool { return v.disks[name].Demoted && name != v.self }

// relieves reports whether a node can take work from a slow one.
func (v view) relieves(name vtop.NodeName) bool { return v.hasRoom(name) && !v.disks[name].Avoided() }

// holderSlow returns a reason if the holder is demoted, and the other voters are a majority that needs no slow disk.
// Otherwise a move would gain nothing, and its promotion would wait for that disk. An operator may return a lease
// to a node as soon as its disk has recovered.
func (v view) holderSlow(r *fsm.Range) string {
	holder := r.Lease.Holder
	if !r.Started || !v.givesUp(holder) || !v.disks[holder].Slow && r.GrantReason == transferReason {
		return ""
	}
	voters, others := r.Voters(), 0
	for _, rep := range voters {
		if rep.CanVote() && v.relieves(rep.Node) {
			others++
		}
	}
	if others <= len(voters)/2 {
		return ""
	}
	return slowReason(holder)
}

// syncsPerPromotion is the number of syncs that a promotion may wait for on one node: the node stores the grant, its
// promise and the start of the epoch, each behind other writes.
const syncsPerPromotion = 16

// slowPromotion returns the additional time for a promotion whose majority needs a slow disk, and the node of that
// disk. Another holder would wait for it too.
func (v view) slowPromotion(r *fsm.Range) (extra time.Duration, slow vtop.NodeName) {
	voters, quick, slowest := r.Voters(), 0, time.Duration(0)
	for _, rep := range voters {
		node := v.verdicts[rep.Node]
		switch syncTime := node.Health.SyncTime; {
		case !rep.CanVote():
		case syncTime > slowdisk.Long && node.SilentFor < recentSync:
			if syncTime > slowest {
				slowest, slow = syncTime, rep.Node
			}
		case node.Alive:
			quick++
		}
	}
	if quick > len(voters)/2 {
		return 0, ""
	}
	return syncsPerPromotion * slowest, slow
}

// awaitsSlowVoter reports whether the slow voter that an attempt needs is still catching up with its grant. It cannot
// promise before that, and would have to catch up with a further grant too.
func (c *Controller) awaitsSlowVoter(a attempt) bool {
	if a.slow == "" {
		return false
	}
	v := c.cfg.Tracker.Verdict(a.slow)
	return v.SilentFor < recentSync && v.Health.Applied > 0 && v.Health.Applied < a.granted
}

func slowReason(node vtop.NodeName) string { return fmt.Sprintf("%s: its disk is slow", node) }
