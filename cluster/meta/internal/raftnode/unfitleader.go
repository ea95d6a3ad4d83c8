package raftnode

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// Raft keeps a leader that can't do its work, as long as the followers answer its heartbeats. The two corrections in
// this file get their evidence from the node: from its disk watchdog, and from the heartbeats of package liveness.

// stallLimit is how long the disk may hang before this node disconnects from Raft.
const stallLimit = 3 * time.Second

// ErrDiskHung is the error of Raft's connections while the disk hangs.
var ErrDiskHung = fmt.Errorf("%w: this node is disconnected from Raft because its disk is hung", vtop.ErrNotReady)

// DisconnectIfHung suspends Raft's connections if the disk has stalled for too long, and otherwise resumes them. Raft's
// heartbeats don't touch the disk, so a leader with a hung disk would keep its role indefinitely without committing
// anything. Once its heartbeats stop, the followers elect another leader.
func DisconnectIfHung(network *transport.RaftLayer, stalled time.Duration, log hclog.Logger) {
	if stalled > stallLimit {
		if network.Suspend(ErrDiskHung) {
			log.Warn("disk is hung: disconnecting from Raft so that another node can lead", "stalled", stalled)
		}
	} else if network.Resume() {
		log.Info("disk is responding again: reconnecting to Raft")
	}
}

// unreachableLimit is how long a Raft leader waits for heartbeats from a majority before it transfers the leadership.
// A restarted voter sends its first heartbeat well within this time.
const unreachableLimit = 10 * time.Second

// Leader is a server that may lead. IsLeader is false until it has applied the entries of earlier terms.
type Leader interface {
	IsLeader() bool
	OthersFormMajority() bool
	TransferLeadership(context.Context) error
}

// ResignIfUnreachable gives up the Raft leadership whenever other nodes can't connect to this one, until ctx ends. Raft
// does not detect that, because its leader opens all connections. But this node would get no heartbeats, and consider
// all other nodes dead. It stays the leader if the others would need its vote, because they can't ask for it.
func ResignIfUnreachable(ctx context.Context, l Leader, hasHeartbeatMajority func() bool, clock func() time.Duration,
	log hclog.Logger) {
	lastMajority := clock()
	for wait.Sleep(ctx, wait.UntilTick(time.Second)) == nil {
		if !l.IsLeader() || hasHeartbeatMajority() {
			lastMajority = clock()
		}
		if clock()-lastMajority < unreachableLimit {
			continue
		}
		log.Warn("most Raft voters send no heartbeats to this leader: check that they can connect to its peer port")
		if l.OthersFormMajority() {
			if err := l.TransferLeadership(ctx); err != nil {
				log.Warn("failed to transfer the Raft leadership", "error", err)
			}
		}
		lastMajority = clock()
	}
}
