package controller

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
)

// restartEvery20s replaces the controller and its tracker n times, and lets each run for 20 seconds.
func (w *world) restartEvery20s(n int) {
	for range n {
		cfg := w.control.cfg
		w.control.Close()
		w.tracker = liveness.NewTracker(liveness.Limits{Silence: 3 * time.Second, DiskStall: 2 * time.Second}, w.clock)
		cfg.Tracker = w.tracker
		w.control = Start(cfg)
		w.pass(20 * time.Second)
	}
}

// silenceN3 starts the range, adds a spare node, and stops the beats of a follower.
func (w *world) silenceN3() {
	w.register("n4", 1)
	w.pass(time.Second)
	w.started(0)
	w.report(0)
	w.set(func() { w.silent["n3"] = true })
}

func TestSilence_HealingIsOnTimeAcrossRestarts(t *testing.T) {
	runHealing(t, 70*time.Second, func(w *world) {
		w.silenceN3()
		w.restartEvery20s(3)
		w.noJob("after 60 seconds")
		w.doubt.Store(true)
		w.restartEvery20s(1)
		w.noJob("while the clock is in doubt")
		w.doubt.Store(false)
		w.restartEvery20s(1)
		if job := w.oneJob(); job.Replace != "n3" {
			t.Errorf("the job replaces %q", job.Replace)
		}
	})
}

func TestSilence_EndsWhenTheNodeReturns(t *testing.T) {
	for name, returns := range map[string]func(*world){
		"it sends beats": func(w *world) {
			w.set(func() { w.silent["n3"] = false })
			w.pass(2 * time.Second)
			w.set(func() { w.silent["n3"] = true })
		},
		"it registers": func(w *world) { w.register("n3", 2) },
	} {
		runHealing(t, 70*time.Second, func(w *world) {
			w.silenceN3()
			w.restartEvery20s(3)
			returns(w)
			w.restartEvery20s(3)
			w.noJob(name)
			w.restartEvery20s(1)
			w.oneJob()
		})
	}
}

// Release 0.2 stops at a command with a field that it does not know. Even a refused one would take a Raft index.
func TestSilence_IsNotRecordedAtTheFirstLevel(t *testing.T) {
	runAtLevel(t, fsm.LevelFirst, 3*time.Second, time.Hour, func(w *world) {
		w.silenceN3()
		w.pass(5 * time.Second)
		before := w.machine.Applied()
		if w.pass(15 * time.Second); w.machine.Applied() != before {
			t.Errorf("%d commands were proposed", w.machine.Applied()-before)
		}
	})
}
