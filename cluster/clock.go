package cluster

import (
	"errors"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/wait"
)

// clockInterval is how often the wall clock is checked, even if nothing is about to expire.
const clockInterval = 5 * time.Second

func (n *Node) voterNames() []vtop.NodeName {
	var out []vtop.NodeName
	for _, s := range n.meta.RaftServers() {
		if s.Voter {
			out = append(out, s.Name)
		}
	}
	return out
}

// Now returns the time according to a majority of the Raft voters. Topics with message.timestamp.type=LogAppendTime
// use it for their records.
func (n *Node) Now() time.Time { return n.clock.Now() }

// ClockDoubt returns the reason why time-based expiry is suspended on this node. It returns nil if the Raft voters
// agree with this node's wall clock or have not responded yet.
func (n *Node) ClockDoubt() *wallclock.DiffersError {
	var differs *wallclock.DiffersError
	_, err := n.clock.Expiry()
	errors.As(err, &differs)
	return differs
}

// watchClock logs when the wall clock starts to differ from the Raft voters' clocks, and when it agrees again.
func (n *Node) watchClock() {
	doubted := false
	for range wait.Ticks(n.ctx, clockInterval) {
		_, err := n.clock.Expiry()
		switch doubt := n.ClockDoubt(); {
		case doubt != nil && !doubted:
			doubted = true
			n.log.Warn("wall clock differs: records and committed offsets do not expire by time on this node", "reason", doubt)
		case err == nil && doubted:
			doubted = false
			n.log.Info("wall clock is confirmed by the Raft voters: records and committed offsets expire by time again")
		}
	}
}
