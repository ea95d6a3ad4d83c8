package coord

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// Commands commit immediately, and this node applies none of them until the test says so.
func TestProposer_AnswersBeforeALateDisk(t *testing.T) {
	for _, late := range []bool{true, false} {
		inWorld(t, func(w *world) {
			p, machine := w.slots.Proposer, w.slots.cfg.Machine
			index := machine.Applied()
			p.cfg.DiskLate = func() bool { return late }
			p.cfg.Commit = func(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
				return fsm.Outcome{Index: index + 1, Items: make([]fsm.Item, len(cmd.(*fsm.UpdateGroups).Items))}, nil
			}
			early, done := make(chan error, 3), make(chan error, 3)
			var order []int
			for i, ordered := range []bool{false, true, false} {
				ch := &Change{Owner: owner("g"), Item: fsm.GroupItem{Group: "g", Epoch: 1}, Ordered: ordered,
					Done: func(err error) { order = append(order, i); done <- err }}
				if !ordered {
					ch.Committed = func(err error) { early <- err }
				}
				if err := p.Add(ch); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			if want := map[bool]int{true: 2}[late]; len(early) != want || len(done) != 0 {
				t.Errorf("late disk %v: %d early answers and %d final ones, want %d and 0", late, len(early), len(done), want)
			}
			machine.ApplyCommands(index+1, &fsm.GrantCoordinators{})
			if synctest.Wait(); len(done) != 3 || !slices.IsSorted(order) {
				t.Errorf("late disk %v: the changes %v are done, want all three in order", late, order)
			}
		})
	}
}
