package controller

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// A range with two replicas loses one. The survivor has every acknowledged record, so it continues alone until a
// second replica is rebuilt. It must not continue if it may lack a record.
func TestTargets_OneOfTwoReplicasIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		inject    func(w *world)
		end       vtop.Offset
		continues bool
	}{
		"its disk was emptied": {func(w *world) { w.lost("n3") }, 12, true},
		"its node is gone":     {func(w *world) { w.hush("n3") }, 12, true},
		"the other is behind":  {func(w *world) { w.lost("n3") }, 9, false},
	} {
		t.Run(name, func(t *testing.T) {
			runHealing(t, healAfter, func(w *world) {
				w.spare("n4")
				w.pass(time.Second)
				w.started(10)
				w.report(10)
				w.must(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{{Range: w.rangeOf().ID, Nodes: []vtop.NodeName{"n2", "n3"},
					Factor: 2, Transfer: fsm.Transfer{Origin: fsm.OriginOperator}}}})
				w.change(fsm.RemoveVoter, "", w.voter("n1"))
				w.set(func() { w.ends["n2"] = []LogEnd{{Range: w.rangeOf().ID, End: c.end, LastEpoch: 1}} })
				c.inject(w)
				w.pass(healAfter + 5*time.Second)
				r := w.rangeOf()
				if _, votes := r.VoterOn("n2"); !votes || (len(r.Voters()) == 1) != c.continues {
					t.Fatalf("voters %+v, healing %+v", r.Voters(), w.control.Healing())
				}
				if !c.continues {
					return
				}
				if r.Floor != 10 || len(r.Target) != 2 {
					t.Fatalf("floor %d, target %v", r.Floor, r.Target)
				}
				w.startAll()
				w.pass(againFirst)
				w.oneJob()
			})
		})
	}
}
