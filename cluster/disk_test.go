package cluster

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// A node with a hung disk stops leading immediately, regardless of its deadline (I7). A late response from the
// metadata quorum can renew the lease only until the next disk check.
func TestNode_HungDiskEndsTheDeadline(t *testing.T) {
	now := time.Duration(time.Hour)
	n := &Node{Core: Core{engine: startNodes(t, 1)[0].engine,
		machine: fsm.New(fsm.Options{Clock: func() time.Duration { return now }})}}
	n.machine.Leases().SetIdentity("a", 1)
	n.machine.Leases().SetDeadline(now + time.Minute)
	n.stopLeadingRanges()
	if left := n.machine.Leases().Deadline(); left >= now {
		t.Fatalf("the deadline is %s, want it to be before %s", left, now)
	}
}
