package replica

import (
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
)

// L3: a node reports pressure while it writes records as leader or follower, and none soon after the last write.
func TestPressure_FollowsClientActivity(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a, b := c.nodes["a"], c.nodes["b"]
	for _, n := range []*node{a, b} {
		c.await("pressure while a client writes", func() bool {
			a.mustProduce(r, "x")
			return n.engine.Pressure.Level() >= pressureActive
		})
	}
	for _, n := range []*node{a, b} {
		c.await("no pressure without clients", func() bool { return n.engine.Pressure.Level() == 0 })
	}
}

// Backups and repairs yield to the pressure, and a write that waits for full followers may be waiting for them.
func TestPressure_IgnoresWritesThatWaitForSpace(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	c := newCluster(t, 3, 1, withCrashFS(), withConfig(func(_ vtop.NodeName, cfg *Config) {
		cfg.DiskFull = func(vtop.NodeName) bool { return full.Load() }
	}))
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	a.mustProduce(r, "x")
	c.awaitSame("a", r)
	resize := func(bytes int64) {
		for _, follower := range []vtop.NodeName{"b", "c"} {
			crashFS(c, follower).SetCapacity(bytes)
			_ = c.nodes[follower].store.Tick() // fails on a full disk
		}
	}
	resize(1)
	defer resize(1 << 40) // the leader stops only after the write has ended
	answer := a.send(r, -1, plain("y"))
	c.await("the write to wait", func() bool { return a.engine.Pressure.Level() == 100 })
	full.Store(true)
	c.await("no pressure", func() bool { return a.engine.Pressure.Level() == 0 })
	if len(answer) > 0 {
		t.Errorf("the pressure has fallen only because the write has ended: %+v", <-answer)
	}
}
