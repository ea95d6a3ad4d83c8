package repair

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

const (
	// reportPause is the interval between progress reports. A change of step is reported immediately.
	reportPause = time.Second
	// maxIdlePause is the longest interval between reports of a job whose messages change but that makes no progress.
	// The interval starts at reportPause and doubles, because every report is written to the disks of all Raft voters.
	maxIdlePause = time.Minute
)

// reporter sends the progress of all jobs to the state machine in one command, about once per second and at each change
// of step.
type reporter struct {
	r   *Runner
	now wait.Signal // a change of step is waiting

	mu      sync.Mutex
	entries map[fsm.RepairID]*entry
}

// entry is the pending report of one job. It is guarded by reporter.mu.
type entry struct {
	update fsm.RepairUpdate
	// reported is the progress that the state machine has, as far as this node knows.
	reported fsm.RepairProgress
	// done receives the result of a change of step. It is nil if no change is in progress.
	done chan error
	// idleReports counts the reports since the job last made progress. due is the earliest time for the next such
	// report.
	idleReports int
	due         time.Time
}

// moved reports whether a job has made progress. It ignores messages, sources and the rate, and also the floor, which
// advances independently of the job.
func moved(a, b fsm.RepairProgress) bool {
	for _, p := range []*fsm.RepairProgress{&a, &b} {
		p.LastError, p.Waiting, p.ActiveSources, p.BytesPerSecond, p.Floor = "", "", nil, 0, 0
	}
	return !reflect.DeepEqual(a, b)
}

// errJobChanged means that the task's copy of the job is stale and must be read again.
var errJobChanged = errors.New("the repair job has changed")

func newReporter(r *Runner) *reporter {
	return &reporter{r: r, now: wait.NewSignal(), entries: map[fsm.RepairID]*entry{}}
}

// record stores the progress of a job for the next report.
func (p *reporter) record(job *fsm.RepairJob, progress fsm.RepairProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entryLocked(job)
	if e.done == nil {
		e.update = fsm.RepairUpdate{ID: job.ID, StepVersion: job.StepVersion, Step: job.Step, Progress: progress}
	}
}

func (p *reporter) entryLocked(job *fsm.RepairJob) *entry {
	e := p.entries[job.ID]
	if e == nil {
		e = &entry{reported: job.RepairProgress}
		p.entries[job.ID] = e
	}
	return e
}

// advance moves a job to another step. It returns nil once the state machine has accepted the change, errJobChanged if
// the job was changed concurrently, or another refusal. It retries after network errors until ctx ends.
func (p *reporter) advance(ctx context.Context, job *fsm.RepairJob, step fsm.RepairStep,
	progress fsm.RepairProgress) error {
	done := make(chan error, 1)
	p.mu.Lock()
	e := p.entryLocked(job)
	e.update = fsm.RepairUpdate{ID: job.ID, StepVersion: job.StepVersion, Step: step, Progress: progress}
	e.done = done
	p.mu.Unlock()
	p.now.Send()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		p.mu.Lock()
		if e.done == done {
			e.done = nil
			e.update.StepVersion = 0
		}
		p.mu.Unlock()
		return context.Cause(ctx)
	}
}

// forget drops a job that has ended.
func (p *reporter) forget(id fsm.RepairID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.entries[id]; e != nil && e.done == nil {
		delete(p.entries, id)
	}
}

func (p *reporter) run() {
	tick := time.NewTicker(reportPause)
	defer tick.Stop()
	for pause := retry; ; {
		select {
		case <-p.now:
		case <-tick.C:
		case <-p.r.ctx.Done():
			return
		}
		if p.flush(); !p.urgent() {
			pause.Reset()
			continue
		}
		if pause.Sleep(p.r.ctx) != nil {
			return
		}
		p.now.Send()
	}
}

func (p *reporter) urgent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.entries {
		if e.done != nil {
			return true
		}
	}
	return false
}

// pending collects the reports that are due.
func (p *reporter) pending() (items []fsm.RepairUpdate, entries []*entry, waits []chan error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	for _, e := range p.entries {
		if e.update.StepVersion == 0 || e.done == nil && reflect.DeepEqual(e.update.Progress, e.reported) {
			continue
		}
		if e.done == nil && now.Before(e.due) && !moved(e.update.Progress, e.reported) {
			continue
		}
		items, entries, waits = append(items, e.update), append(entries, e), append(waits, e.done)
		if len(items) == maxReport {
			break
		}
	}
	return items, entries, waits
}

// maxReport limits the jobs in one command. The remaining jobs go into the next one.
const maxReport = 1000

// flush proposes the pending reports once.
func (p *reporter) flush() {
	items, entries, waits := p.pending()
	if len(items) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(p.r.ctx, proposeTimeout)
	defer cancel()
	cfg := &p.r.cfg
	out, err := cfg.Propose(ctx, &fsm.UpdateRepairs{Node: cfg.Self, Incarnation: cfg.Incarnation, Items: items,
		At: cfg.Now().UnixMilli()})
	if err == nil && out.Refusal == nil && len(out.Items) != len(items) {
		err = fmt.Errorf("got %d results for %d reports", len(out.Items), len(items))
	}
	if err != nil {
		p.r.log.Debug("cannot report repair progress: retrying later", "jobs", len(items), "error", err)
		p.resolveFromState(entries, items, waits)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, e := range entries {
		refusal := out.Refusal
		if refusal == nil {
			refusal = out.Items[i].Refusal
		}
		p.answerLocked(e, items[i], waits[i], refusal)
	}
}

// resolveFromState completes the changes of step whose response was lost, if the applied state shows that the job has
// changed.
func (p *reporter) resolveFromState(entries []*entry, items []fsm.RepairUpdate, waits []chan error) {
	st := p.r.cfg.Machine.State()
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, e := range entries {
		job, ok := st.Repair(items[i].ID)
		if waits[i] == nil || waits[i] != e.done || ok && job.Active() && job.StepVersion == items[i].StepVersion {
			continue
		}
		e.done, e.update.StepVersion = nil, 0
		waits[i] <- errJobChanged
	}
}

func (p *reporter) answerLocked(e *entry, item fsm.RepairUpdate, wait chan error, refusal *fsm.Refusal) {
	if moved(item.Progress, e.reported) {
		e.idleReports, e.due = 0, time.Time{}
	} else {
		e.due = time.Now().Add(min(reportPause<<min(e.idleReports, 10), maxIdlePause))
		e.idleReports++
	}
	e.reported = item.Progress // do not send it again, even if it was refused
	var err error
	if refusal != nil {
		err = refusal
		if refusal.Code == fsm.CodeStaleStep || refusal.Code == fsm.CodeRepairEnded || refusal.Code == fsm.CodeUnknownRepair {
			err = errors.Join(errJobChanged, refusal)
		} else {
			p.r.log.Warn("the metadata refused a repair progress report", "repair", uint64(item.ID), "step", item.Step, "reason",
				refusal.Message)
		}
	}
	if wait != nil && wait == e.done {
		e.done = nil
		e.update.StepVersion = 0 // the task's next report has the new version
		wait <- err
	}
}

// retry is the backoff after a failure. Each goroutine uses its own copy.
var retry = wait.Backoff{Min: 100 * time.Millisecond, Max: 30 * time.Second}
