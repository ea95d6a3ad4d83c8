package repair

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

const (
	// reportPause is the interval between progress reports. A change of step is reported immediately.
	reportPause = time.Second
	// maxIdlePause is the longest interval between reports of a job whose messages change but that makes no progress.
	// The interval starts at reportPause and doubles, because every report is written to the disks of all Raft voters.
	maxIdlePause = time.Minute
)

// reporter sends the progress of all jobs to the state machine in one command, about once per second. A change of step
// is a command of its own.
type reporter struct {
	r *Runner

	mu      sync.Mutex
	entries map[fsm.RepairID]*entry
}

// entry is the pending report of one job. It is guarded by reporter.mu.
type entry struct {
	update fsm.RepairUpdate
	// reported is the progress that the state machine has, as far as this node knows.
	reported fsm.RepairProgress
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
	return &reporter{r: r, entries: map[fsm.RepairID]*entry{}}
}

// record stores the progress of a job for the next report.
func (p *reporter) record(job *fsm.RepairJob, progress fsm.RepairProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entries[job.ID]
	if e == nil {
		e = &entry{reported: job.RepairProgress}
		p.entries[job.ID] = e
	}
	e.update = fsm.RepairUpdate{ID: job.ID, StepVersion: job.StepVersion, Step: job.Step, Progress: progress}
}

// forget drops the pending report of a job that has ended or leaves its step.
func (p *reporter) forget(id fsm.RepairID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.entries, id)
}

// advance moves a job to another step. It returns nil once the state machine has accepted the change, errJobChanged if
// the job was changed concurrently, or another refusal. It retries after network errors until ctx ends. A report of the
// old step that is still on its way does no harm: the state machine refuses its step version.
func (p *reporter) advance(ctx context.Context, job *fsm.RepairJob, step fsm.RepairStep,
	progress fsm.RepairProgress) error {
	p.forget(job.ID)
	update := fsm.RepairUpdate{ID: job.ID, StepVersion: job.StepVersion, Step: step, Progress: progress}
	for pause := retry; ; {
		if refusals, ok := p.propose(ctx, update); ok {
			return refusals[0]
		}
		if now, ok := p.r.cfg.Machine.State().Repair(job.ID); !ok || !now.Active() || now.StepVersion != job.StepVersion {
			return errJobChanged // possibly by this proposal, whose response was lost
		}
		if err := pause.Sleep(ctx); err != nil {
			return err
		}
	}
}

func (p *reporter) run() {
	for wait.Sleep(p.r.ctx, wait.UntilTick(reportPause)) == nil {
		if updates := p.pending(); len(updates) > 0 {
			if _, ok := p.propose(p.r.ctx, updates...); ok {
				p.answered(updates)
			}
		}
	}
}

// maxReport limits the jobs in one command. The remaining jobs go into the next one.
const maxReport = 1000

// pending collects the reports that are due.
func (p *reporter) pending() (updates []fsm.RepairUpdate) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	for _, e := range p.entries {
		unchanged := reflect.DeepEqual(e.update.Progress, e.reported)
		idle := !moved(e.update.Progress, e.reported)
		if unchanged || idle && now.Before(e.due) {
			continue
		}
		if updates = append(updates, e.update); len(updates) == maxReport {
			break
		}
	}
	return updates
}

// answered records that the state machine has seen the reports. They are not sent again, even if it refused them.
func (p *reporter) answered(updates []fsm.RepairUpdate) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, u := range updates {
		e := p.entries[u.ID]
		switch {
		case e == nil || e.update.StepVersion != u.StepVersion:
			continue // the job has ended, or left its step meanwhile
		case moved(u.Progress, e.reported):
			e.idleReports, e.due = 0, time.Time{}
		default:
			e.due = time.Now().Add(min(reportPause<<min(e.idleReports, 10), maxIdlePause))
			e.idleReports++
		}
		e.reported = u.Progress
	}
}

// propose proposes the updates once. refusals has one entry per update, which is nil if the update was accepted. ok is
// false if the outcome is unknown.
func (p *reporter) propose(ctx context.Context, updates ...fsm.RepairUpdate) (refusals []error, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	cfg := &p.r.cfg
	out, err := cfg.Propose(ctx, &fsm.UpdateRepairs{Node: cfg.Self, Incarnation: cfg.Incarnation, Items: updates,
		At: time.Now().UnixMilli()})
	if err == nil && out.Refusal == nil && len(out.Items) != len(updates) {
		err = fmt.Errorf("got %s for %s", phrase.Counted(len(out.Items), "result"), phrase.Counted(len(updates), "report"))
	}
	if err != nil {
		p.r.log.Debug("cannot report repair progress: retrying later", "jobs", len(updates), "error", err)
		return nil, false
	}
	refusals = make([]error, len(updates))
	for i, u := range updates {
		refusal := out.Refusal
		if refusal == nil {
			refusal = out.Items[i].Refusal
		}
		switch {
		case refusal == nil:
		case refusal.Code == fsm.CodeStaleStep, refusal.Code == fsm.CodeRepairEnded, refusal.Code == fsm.CodeUnknownRepair:
			refusals[i] = errJobChanged
		default:
			refusals[i] = refusal
			p.r.log.Warn("the metadata refused a repair progress report", "repair", uint64(u.ID), "step", u.Step, "reason",
				refusal.Message)
		}
	}
	return refusals, true
}

// retry is the backoff after a failure. Each goroutine uses its own copy.
var retry = wait.Backoff{Min: 100 * time.Millisecond, Max: 30 * time.Second}

// meter computes the rate over the last few seconds, for display. It is not safe for concurrent use.
type meter struct {
	at    time.Time
	bytes int64
	rate  float64
}

// update takes the total number of bytes so far and returns bytes per second.
func (m *meter) update(total int64, now time.Time) int64 {
	span := now.Sub(m.at).Seconds()
	if m.at.IsZero() || total < m.bytes {
		m.at, m.bytes = now, total
		return int64(m.rate)
	}
	if span < 0.5 {
		return int64(m.rate)
	}
	fresh := float64(total-m.bytes) / span
	if m.rate == 0 {
		m.rate = fresh
	} else {
		m.rate += (fresh - m.rate) * min(span/5, 1)
	}
	m.at, m.bytes = now, total
	if m.rate < 1 {
		m.rate = 0
	}
	return int64(m.rate)
}
