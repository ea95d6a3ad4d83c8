package replica

import (
	"fmt"
	"testing"

	"github.com/vtop-log/vtop"
)

// Each event finds the range at rest, and it must rest again.
func TestLagging_FollowsTheFollowers(t *testing.T) {
	c := newTable(t)
	for _, step := range []struct {
		name  string
		event func()
		want  string
	}{
		{"a write", func() { c.put("x=1") }, "[]"},
		{"a follower of an idle range stops", func() { c.kill("c") }, "[c]"},
		{"a new leader", func() { c.lead("b", c.id) }, "[c]"},
		{"the follower returns", func() { c.put("x=2"); c.start("c") }, "[]"},
		{"it restarts between two reports", func() { c.kill("c"); c.start("c") }, "[]"},
		{"the leader stops", func() { c.kill("b"); c.lead("a", c.id) }, "[b]"},
	} {
		step.event()
		c.rest(step.name, func() bool {
			var nodes []vtop.NodeName
			rg := c.rangeOf(c.id)
			for _, id := range rg.Lagging {
				rep, _ := rg.Replica(id)
				nodes = append(nodes, rep.Node)
			}
			return fmt.Sprint(nodes) == step.want
		})
	}
}
