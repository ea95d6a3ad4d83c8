package controller

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
)

// notePause records who holds the lease at that moment.
func (w *world) notePause(context.Context, []*fsm.Range) {
	holder := w.rangeOf().Lease.Holder
	w.set(func() { w.paused = append(w.paused, holder) })
}

func TestController_PausesOnlyARunningHolder(t *testing.T) {
	silence := func(w *world) { w.set(func() { w.silent["n2"] = true }) }
	for _, tc := range []struct {
		name  string
		cause func(*world)
		want  []vtop.NodeName
	}{
		{"it stops", func(w *world) {
			silence(w)
			w.tracker.Beat("n2", 1, liveness.Health{Incarnation: 1, Leaving: true})
		}, []vtop.NodeName{"n2"}},
		{"it drains", func(w *world) { w.must(&fsm.UpdateNode{Name: "n2", State: fsm.NodeDraining}) }, []vtop.NodeName{"n2"}},
		{"it is silent", silence, nil},
		{"it has restarted", func(w *world) { w.register("n2", 2) }, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			run(t, func(w *world) {
				w.pass(time.Second)
				w.started(0)
				tc.cause(w)
				w.pass(4 * time.Second)
				if epoch := w.rangeOf().Lease.Epoch; epoch != 2 || !slices.Equal(w.paused, tc.want) {
					w.t.Errorf("epoch %d after pauses on %v, want 2 after %v", epoch, w.paused, tc.want)
				}
			})
		})
	}
}

// The times are virtual.
func TestController_TransferWaitsForALaggingSuccessor(t *testing.T) {
	for caughtUpAfter, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: catchUpLimit} {
		runJudging(t, time.Minute, 0, func(w *world) {
			w.pass(time.Second)
			r := w.started(0)
			w.must(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r.ID, Epoch: r.Lease.Epoch,
				Config: r.ConfigVersion, Floor: 100, LogEnd: 100}}})
			reach := func(end vtop.Offset) { w.set(func() { w.ends["n3"] = []LogEnd{{Range: r.ID, End: end}} }) }
			reach(10)
			defer time.AfterFunc(caughtUpAfter, func() { reach(100) }).Stop()
			began := time.Now()
			_, err := w.control.Transfer(context.Background(), r.ID, "n3", 0)
			if took := time.Since(began).Round(time.Second); err != nil || took != want {
				w.t.Errorf("the transfer ended after %s with %v, want %s and no error", took, err, want)
			}
			w.wantHolder("n3", 2)
		})
	}
}
