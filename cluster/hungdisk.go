package cluster

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

// raftStall is how long the disk may hang before this node disconnects from Raft. Raft heartbeats don't touch the
// disk, so a leader with a hung disk would keep its role indefinitely without committing anything. Once its
// heartbeats stop, the followers elect another leader.
const raftStall = 3 * time.Second

var errDiskHung = fmt.Errorf("%w: this node is disconnected from Raft because its disk is hung", vtop.ErrNotReady)

// stepAside stops leading while the disk is hung, without waiting for the leases to move. This node cannot
// acknowledge anything, so clients should start looking for the next leader.
func (n *Node) stepAside() {
	n.machine.Leases().Expire()
	n.engine.RefuseWaiting("the leader's disk is hung")
}

// watchDisk steps aside and disconnects from Raft while the disk hangs.
func (n *Node) watchDisk() {
	for wait.Sleep(n.ctx, wait.UntilTick(beatInterval)) == nil {
		stalled := n.disk.Stalled()
		if stalled > diskStallSuspect {
			n.stepAside()
		}
		if stalled > raftStall {
			if n.mux.Raft().Suspend(errDiskHung) {
				n.log.Warn("disk is hung: disconnecting from Raft so that another node can lead", "stalled", stalled)
			}
		} else if n.mux.Raft().Resume() {
			n.log.Info("disk is responding again: reconnecting to Raft")
		}
	}
}
