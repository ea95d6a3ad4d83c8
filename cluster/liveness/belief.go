package liveness

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// Belief is one node's answer to the question whether a node is alive. It is the verdict of that node's Tracker, unless
// missing heartbeats prove nothing there. All fields are required. It is safe for concurrent use.
type Belief struct {
	Self    vtop.NodeName
	Tracker *Tracker
	// Voters lists the Raft voters.
	Voters func() []vtop.NodeName
	// MayLead reports whether this node's own lease deadline is in the future.
	MayLead func() bool
}

// Alive reports whether this node considers a node to be running. A Raft voter decides from the heartbeats that it
// receives. A non-voter receives none and assumes that the others are alive.
//
// If this node's own lease deadline has passed, it is partitioned or has just started, so missing heartbeats prove
// nothing. It then reports every node but itself as alive: it leads nothing, and its clients must still be able to
// discover the others. For the same reason, a voter without heartbeats from a majority reports no other node as dead.
func (b *Belief) Alive(name vtop.NodeName) bool {
	if !b.MayLead() {
		return name != b.Self
	}
	return b.Tracker.Verdict(name).Alive || name != b.Self && !b.HasHeartbeatMajority()
}

// HasHeartbeatMajority reports whether this node is a Raft voter, and gets heartbeats from a majority, counting itself.
func (b *Belief) HasHeartbeatMajority() bool {
	voters, recent := b.Voters(), 0
	for _, name := range voters {
		if name == b.Self || b.Tracker.Verdict(name).SilentFor <= b.Tracker.limits.Silence {
			recent++
		}
	}
	return recent > len(voters)/2 && slices.Contains(voters, b.Self)
}
