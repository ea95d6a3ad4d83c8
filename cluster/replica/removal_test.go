package replica

import (
	"context"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// I15: the only voter of the new target has a flipped bit that nobody has noticed. The others stay until its repair.
func TestRemoval_WaitsForTheRepairOfAVoterThatStays(t *testing.T) {
	for _, leader := range []vtop.NodeName{"a", "b"} {
		t.Run("led by "+string(leader), func(t *testing.T) {
			c := newCluster(t, 3, 1, withRepairs(), withCrashFS())
			r := c.written(leader, "a", "b", "c")
			want := len(c.awaitSame(leader, r))
			log := c.nodes["a"].store.Get(r)
			c.await("a to have sealed", func() bool {
				_ = c.nodes["a"].engine.Duties(context.Background())
				return sealedBelow(log, 6)
			})
			c.mustPropose(&fsm.SetHeal{Paused: true, Why: "test"})
			c.flip("a", r, 3)
			c.setTarget(r, "a")
			c.await("the damage to be found", func() bool { c.nudge(); return len(log.Holes()) > 0 })
			for range 3 {
				c.nudge()
			}
			if voters := c.rangeOf(r).Voters(); len(voters) != 3 {
				t.Fatalf("the voters are %v, although a is damaged", voters)
			}
			c.mustPropose(&fsm.FillHoles{Items: []fsm.NodeRange{{Range: r, Node: "a"}},
				Transfer: fsm.Transfer{Origin: fsm.OriginOperator}})
			c.await("the hole to be filled", func() bool { return len(log.Holes()) == 0 })
			c.lead("a", r)
			c.awaitTarget(r)
			if got := c.nodes["a"].readLog(r); len(got) != want {
				t.Errorf("a has %d records, want %d", len(got), want)
			}
		})
	}
}
