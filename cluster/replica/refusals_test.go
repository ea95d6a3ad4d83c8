package replica

import (
	"errors"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
)

// E9: a follower with a full disk repeatedly accepts Follow and refuses the next batch. Each round counts as a refusal,
// so the leader backs off and logs only one line. Once the disk has space, the follower catches up and the count is
// reset.
func TestFaults_LeaderBacksOffFromAFollowerWithAFullDisk(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	a, b := c.nodes["a"], c.nodes["b"]
	a.mustProduce(r, "x")
	c.awaitSame("a", r)
	crashFS(c, "b").SetCapacity(1)
	if err := b.store.Tick(); err != nil && !errors.Is(err, vtop.ErrNoSpace) && !errors.Is(err, syscall.ENOSPC) {
		t.Logf("tick on a full disk: %v", err)
	}
	refusals := func() int { return refusalsOf(a, "b") }
	c.await("the fifth refusal in a row", func() bool {
		a.mustProduce(r, "y")
		return refusals() >= 5
	})
	crashFS(c, "b").SetCapacity(1 << 40)
	if err := b.store.Tick(); err != nil {
		t.Fatal(err)
	}
	a.mustProduce(r, "z")
	c.awaitSame("a", r)
	c.await("the count of refusals to be reset", func() bool { return refusals() == 0 })
}

// refusalsOf returns the consecutive refusals of a node for its only range. A new connection restarts the count.
func refusalsOf(from *node, to vtop.NodeName) (n int) {
	p := from.engine.sender.peerOf(to)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.flows {
		n = f.refusals
	}
	return n
}
