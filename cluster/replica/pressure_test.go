package replica

import "testing"

// L3: a node reports pressure while it writes records as leader or follower, and none soon after the last write.
func TestPressure_FollowsClientActivity(t *testing.T) {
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
