package repair

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/fsm"
)

// Counts are totals of this process.
type Counts struct {
	// Chunks and Bytes count the data that was received and verified.
	Chunks, Bytes int64
	// DroppedSources counts the sources that sent data that failed verification.
	DroppedSources int64
}

// Status describes the runner's current activity, for display. The progress of a job is in the job itself.
type Status struct {
	// Running lists the jobs that are working. Waiting lists those that are paused or queued.
	Running, Waiting []fsm.RepairID
	// Budget is this node's current transfer limit in bytes per second. Pressure is the client load that it is based
	// on, or -1 if unknown.
	Budget   int64
	Pressure int
	// Sources lists the nodes that are sending data.
	Sources []SourceStatus
	Counts  Counts
}

// SourceStatus is one source in use.
type SourceStatus struct {
	Node     vtop.NodeName
	Budget   int64
	Pressure int
}

// Status returns the runner's current activity.
func (r *Runner) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := Status{Budget: int64(r.own.Rate()), Pressure: r.own.Pressure(), Counts: r.counts}
	for job := range r.cfg.Machine.State().RepairsTo(r.cfg.Self) {
		if t := r.tasks[job.ID]; t != nil && t.running {
			out.Running = append(out.Running, job.ID)
		} else {
			out.Waiting = append(out.Waiting, job.ID)
		}
	}
	for name, s := range r.sources {
		out.Sources = append(out.Sources, SourceStatus{name, int64(s.Rate()), s.Pressure()})
	}
	return out
}

func (r *Runner) count(fn func(*Counts)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn(&r.counts)
}

// sharedBudget is the budget of one source for as long as a transfer uses it.
type sharedBudget struct {
	*budget.Budget
	users int
}

// budgetOf returns the budget of a source. Release it with releaseBudget.
func (r *Runner) budgetOf(node vtop.NodeName) *budget.Budget {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sources[node]
	if s == nil {
		s = &sharedBudget{Budget: budget.New()}
		r.sources[node] = s
	}
	s.users++
	return s.Budget
}

func (r *Runner) releaseBudget(node vtop.NodeName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.sources[node]; s != nil {
		if s.users--; s.users == 0 {
			delete(r.sources, node)
		}
	}
}

// useBudget makes this node's budget follow its pressure until end is called. When the last user ends, the budget is
// reset and the buffers are freed.
func (r *Runner) useBudget() (end func()) {
	r.budgetMu.Lock()
	defer r.budgetMu.Unlock()
	if r.budgetUsers++; r.budgetUsers == 1 {
		r.own.Observe(r.cfg.Pressure())
		stop := make(chan struct{})
		r.budgetStop = stop
		r.goroutine(func() { r.followPressure(stop) })
	}
	return func() {
		r.budgetMu.Lock()
		defer r.budgetMu.Unlock()
		if r.budgetUsers--; r.budgetUsers == 0 {
			close(r.budgetStop)
			r.own.Reset()
			r.buffers.drop()
		}
	}
}

func (r *Runner) followPressure(stop <-chan struct{}) {
	tick := time.NewTicker(budget.StepTime)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.own.Observe(r.cfg.Pressure())
		case <-stop:
			return
		case <-r.ctx.Done():
			return
		}
	}
}
