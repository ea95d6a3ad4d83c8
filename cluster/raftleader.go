package cluster

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

// Two corrections of hashicorp/raft, which keeps a leader that can't do its work. They are here because they need the
// disk watchdog and the heartbeats. The package comment of cluster/meta/internal/raftnode lists all corrections.

// raftStall is how long the disk may hang before this node disconnects from Raft. Raft heartbeats don't touch the
// disk, so a leader with a hung disk would keep its role indefinitely without committing anything. Once its
// heartbeats stop, the followers elect another leader.
const raftStall = 3 * time.Second

var errDiskHung = fmt.Errorf("%w: this node is disconnected from Raft because its disk is hung", vtop.ErrNotReady)

// stopLeadingRanges is for a hung disk, and does not wait for the leases to move. This node cannot
// acknowledge anything, so clients should start looking for the next leader.
func (n *Node) stopLeadingRanges() {
	n.machine.Leases().Expire()
	n.engine.RefuseWaiting("the leader's disk is hung")
}

// watchDisk stops leading ranges and disconnects from Raft while the disk hangs.
func (n *Node) watchDisk() {
	for wait.Sleep(n.ctx, wait.UntilTick(beatInterval)) == nil {
		stalled := n.disk.Stalled()
		if stalled > diskStallSuspect {
			n.stopLeadingRanges()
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
