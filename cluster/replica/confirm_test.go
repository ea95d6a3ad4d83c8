package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
)

// A holder is cut off from the other nodes, but not from its clients, and has not learned that its lease is over (I7).
func TestConfirm_HolderThatWasReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a, b := c.nodes["a"], c.nodes["b"]
	a.mustProduce(r, "one")
	c.awaitSame("a", r)
	confirm := func(n *node) error { return n.engine.Confirm(context.Background(), []vtop.Range{r})[0] }
	if err := confirm(a); err != nil {
		t.Fatalf("with the leader and all voters up: %v", err)
	}
	defer a.lag()()
	a.isolate()
	c.lead("b", r)
	b.mustProduce(r, "two")
	if end, err := a.engine.EndOffset(r, vtop.AnyEpoch); err != nil || end.Offset != 1 {
		t.Fatalf("setup failed: the replaced leader returned %+v %v", end, err)
	}
	if err := confirm(a); !errors.Is(err, vtop.ErrNotLeader) {
		t.Fatalf("a leader that was replaced and is cut off confirms its lease: %v", err)
	}
	// It can reach its peers again, but its metadata is still stale. The peers know the later epoch.
	a.rejoin()
	if err := confirm(a); !errors.Is(err, vtop.ErrNotLeader) {
		t.Fatalf("a leader that was replaced confirms its lease: %v", err)
	}
	if err := confirm(b); err != nil {
		t.Fatalf("the current leader: %v", err)
	}
}

// Most voters are down. The metadata confirms the lease in their place.
func TestConfirm_ByTheMetadata(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	a.mustProduce(r, "one")
	c.kill("b")
	c.kill("c")
	if err := a.engine.Confirm(context.Background(), []vtop.Range{r})[0]; err != nil {
		t.Fatal(err)
	}
}

// A leader's metadata is stale because it cannot write its Raft log. It learns from its followers that the lease has
// moved.
func TestDeposed_ByItsFollowers(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	a.mustProduce(r, "one")
	c.awaitSame("a", r)
	ld := a.engine.slots.get(r, false).leading.Load()
	resume := a.lag()
	defer resume()
	c.lead("b", r)
	c.await("a to learn that it no longer leads", func() bool { return a.engine.Metrics().Leading == 0 })
	<-ld.ctx.Done()
	if err := context.Cause(ld.ctx); !errors.Is(err, vtop.ErrFenced) {
		t.Fatalf("the waiting seal returned %v, want a fenced error", err)
	}
	if _, err := a.engine.EndOffset(r, vtop.AnyEpoch); !errors.Is(err, vtop.ErrNotLeader) {
		t.Fatalf("a still returns an end offset: %v", err)
	}
	c.nodes["b"].mustProduce(r, "two")
	resume()
	c.awaitSame("b", r)
}
