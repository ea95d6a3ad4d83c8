package vtoptest_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/vtoptest"
)

func TestNode_RestartsWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{})
	c.CreateTopic(t, "orders", 1)
	w := startWriter(t, c, "orders", quick...)
	w.awaitMore(t)
	leader := c.Leader(t, "orders", 0)
	for _, n := range c.Nodes() {
		if n != leader {
			n.Kill()
		}
	}
	leader.Restart(t)
	c.Nodes()[(place(c, leader)+1)%3].Restart(t)
	w.awaitMore(t)
	w.check(t)
}

// The cluster takes paused nodes for alive at first, and would give them replicas.
func TestCluster_CreatesATopicWhileTwoOfFiveArePaused(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{Nodes: 5})
	c.Nodes()[3].Pause()
	c.Nodes()[4].Pause()
	c.CreateTopic(t, "orders", 5)
}

func TestCluster_NamesARangeWithoutAMajority(t *testing.T) {
	t.Parallel()
	c := vtoptest.Start(t, vtoptest.Config{Nodes: 5})
	c.CreateTopic(t, "orders", 1)
	c.Leader(t, "orders", 0).Kill()
	c.Leader(t, "orders", 0).Kill()
	got := fatalOf(t, func(t testing.TB) { c.Leader(t, "orders", 0) })
	if want := "most replicas of the range"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCluster_TakesConcurrentCalls(t *testing.T) {
	t.Parallel()
	three, one := vtoptest.Start(t, vtoptest.Config{}), vtoptest.Start(t, vtoptest.Config{Nodes: 1})
	three.CreateTopic(t, "orders", 1)
	one.CreateTopic(t, "orders", 1)
	move := func(t testing.TB) { three.MoveLease(t, "orders", 0) }
	var calls sync.WaitGroup
	for _, call := range []func(testing.TB){move, move, move, one.Nodes()[0].Restart,
		func(t testing.TB) { time.Sleep(20 * time.Millisecond); one.Leader(t, "orders", 0) }} {
		calls.Go(func() {
			for range 5 {
				if message := fatalOf(t, call); message != "" {
					t.Error(message)
				}
			}
		})
	}
	calls.Wait()
}
