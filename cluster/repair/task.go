package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/cluster/internal/repairwait"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// task runs one active job in this process. Its state can be rebuilt after a restart.
type task struct {
	// Set once.
	r   *Runner
	id  fsm.RepairID
	rng vtop.Range
	log hclog.Logger
	// limit enforces the job's fixed rate. It is nil if the job has none.
	limit *budget.Throttle

	// Guarded by Runner.mu. receives is true if the task counts towards maxReceiving.
	running, receives bool
	due               time.Time
	seen              view
	cancel            context.CancelCauseFunc

	// Only the goroutine that currently runs the task uses the remaining fields.
	p       fsm.RepairProgress
	version uint64
	// list is the leader's list of segments to copy. It is nil if it must be requested.
	list *transport.Snapshot
	// used holds the sources that have sent data.
	used map[vtop.NodeName]bool
	// tookLocal is true once the local directories were searched for intact segments.
	tookLocal bool
	failures  int
	// moved is when the job last made progress. read is the last log end seen.
	moved time.Time
	read  vtop.Offset
	meter meter
	// routineSince is when the job began its present series of routine waits. It is zero at the start of a step.
	routineSince time.Time
}

// view is the part of a range's state whose change wakes a waiting task early.
type view struct {
	lease   vtop.Lease
	started bool
	config  uint64
}

func viewOf(st *fsm.State, id vtop.Range) view {
	rg, ok := st.Range(id)
	if !ok {
		return view{}
	}
	return view{rg.Lease, rg.Started, rg.ConfigVersion}
}

var errEnded = errors.New("the repair job has ended")

func newTask(r *Runner, job *fsm.RepairJob) *task {
	t := &task{r: r, id: job.ID, rng: job.Range, moved: time.Now(), used: map[vtop.NodeName]bool{},
		log: r.log.With("repair", uint64(job.ID), "range", job.Name)}
	if job.MaxRate > 0 {
		t.limit = budget.NewThrottle(float64(job.MaxRate))
	}
	return t
}

// dueLocked returns how much longer the task must wait, or 0 if it is due.
func (t *task) dueLocked(st *fsm.State, now time.Time) time.Duration {
	if viewOf(st, t.rng) != t.seen {
		return 0
	}
	return max(t.due.Sub(now), 0)
}

// awaitTurnLocked reports that the job is queued behind other jobs.
func (t *task) awaitTurnLocked(job *fsm.RepairJob, following bool) {
	why := fmt.Sprintf("%s: node %q receives at most %d replicas at a time", repairwait.Turn, t.r.cfg.Self, maxReceiving)
	if following {
		why = fmt.Sprintf("%s: %d replicas on node %q wait to become voters", repairwait.Turn, maxFollowing, t.r.cfg.Self)
	}
	if p := job.RepairProgress; p.Waiting != why { // report only changes, because many jobs may be queued
		p.BytesPerSecond, p.ActiveSources, p.Waiting = 0, nil, why
		t.r.report.record(job, p)
	}
}

// jobState is the applied state that one step works with.
type jobState struct {
	st  *fsm.State
	job *fsm.RepairJob
	rg  *fsm.Range
}

// decision is the result of a step.
type decision struct {
	// step is the job's next step, or 0 to stay in the current one.
	step fsm.RepairStep
	// If the job stays: why is the reason for waiting, or empty if it makes progress. pause is the time until the next
	// attempt, or 0 for exponential backoff.
	why   string
	pause time.Duration
	// routine is set for a wait that every job has. Its reason is reported only after routineTime.
	routine bool
	// Set if the job ends.
	outcome fsm.RepairOutcome
	cause   string
}

func to(step fsm.RepairStep) decision { return decision{step: step} }

func waiting(format string, args ...any) decision { return decision{why: fmt.Sprintf(format, args...)} }

// retryAfter makes the job wait for a fixed time instead of the backoff.
func retryAfter(pause time.Duration, format string, args ...any) decision {
	return decision{why: fmt.Sprintf(format, args...), pause: pause}
}

// routineTime is how long the leader may take for its part of a step before the job counts as stuck.
const routineTime = 5 * time.Second

// awaitLeader makes the job wait until the leader has sent records, or has changed the replicas.
func awaitLeader(why string) decision { return decision{why: why, pause: followPause, routine: true} }

func fail(outcome fsm.RepairOutcome, format string, args ...any) decision {
	return decision{step: fsm.RepairFailed, outcome: outcome, cause: fmt.Sprintf(format, args...)}
}

// steps has one method for each step of a job. Each checks the current state first, and may be called again at any
// time.
var steps = map[fsm.RepairStep]func(*task, context.Context, jobState) decision{
	fsm.RepairQueued:       (*task).queued,
	fsm.RepairSealing:      (*task).sealing,
	fsm.RepairTransferring: (*task).transferring,
	fsm.RepairAdopting:     (*task).adopting,
	fsm.RepairCatchingUp:   (*task).catchingUp,
	fsm.RepairPromoting:    (*task).promoting,
}

// run advances the job until it has to wait, and returns how long to wait.
func (t *task) run(ctx context.Context) time.Duration {
	for ctx.Err() == nil {
		s, ok := t.state()
		if !ok {
			return longPause // the job has ended, and the runner's loop will remove the task
		}
		if s.job.StepVersion != t.version {
			t.resume(s.job)
		}
		next := steps[s.job.Step](t, ctx, s)
		if ctx.Err() != nil {
			break
		}
		if next.step == 0 || !t.advance(ctx, s.job, next) {
			return t.rest(s.job, next)
		}
		if receives(s.job) && next.step > fsm.RepairAdopting {
			break // let another job receive
		}
	}
	return 0
}

func (t *task) state() (s jobState, ok bool) {
	s.st = t.r.cfg.Machine.State()
	if s.job, ok = s.st.Repair(t.id); !ok || !s.job.Active() {
		return s, false
	}
	s.rg, ok = s.st.Range(t.rng)
	return s, ok
}

// resume loads the task's progress from the job.
func (t *task) resume(job *fsm.RepairJob) {
	t.p, t.version = job.RepairProgress, job.StepVersion
	for _, node := range t.p.ActiveSources {
		t.used[node] = true // possibly before a restart
	}
	t.p.ActiveSources, t.p.BytesPerSecond, t.p.Waiting = t.sourcesAt(job.Step), 0, ""
	t.p.DroppedSources = slices.Clone(t.p.DroppedSources)
	if job.Step == fsm.RepairQueued {
		t.list, t.tookLocal = nil, false
	}
}

// advance moves the job to another step. It returns false if that was refused and the job must wait.
func (t *task) advance(ctx context.Context, job *fsm.RepairJob, next decision) bool {
	p := t.p
	p.Waiting, p.Outcome, p.ActiveSources = "", next.outcome, t.sourcesAt(next.step)
	if next.cause != "" {
		p.Cause = fsm.Clip(next.cause)
	}
	if !next.step.Active() {
		p.BytesPerSecond = 0
		t.log.Info("repair ended", "step", next.step, "outcome", next.outcome, "cause", p.Cause, "log_end", p.LogEnd, "floor",
			p.Floor)
	} else {
		t.log.Info("repair", "step", next.step)
	}
	err := t.r.report.advance(ctx, job, next.step, p)
	switch {
	case err == nil:
		t.failures, t.moved, t.routineSince = 0, time.Now(), time.Time{}
	case errors.Is(err, errJobChanged):
		t.version = 0
	case ctx.Err() == nil:
		t.p.LastError = fsm.Clip(err.Error())
		return false
	}
	return true
}

// sourcesAt returns the sources to report while no transfer runs: none before the transfer, and afterwards those that
// sent data.
func (t *task) sourcesAt(step fsm.RepairStep) []vtop.NodeName {
	if step <= fsm.RepairTransferring {
		return nil
	}
	nodes := slices.Sorted(maps.Keys(t.used))
	return nodes[:min(len(nodes), fsm.MaxRepairSources)]
}

// rest reports why the job waits, and returns how long to wait.
func (t *task) rest(job *fsm.RepairJob, next decision) time.Duration {
	if !next.routine || t.routineSince.IsZero() {
		t.routineSince = time.Now()
	}
	if t.p.Waiting = fsm.Clip(next.why); next.routine && time.Since(t.routineSince) < routineTime {
		t.p.Waiting = ""
	}
	if next.step != 0 {
		t.p.Waiting = fsm.Clip(fmt.Sprintf("the metadata refused the step %s: %s", next.step, t.p.LastError))
	}
	t.p.ActiveSources, t.p.BytesPerSecond = t.sourcesAt(job.Step), 0
	t.r.report.record(job, t.p)
	if next.pause > 0 {
		t.failures = 0
		return next.pause
	}
	pause := wait.Pause(t.failures, retry.Min, retry.Max)
	t.failures++
	t.log.Debug("repair is waiting", "step", job.Step, "reason", t.p.Waiting, "pause", pause)
	return pause
}

// failIfStalled fails a job that has made no progress for Config.Patience.
func (t *task) failIfStalled(next decision) decision {
	if next.step == 0 && next.why != "" && time.Since(t.moved) > t.r.cfg.Patience {
		return fail(fsm.OutcomeFailed, "no progress for %s: %s", t.r.cfg.Patience, next.why)
	}
	return next
}

// leader returns the other node that leads the range, or the reason why no other node does.
func (t *task) leader(s jobState) (leader vtop.NodeName, why string) {
	switch lease := s.rg.Lease; {
	case lease.Holder == "":
		return "", "the range has no leader"
	case !s.rg.Started:
		return "", fmt.Sprintf("node %q is being promoted under epoch %d", lease.Holder, lease.Epoch)
	case lease.Holder == t.r.cfg.Self:
		return "", "this node leads the range"
	default:
		return lease.Holder, ""
	}
}

// failed handles a failed call. It ends the job if a retry cannot help, and makes it wait otherwise.
func (t *task) failed(what string, node vtop.NodeName, err error) decision {
	text := fmt.Sprintf("%s at node %q: %v", what, node, err)
	t.p.LastError = fsm.Clip(text)
	switch {
	case errors.Is(err, transport.ErrNeverWritten):
		return fail(fsm.OutcomeRefused, "%s: produce to the range before repairing from it", text)
	case errors.Is(err, transport.ErrNotAllowed):
		return fail(fsm.OutcomeRefused, "%s: put node %q on the transfer allowlist of the cluster's nodes", text,
			t.r.cfg.Self)
	}
	return decision{why: text}
}
