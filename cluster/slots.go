package cluster

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// releaseTimeout limits a stopping node's final proposal, which cannot succeed without a metadata quorum.
const releaseTimeout = time.Second

// slotsHeld counts the coordinator slots of this process.
func (n *Node) slotsHeld() (held int) {
	self := n.who.Self()
	for c := range n.State().CoordinatorsOf(self.Name) {
		if c.HeldBy(self.Name, self.Incarnation) {
			held++
		}
	}
	return held
}

// slotsToTransfer counts the coordinator slots of this process that another node could take.
func (n *Node) slotsToTransfer() int {
	held := n.slotsHeld()
	if held == 0 {
		return 0
	}
	for other := range n.State().Nodes() {
		if other.Name != n.cfg.Name && other.State == fsm.NodeActive && n.Alive(other.Name) {
			return held
		}
	}
	return 0
}

// releaseSlots releases the coordinator slots that were not transferred, so that the next Raft leader can reassign
// them without waiting for this node to time out.
func (n *Node) releaseSlots(ctx context.Context) {
	if !n.joined.Load() {
		return // never joined
	}
	held := n.slotsHeld()
	if held == 0 {
		return
	}
	self := n.who.Self()
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if err := n.propose(ctx, &fsm.ReleaseCoordinators{Node: self.Name, Incarnation: self.Incarnation}); err != nil {
		n.log.Warn("failed to release coordinator slots; they will move when this node times out", "slots", held, "error",
			err)
	}
}
