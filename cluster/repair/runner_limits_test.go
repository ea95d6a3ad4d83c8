package repair

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// A deleted topic ends its job.
func TestRunner_TopicDeleted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(3, 2_200_000)
		w.holdAt(fsm.RepairTransferring)
		w.start()
		id := w.submit()
		w.awaitStep(id, fsm.RepairTransferring)
		w.must(&fsm.DeleteTopic{ID: w.topic})
		w.release()
		job := w.await(id, "ended", func(j *fsm.RepairJob) bool { return !j.Active() })
		synctestWait()
		if left := w.staged(); job.Step != fsm.RepairCancelled || len(left) != 0 {
			t.Errorf("%s, left in the staging: %+v", job.Step, left)
		}
	})
}

// A full disk pauses the job, which reports the reason and resumes when space is available.
func TestRunner_DiskFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := vfs.NewCrashFS(1)
		w := newWorldOn(t, "d", disk)
		w.segments(3, 2_200_000)
		disk.SetCapacity(1 << 20)
		ok(t, w.dest.Close())
		w.dest = w.openStoreReserve(1 << 20)
		w.start()
		id := w.submit()
		w.await(id, "waiting for disk space", func(j *fsm.RepairJob) bool { return strings.Contains(j.Waiting, "full") })
		disk.SetCapacity(1 << 30)
		ok(t, w.dest.Tick())
		w.wantRepaired(w.finish(id))
	})
}

// Some disk operations fail, and the job still completes.
func TestRunner_DiskFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		disk := vfs.NewCrashFS(1)
		w := newWorldOn(t, "d", disk)
		w.segments(3, 1_200_000)
		w.start()
		disk.SetHook(failSome(9))
		id := w.submit()
		job := w.finish(id)
		disk.SetHook(nil)
		w.wantRepaired(job)
	})
}

// I12: the destination's replica became healthy by itself. The job copies nothing and reads the position from disk.
func TestRunner_HealthyMeanwhile(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(2, 200_000)
		id := w.submit()
		rg := w.state()
		out := w.must(&fsm.ChangeReplicas{Range: w.rng, Epoch: rg.Lease.Epoch, Config: rg.ConfigVersion,
			Change: fsm.AddLearner, Node: "d", SettleMark: w.leader.End()})
		w.copyOf(out.ReplicaID)
		w.change(fsm.PromoteLearner, out.ReplicaID)
		w.start()
		job := w.finish(id)
		if job.Outcome != fsm.OutcomeHealthy || job.Replica != out.ReplicaID || len(w.peers.chunks) != 0 {
			t.Errorf("ended as %+v, fetched %v", job, w.peers.chunks)
		}
	})
}

// At most two jobs receive at a time, the oldest first. The others report that they are waiting.
func TestRunner_TwoAtATime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.must(&fsm.CreateTopic{ID: id(10), Name: "more", Ranges: [][]vtop.NodeName{{"a", "b", "c"}, {"a", "b", "c"}}})
		w.segments(2, 200_000)
		w.holdAt(fsm.RepairTransferring)
		w.start()
		first := w.submit()
		w.awaitStep(first, fsm.RepairTransferring)
		for i := range int32(2) {
			rng := vtop.Range{Topic: id(10), Index: i}
			out := w.must(&fsm.GrantLeases{Items: []fsm.Grant{{Range: rng, Holder: "a", Incarnation: 1, Expected: 0,
				Reason: "test"}}})
			w.must(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: rng, Epoch: out.Items[0].Epoch}}})
		}
		second := w.submit(func(q *order) { q.Range = vtop.Range{Topic: id(10)} })
		w.awaitStep(second, fsm.RepairSealing)
		third := w.submit(func(q *order) { q.Range = vtop.Range{Topic: id(10), Index: 1} })
		job := w.await(third, "waiting for its turn",
			func(j *fsm.RepairJob) bool { return strings.Contains(j.Waiting, "turn") })
		if job.Step != fsm.RepairQueued {
			t.Errorf("the third one is %s", job.Step)
		}
		w.runner.mu.Lock()
		for job, want := range map[fsm.RepairID]bool{first: true, second: true, third: false} {
			if got := w.runner.tasks[job].running; got != want {
				t.Errorf("job %d runs: %t, want %t", job, got, want)
			}
		}
		w.runner.mu.Unlock()
		w.release()
		w.wantRepaired(w.finish(first))
		w.awaitStep(third, fsm.RepairSealing)
	})
}

// L3: a job keeps to its fixed rate, and reports to the metadata once per second.
func TestRunner_MaxRate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(4, 5_000_000)
		w.start()
		began := time.Now()
		before := w.updates
		id := w.submit(func(q *order) { q.MaxRate = 2_000_000 })
		w.await(id, "with a rate", func(j *fsm.RepairJob) bool {
			return j.BytesPerSecond > 1_500_000 &&
				j.BytesPerSecond < 2_500_000
		})
		w.awaitStep(id, fsm.RepairAdopting)
		if took := time.Since(began); took < 9*time.Second || took > 12*time.Second {
			t.Errorf("20 MB at 2 MB/s took %s of simulated time", took)
		}
		w.wantRepaired(w.finish(id))
		if n := w.updates - before; n > 20+6 {
			t.Errorf("%d reports in 10 seconds", n)
		}
	})
}

// I13: whatever the number of segments and sources, the chunks in memory are bounded.
func TestRunner_MemoryIsBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.tune = func(c *Config) { c.Chunks, c.PerSource = 3, 5 }
		w.segments(6, 4_100_000)
		w.peers.before = func(ctx context.Context, _ vtop.NodeName, _ transport.SegmentRef, chunk int64) error {
			if chunk < 0 {
				return nil
			}
			return wait.Sleep(ctx, 10*time.Millisecond) // let the concurrent requests reach their limit
		}
		w.start()
		w.wantRepaired(w.finish(w.submit()))
		if w.peers.mostUsed != 3 || len(w.peers.buffers) != 3 {
			t.Errorf("%d buffers at the same time, %d in total, want 3", w.peers.mostUsed, len(w.peers.buffers))
		}
	})
}

// The response to a report is lost. The runner sees that the report was applied, and repeats no work.
func TestRunner_LostReplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(2, 200_000)
		w.start()
		id := w.submit(sealTail)
		job := w.await(id, "ended", func(j *fsm.RepairJob) bool {
			w.mu.Lock()
			w.lostReply = true
			w.mu.Unlock()
			if j.Step >= fsm.RepairCatchingUp {
				w.mu.Lock()
				w.lostReply = false
				w.mu.Unlock()
				w.engine()
			}
			return !j.Active()
		})
		w.wantRepaired(job)
		if job.Attempts != 1 {
			t.Errorf("it began %d times", job.Attempts)
		}
	})
}

// The replica is found lost while it catches up: the job begins again, under a new replica id.
func TestRunner_LostAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(3, 200_000)
		w.start()
		id := w.submit()
		w.awaitStep(id, fsm.RepairCatchingUp)
		log := w.dest.Get(w.rng)
		ok(t, log.Lose("test"))
		w.lose("d")
		lost := log.ReplicaID()
		w.await(id, "restarted", func(j *fsm.RepairJob) bool {
			return j.Attempts == 2 && j.Replica != lost &&
				j.Replica != 0
		})
		for _, rep := range w.state().Learners() {
			if rep.Lost != "" {
				w.change(fsm.RemoveLearner, rep.ID)
			}
		}
		w.wantRepaired(w.finish(id))
	})
}

// G5: a job that makes no progress for a long time fails, and reports what it waited for.
func TestRunner_TimesOutWithoutProgress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.tune = func(c *Config) { c.Patience = time.Minute }
		w.segments(1, 200_000)
		w.peers.before = func(context.Context, vtop.NodeName, transport.SegmentRef, int64) error {
			return transport.ErrUnreachable
		}
		w.start()
		job := w.finish(w.submit())
		if job.Outcome != fsm.OutcomeFailed || !strings.Contains(job.Cause, "unreachable") {
			t.Errorf("ended as %+v", job)
		}
	})
}
