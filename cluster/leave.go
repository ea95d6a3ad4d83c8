package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// releaseTimeout limits a stopping node's final proposal, which cannot succeed without a metadata quorum.
const releaseTimeout = time.Second

// TransferAll announces in the heartbeats that the node is leaving, and waits until other nodes have taken its leases
// and coordinator slots. It waits at most four seconds or until ctx ends, and the node keeps serving meanwhile. If
// nothing is left to transfer, it returns immediately.
func (c *Core) TransferAll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	c.handover.BeforeLeaving(ctx, c.leasesToTransfer)
	c.leaving.Store(true)
	c.tracker.Beat(c.cfg.Name, 0, c.health()) // this node may be the Raft leader
	if s := c.sender.Load(); s != nil {
		s.Now()
	}
	c.control.Wake()
	for len(c.leasesToTransfer(1))+c.slotsToTransfer() > 0 {
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			c.log.Warn("stopping before all leases were transferred", "leases", len(c.leasesToTransfer(fsm.MaxRanges)),
				"coordinators", c.slotsToTransfer())
			return
		}
	}
}

// leasesToTransfer lists the leases of this process that another voter could take, up to limit.
func (c *Core) leasesToTransfer(limit int) (ranges []*fsm.Range) {
	self := c.env.Self()
	for r := range c.machine.State().LeasesOf(self.Name) {
		if len(ranges) == limit {
			break
		}
		if !r.Lease.HeldBy(self.Name, self.Incarnation) {
			continue
		}
		for _, rep := range r.Voters() {
			if rep.Node != self.Name && rep.CanVote() && c.Alive(rep.Node) {
				ranges = append(ranges, r)
				break
			}
		}
	}
	return ranges
}

// slotsHeld counts the coordinator slots of this process.
func (c *Core) slotsHeld() (held int) {
	self := c.env.Self()
	for lease := range c.machine.State().CoordinatorsOf(self.Name) {
		if lease.HeldBy(self.Name, self.Incarnation) {
			held++
		}
	}
	return held
}

// slotsToTransfer counts the coordinator slots of this process that another node could take.
func (c *Core) slotsToTransfer() int {
	held := c.slotsHeld()
	if held == 0 {
		return 0
	}
	for other := range c.machine.State().Nodes() {
		if other.Name != c.cfg.Name && other.State == fsm.NodeActive && c.Alive(other.Name) {
			return held
		}
	}
	return 0
}

// releaseSlots releases the coordinator slots that were not transferred, so that the next Raft leader can reassign
// them without waiting for this node to time out. A node can hold slots as soon as it is registered, before Join.
func (c *Core) releaseSlots(ctx context.Context) {
	if c.control == nil {
		return // the core never started
	}
	held := c.slotsHeld()
	if held == 0 {
		return
	}
	self := c.env.Self()
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	out, err := c.env.Quorum.Propose(ctx, &fsm.ReleaseCoordinators{Node: self.Name, Incarnation: self.Incarnation})
	if err = cmp.Or(err, out.Err()); err != nil {
		c.log.Warn("failed to release coordinator slots; they will move when this node times out", "slots", held, "error",
			err)
	}
}

// Stopping reports whether a node has announced its stop, and still runs. Only Raft voters know that.
func (c *Core) Stopping(name vtop.NodeName) bool {
	return c.Verdict(name).Stopping()
}

// LeaseElsewhere lets a node with a slow disk send clients to another node without catching up first. It returns a
// lease that was announced but is not in the state yet or, while this node is demoted, that of a live holder.
func (c *Core) LeaseElsewhere(st *fsm.State, r vtop.Range) (vtop.Lease, bool) {
	if lease, announced := c.handover.Announced.Range(st, r); announced {
		return lease, true
	}
	rg, ok := st.Range(r)
	if !ok || rg.Lease.Holder == "" || rg.Lease.Holder == c.cfg.Name || !c.DiskVerdict(c.cfg.Name).Demoted {
		return vtop.Lease{}, false
	}
	return rg.Lease, c.Alive(rg.Lease.Holder)
}

// LeaseArrived reports whether this node has just taken over a lease. Otherwise next is closed when it does.
func (c *Core) LeaseArrived() (recently bool, next <-chan struct{}) {
	return c.handover.Arrivals.Recent()
}
