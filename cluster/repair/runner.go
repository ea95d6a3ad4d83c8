package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/wait"
)

const chunkSize = manifest.ChunkSize

// Runner runs the repair jobs whose destination is this node. All methods are safe for concurrent use.
type Runner struct {
	// Set once.
	cfg     Config
	log     hclog.Logger
	ctx     context.Context
	cancel  context.CancelCauseFunc
	report  *reporter
	budgets *budgets
	buffers *buffers
	// wake triggers a check of the jobs. sweep triggers the removal of staging directories that no job needs.
	wake, sweep wait.Signal
	wg          sync.WaitGroup

	mu sync.Mutex
	// tasks holds the active jobs by id, and ranges holds their ranges.
	tasks  map[fsm.RepairID]*task
	ranges map[vtop.Range]bool
}

// errClosed is the cause with which Close cancels all work.
var errClosed = fmt.Errorf("repair runner: %w", vtop.ErrClosed)

// New starts a runner, which does nothing until the node has caught up with the metadata. Close stops it.
func New(cfg Config) (*Runner, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	r := &Runner{
		cfg: cfg, log: cfg.Log.Named("repair"), buffers: newBuffers(cfg.Chunks),
		budgets: &budgets{of: map[vtop.NodeName]*sharedBudget{}}, wake: wait.NewSignal(), sweep: wait.NewSignal(),
		tasks: map[fsm.RepairID]*task{}, ranges: map[vtop.Range]bool{},
	}
	r.ctx, r.cancel = context.WithCancelCause(context.Background())
	r.report = newReporter(r)
	cfg.Machine.Observe(r.observe)
	r.wg.Go(r.loop)
	r.wg.Go(r.report.run)
	r.wg.Go(r.sweeper)
	return r, nil
}

// Close interrupts all work and waits for it to stop. The received data is kept, and the jobs resume when the node
// restarts. The store stays open.
func (r *Runner) Close() {
	r.cancel(errClosed)
	r.wg.Wait()
}

// observe runs on the apply goroutine.
func (r *Runner) observe(c fsm.Change) {
	if c.Repairs || c.Restored || r.concerns(c.Ranges) {
		r.wake.Send()
	}
	if c.Restore && r.cfg.CaughtUp() {
		r.sweep.Send()
	}
}

func (r *Runner) concerns(ranges []vtop.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ranges) > 0 && slices.ContainsFunc(ranges, func(id vtop.Range) bool { return r.ranges[id] })
}

const (
	// schedulePause is the minimum interval between two calls of schedule.
	schedulePause = 10 * time.Millisecond
	// catchUpPause is the interval at which Config.CaughtUp is polled.
	catchUpPause = 50 * time.Millisecond
	longPause    = time.Hour
)

// loop starts the tasks that are due and stops those whose job has ended.
func (r *Runner) loop() {
	for !r.cfg.CaughtUp() {
		if wait.Sleep(r.ctx, catchUpPause) != nil {
			return
		}
	}
	r.sweep.Send()
	for r.ctx.Err() == nil {
		if r.wake.WaitAtMost(r.ctx, max(r.schedule(), schedulePause)) {
			_ = wait.Sleep(r.ctx, schedulePause) // many changes come together
		}
	}
}

// schedule matches the tasks to the jobs and starts those that are due. It returns the time until the next one is due.
func (r *Runner) schedule() time.Duration {
	st := r.cfg.Machine.State()
	jobs := slices.Collect(st.RepairsTo(r.cfg.Self))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.matchLocked(jobs)
	receiving, following := 0, 0
	for _, job := range jobs {
		t := r.tasks[job.ID]
		if t.running && t.receives {
			receiving++
		}
		if !receives(job) {
			following++
		}
	}
	now, next := time.Now(), longPause
	for _, job := range jobs {
		t := r.tasks[job.ID]
		if t.running {
			continue
		}
		if due := t.dueLocked(st, now); due > 0 {
			next = min(next, due)
			continue
		}
		if t.receives = receives(job); t.receives {
			if receiving >= maxReceiving || following >= maxFollowing {
				t.awaitTurnLocked(job, following >= maxFollowing)
				continue
			}
			receiving++
		}
		r.startLocked(t, st)
	}
	return next
}

// receives reports whether a job is copying segments, or has yet to do so.
func receives(job *fsm.RepairJob) bool { return job.Step <= fsm.RepairAdopting }

// matchLocked creates a task for each new job and removes the tasks of jobs that have ended.
func (r *Runner) matchLocked(jobs []*fsm.RepairJob) {
	active := make(map[fsm.RepairID]bool, len(jobs))
	clear(r.ranges)
	for _, job := range jobs {
		active[job.ID], r.ranges[job.Range] = true, true
		if r.tasks[job.ID] == nil {
			r.tasks[job.ID] = newTask(r, job)
		}
	}
	for id, t := range r.tasks {
		if active[id] {
			continue
		}
		if t.running {
			t.cancel(errEnded) // it is removed once it has stopped
			continue
		}
		r.forgetLocked(t)
	}
}

// forgetLocked removes a task whose job has ended.
func (r *Runner) forgetLocked(t *task) {
	delete(r.tasks, t.id)
	r.report.forget(t.id)
	r.sweep.Send()
	r.cfg.Wake(t.rng)
}

func (r *Runner) startLocked(t *task, st *fsm.State) {
	t.running = true
	t.seen = viewOf(st, t.rng)
	ctx, cancel := context.WithCancelCause(r.ctx)
	t.cancel = cancel
	r.wg.Go(func() {
		defer cancel(nil)
		pause := t.run(ctx)
		r.mu.Lock()
		t.running = false
		t.due = time.Now().Add(pause)
		r.mu.Unlock()
		r.wake.Send()
	})
}

// sweeper removes the staging directories of jobs and restores that have ended, including those from before a restart.
func (r *Runner) sweeper() {
	for r.sweep.Wait(r.ctx) {
		removed, err := r.cfg.Store.SweepStaging(func(id vtop.Range) bool {
			st := r.cfg.Machine.State()
			_, needed := st.ActiveRepair(id, r.cfg.Self)
			return needed || st.Restore().Copies(id.Topic)
		})
		if len(removed) > 0 {
			r.log.Info("removed the staged data of repairs that have ended", "ranges", len(removed))
		}
		if err != nil && !errors.Is(err, vtop.ErrClosed) {
			r.log.Warn("cannot remove the staged data of repairs that have ended", "error", err)
		}
	}
}
