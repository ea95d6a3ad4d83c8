package repair

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Every wait is bounded: if a learner is never promoted, its job fails after Config.Patience.
func TestRunner_TimesOutAfterTheAdoption(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.tune = func(c *Config) { c.Patience = time.Minute }
		w.segments(1, 200_000)
		w.start()
		id, began := w.submit(), time.Now()
		w.awaitStep(id, fsm.RepairCatchingUp)
		var job *fsm.RepairJob
		for job = w.job(id); job.Active(); job = w.job(id) { // the leader replicates, but never promotes
			if log := w.dest.Get(w.rng); log != nil && log.ReplicaID() == job.Replica {
				w.follow(log)
			}
			time.Sleep(time.Second)
			if time.Since(began) > time.Hour {
				t.Fatalf("the job is %s: %s", job.Step, job.Waiting)
			}
		}
		if job.Outcome != fsm.OutcomeFailed || !strings.Contains(job.Cause, "has not made replica") {
			t.Fatalf("ended as %s: %s", job.Outcome, job.Cause)
		}
		if n := len(w.state().Learners()); n != 0 {
			t.Errorf("%d learners are left", n)
		}
	})
}

// Only an operator can resolve a lost majority. The job keeps its data, which may be the last copy.
func TestRunner_NoTimeoutWhileTheMajorityIsLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.tune = func(c *Config) { c.Patience = time.Minute }
		w.segments(1, 200_000)
		w.holdAt(fsm.RepairPromoting)
		w.start()
		id := w.submit()
		w.awaitStep(id, fsm.RepairCatchingUp)
		w.lose("b")
		w.lose("c")
		for range 600 {
			if log := w.dest.Get(w.rng); log != nil {
				w.follow(log)
			}
			time.Sleep(time.Second)
		}
		if job := w.job(id); !job.Active() {
			t.Fatalf("ended as %s: %s", job.Outcome, job.Cause)
		}
	})
}

// A learner that catches up, however slowly, makes progress and does not time out.
func TestRunner_SlowLearnerDoesNotTimeOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.tune = func(c *Config) { c.Patience = time.Minute }
		w.segments(1, 200_000)
		for range 20 {
			w.write(1000)
		}
		w.start()
		id := w.submit()
		w.awaitStep(id, fsm.RepairCatchingUp)
		synctestWait()
		log := w.dest.Get(w.rng)
		for log.End() < w.leader.End() {
			records, _, base, err := w.leader.ReadPeer(log.End(), 1, w.leader.End(), nil) // one batch
			ok(t, err)
			_, err = log.AppendFollow(w.state().Lease.Epoch, vtop.FenceFollow, base, records)
			ok(t, err)
			ok(t, log.Flush(context.Background()))
			time.Sleep(40 * time.Second)
			if job := w.job(id); !job.Active() {
				t.Fatalf("ended at %d of %d: %s", log.End(), w.leader.End(), job.Cause)
			}
		}
		w.wantRepaired(w.finish(id))
	})
}

// A job that fills holes fails without waiting if the entire replica turns out to be lost.
func TestRunner_HoleOfALostReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "c")
		w.segments(2, 200_000)
		w.write(1000)
		log := w.copyOf(w.replicaOf("c"))
		tail := log.Segments()[len(log.Segments())-1].Base
		w.flip(0)
		if err := log.VerifySegment(context.Background(), 0); !errors.Is(err, vtop.ErrDamaged) {
			t.Fatalf("the flipped bit: %v", err)
		}
		ok(t, os.Remove(segmentFile(w.dirs[1], w.rng, tail)))
		if err := log.CheckNames(); !errors.Is(err, vtop.ErrReplicaLost) {
			t.Fatalf("the removed tail of %s: %v", filepath.Join(w.dirs[1], "ranges"), err)
		}
		w.start()
		began := time.Now()
		job := w.await(w.submit(func(q *order) { q.Holes = true }), "ended",
			func(j *fsm.RepairJob) bool { return !j.Active() })
		if job.Outcome != fsm.OutcomeFailed || !strings.Contains(job.Cause, "rebuilt completely") {
			t.Errorf("%s: %s, after %s", job.Outcome, job.Cause, time.Since(began))
		}
	})
}

// Every job waits for the leader for a moment. A reason for waiting would make the status report it as stuck.
func TestRunner_ReportsARoutineWaitOnlyIfItLasts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(1, 200_000)
		w.start()
		id := w.submit(func(*order) {})
		w.awaitStep(id, fsm.RepairCatchingUp)
		w.follow(w.dest.Get(w.rng))
		w.awaitStep(id, fsm.RepairPromoting)
		time.Sleep(routineTime / 2)
		if got := w.job(id).Waiting; got != "" {
			t.Errorf("the job reports %q", got)
		}
		w.await(id, "waiting for the leader", func(j *fsm.RepairJob) bool { return strings.Contains(j.Waiting, "voter") })
	})
}

// The destination may be the leader by the time its job waits for the removal of the replaced voter. The job must
// report that reason, and not that this node leads.
func TestRunner_ReportsTheReasonWhenTheDestinationLeads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(1, 200_000)
		w.start()
		id := w.submit(func(q *order) { q.Replace = "c" })
		w.awaitStep(id, fsm.RepairCatchingUp)
		w.follow(w.dest.Get(w.rng))
		w.change(fsm.PromoteLearner, w.job(id).Replica)
		w.lead("d", w.leader.End())
		w.floor()
		job := w.await(id, "waiting for the replaced voter", func(j *fsm.RepairJob) bool {
			return j.Step == fsm.RepairPromoting && j.Waiting != ""
		})
		if !strings.Contains(job.Waiting, "is still a voter") {
			t.Errorf("the job reports %q", job.Waiting)
		}
		w.wantRepaired(w.finish(id))
	})
}
