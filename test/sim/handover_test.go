package sim

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

// levelOf04 is the feature level of release 0.4, whose nodes don't know the call PauseWrites.
const levelOf04 = 9

// plannedMove takes the lease from h0, which leads the only range.
type plannedMove struct {
	name  string
	level fsm.Level
	start func(context.Context, *world)
}

func stopHolder(ctx context.Context, w *world) {
	w.inject(ctx, event{kind: stopHost, dur: time.Second})
}

var plannedMoves = []plannedMove{
	{"stop", fsm.LevelMax, stopHolder},
	{"stop-at-the-level-of-0.4", levelOf04, stopHolder},
	{"transfer", fsm.LevelMax, func(ctx context.Context, w *world) { w.inject(ctx, event{kind: moveLease, host: 1}) }},
	{"preferred-leader", fsm.LevelMax, func(ctx context.Context, w *world) {
		w.target(ctx, []vtop.NodeName{"h1", "h2", "h0"})
	}},
}

// The holder always has batches in flight, and yet each of them has a certain outcome. The simulated network loses
// some calls, so one run of several must show that.
func TestPlannedMove_LeavesNoBatchInDoubt(t *testing.T) {
	for _, move := range plannedMoves {
		t.Run(move.name, func(t *testing.T) {
			for seed := range uint64(12) {
				paused, inDoubt := move.run(t, seed, nil)
				if t.Logf("seed %d: paused %t, %d batches in doubt", seed, paused, inDoubt); paused && inDoubt == 0 {
					return
				}
			}
			t.Error("every run has moved the lease without a pause, or with batches in flight")
		})
	}
}

// Each host fails during the pause or shortly after it. They include the holder, its successor and the Raft leader.
func TestPlannedMove_SurvivesAFaultInItsMiddle(t *testing.T) {
	seed := uint64(0)
	for _, move := range plannedMoves {
		injected := 0
		for _, fault := range []kind{killNow, powerNow, isolate} {
			for host := range 3 {
				seed++
				e := event{kind: fault, host: host, after: time.Duration(seed%4) * 8 * time.Millisecond, dur: 3 * time.Second}
				t.Run(fmt.Sprint(move.name, "/", fault, "/h", host), func(t *testing.T) {
					if paused, _ := move.run(t, seed, &e); paused {
						injected++
					}
				})
			}
		}
		if injected == 0 {
			t.Errorf("%s: no run had a pause in which to inject its fault", move.name)
		}
	}
}

// run moves the lease under writes, and then runs the standard scenario with its checks. fault.after counts from the
// start of the pause.
func (m plannedMove) run(t *testing.T, seed uint64, fault *event) (paused bool, inDoubt int32) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cryptotest.SetGlobalRandom(t, seed)
	var res Result
	var failed atomic.Int32
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, &plan{hosts: 3, replicas: 3, ranges: 1, readers: 1, level: m.level})
		res = w.execute(func(ctx context.Context) {
			if !w.await(ctx, "the preferred leader", settleLimit, func() bool {
				_, err := w.process("h0").engine().EndOffset(w.r(0), vtop.AnyEpoch)
				return err == nil
			}) {
				return
			}
			_ = simnet.Sleep(ctx, 8*time.Second) // until all hosts may get leases back
			w.later(ctx, 50*time.Millisecond, func() { m.start(ctx, w) })
			if paused = w.writeUntilPaused(ctx, &failed); paused && fault != nil {
				w.plan.events = []event{*fault}
			}
			w.runPlan(ctx)
		})
	})
	if len(res.Failures) > 0 {
		t.Errorf("seed %d:\n%s\nend of the trace:\n%s", seed, strings.Join(res.Failures, "\n"), lastLines(res.Tail, 80))
	}
	return paused, failed.Load()
}

// writeUntilPaused appends on h0 without waiting for answers, and counts the batches that fail after their admission.
// It returns false if the lease moves without a pause, or stays.
func (w *world) writeUntilPaused(ctx context.Context, failed *atomic.Int32) bool {
	holder, p := w.process("h0"), &producer{client: newClient(w, "busy"), r: w.r(0), id: 77}
	var refusal error
	for seq := int32(0); refusal == nil && seq < 3000 && simnet.Sleep(ctx, 3*time.Millisecond) == nil; seq++ {
		b, values := p.build(seq, 1)
		holder.engine().Append(ctx, p.r, vtop.AnyEpoch, b, -1, func(res vtop.AppendResult) {
			switch {
			case res.Base < 0: // before Append returns
				refusal = res.Err
			case res.Err != nil:
				failed.Add(1)
			case !holder.dead.Load():
				w.oracle.acknowledging(p.r, res.Base+1)
				p.acknowledged(res.Base, values, -1)
			}
		})
	}
	return errors.Is(refusal, vtop.ErrOverloaded)
}
