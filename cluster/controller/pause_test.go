package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/cluster/liveness"
)

// pause simulates that the process did not run for a while: when it continues, the clock has jumped. The
// goroutine that reads the beats of n3 runs first, then the one that places leases. The beats of other nodes are
// still in their sockets.
func (w *world) pause(d time.Duration) {
	w.jump.Add(int64(d))
	w.tracker.Beat("n3", 1, liveness.Health{Incarnation: 1})
	w.control.Wake()
	synctest.Wait()
}

// H4: a Raft leader that was paused, or whose machine was suspended, does not take leases away because of a
// silence or delay that it caused itself. After that it judges the nodes as before.
func TestController_OwnPauseMarksNoNodeDead(t *testing.T) {
	for _, silence := range []time.Duration{500 * time.Millisecond, 3 * time.Second} {
		for _, pause := range []time.Duration{silence + silence/4, time.Minute, 10 * time.Hour} {
			runJudging(t, silence, 0, func(w *world) {
				w.pass(2 * time.Second)
				w.started(0)
				before := w.rangeOf().Lease
				for range 3 {
					w.pause(pause)
					w.pass(time.Second)
				}
				if got := w.rangeOf().Lease; got != before {
					t.Errorf("silence limit %s, pause %s: the lease went from %+v to %+v", silence, pause, before, got)
				}
				w.set(func() { w.silent["n2"] = true })
				w.pass(2*silence + time.Second)
				if got := w.rangeOf().Lease; got.Holder == before.Holder {
					t.Errorf("silence limit %s, pause %s: a node that is silent since holds %+v", silence, pause, got)
				}
			})
		}
	}
}

// H4: a holder is not late with its promotion because the Raft leader, which it needs for the promotion, was
// paused.
func TestController_OwnPauseMakesNoPromotionLate(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		before := w.rangeOf().Lease // granted, not started
		for range 3 {
			w.pause(time.Minute)
			w.pass(500 * time.Millisecond)
		}
		if got := w.rangeOf().Lease; before.Holder == "" || got != before {
			t.Errorf("the lease went from %+v to %+v", before, got)
		}
	})
}

// A node that was cut off can win an election before the beats of the others arrive again.
func TestController_OwnCutMarksNoNodeDead(t *testing.T) {
	for _, cut := range []time.Duration{2800 * time.Millisecond, time.Minute} {
		run(t, func(w *world) {
			w.pass(2 * time.Second)
			w.started(0)
			before := w.rangeOf().Lease
			w.set(func() { w.deposed, w.silent["n2"], w.silent["n3"] = true, true, true })
			w.pass(cut)
			w.set(func() { w.deposed, w.silent["n3"] = false, false })
			w.pass(2 * time.Second)
			if got := w.rangeOf().Lease; got != before {
				t.Errorf("after a cut of %s, the lease went from %+v to %+v", cut, before, got)
			}
			w.pass(2 * time.Second)
			if got := w.rangeOf().Lease; got.Holder == before.Holder {
				t.Errorf("after a cut of %s, a node that stays silent holds %+v", cut, got)
			}
		})
	}
}

func TestController_OwnCutExcusesNoEarlierSilence(t *testing.T) {
	run(t, func(w *world) {
		w.set(func() { w.silent["n2"] = true })
		w.pass(time.Minute)
		w.set(func() { w.deposed, w.silent["n3"] = true, true })
		w.pass(2 * time.Second)
		w.set(func() { w.deposed = false })
		w.pass(2 * time.Second)
		if n2, n3 := w.tracker.Verdict("n2"), w.tracker.Verdict("n3"); n2.SilentFor < time.Minute || !n3.Alive {
			t.Errorf("got %+v for n2 and %+v for n3, want only n3 to be excused", n2, n3)
		}
	})
}

func TestController_NewLeaderKeepsItsVerdictOnOneSilentNode(t *testing.T) {
	run(t, func(w *world) {
		w.pass(2 * time.Second)
		w.started(0)
		w.set(func() { w.deposed, w.silent["n2"] = true, true })
		w.pass(2800 * time.Millisecond)
		w.set(func() { w.deposed = false })
		w.pass(time.Second)
		if got := w.rangeOf().Lease; got.Holder == "n2" {
			t.Errorf("a node that has been silent for 3.8 s holds %+v", got)
		}
	})
}
