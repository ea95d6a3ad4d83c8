package repair

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/transport"
)

// transfer copies segments to a staging directory from several sources in parallel. The workers of each source take the
// next missing item, so each source sends as fast as it can. A transfer that ends early keeps the data received
// until then.
type transfer struct {
	// Set once.
	t    *task
	r    *Runner
	area *staging.Area
	own  *budget.Budget // of this node
	// epoch is the lease epoch to send to the sources, or 0 for any.
	epoch vtop.Epoch
	wg    sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced on every change
	// needed lists the incomplete segments, in order.
	needed  []*incoming
	sources map[vtop.NodeName]*source
	// busy counts the items that workers are processing.
	busy int
	// done counts the bytes received, and left those still missing. before is the value of done at the start.
	done, left, before int64
	moved              time.Time
	// halted is set if the transfer must end early. It says what the job does next.
	halted *decision
}

// incoming is one segment to receive. It is guarded by transfer.mu.
type incoming struct {
	transport.SealedSegment
	state incomingState
	m     *manifest.Manifest
	// missing lists the chunks that no worker has taken, and inFlight those being fetched. left counts the chunks not
	// yet written.
	missing  []int
	inFlight map[int]*flight
	left     int
	// refused maps each source that cannot serve the segment to its reason.
	refused map[vtop.NodeName]string
}

type incomingState uint8

const (
	isPending incomingState = iota
	isOpening               // its manifest is being fetched
	isOpen
	isFinishing
	isComplete
)

// flight is one chunk being fetched, by one source or, when it takes long, by two.
type flight struct {
	since time.Time
	by    []vtop.NodeName
}

// stealAfter is how long a chunk may be in flight before an idle source fetches it too.
const stealAfter = 5 * time.Second

// idleLimit is how long a transfer may receive nothing, although its rate allows it, before it lets another job run.
const idleLimit = 15 * time.Second

// idleTimeout returns idleLimit plus the time that the job's fixed rate needs for the chunks of all workers. A worker
// reserves a full chunk before it fetches it.
func (x *transfer) idleTimeout() time.Duration {
	if x.t.limit == nil {
		return idleLimit
	}
	asked := float64(chunkSize * (1 + len(x.sources)*x.r.cfg.PerSource))
	return idleLimit + time.Duration(asked/x.t.limit.Rate()*float64(time.Second))
}

// transfer fetches the segments that are not completely staged. ok is true once all are. Otherwise next says what the
// job waits for, or why it fails.
func (t *task) transfer(ctx context.Context, s jobState, area *staging.Area, segments []transport.SealedSegment,
	epoch vtop.Epoch) (next decision, ok bool) {
	x := &transfer{
		t: t, r: t.r, area: area, epoch: epoch, changed: make(chan struct{}), sources: map[vtop.NodeName]*source{},
		moved: time.Now(),
	}
	for _, seg := range t.unstaged(segments) {
		x.needed = append(x.needed,
			&incoming{SealedSegment: seg, refused: map[vtop.NodeName]string{}, inFlight: map[int]*flight{}})
		x.left += seg.Bytes
	}
	x.done = max(t.p.BytesTotal-x.left, 0)
	if len(x.needed) == 0 {
		return decision{}, true
	}
	x.before = x.done
	next, ok = x.run(ctx, s)
	if x.done > x.before {
		t.failures, t.moved = 0, time.Now()
	}
	t.p.BytesDone, t.p.BytesTotal = x.done, x.done+x.left
	return next, ok
}

// run starts the workers and supervises them until the transfer ends. Its results are those of task.transfer.
func (x *transfer) run(ctx context.Context, s jobState) (next decision, ok bool) {
	own, end := x.r.useOwnBudget()
	defer end()
	x.own = own
	own.Observe(x.r.cfg.Pressure())
	ctx, cancel := context.WithCancelCause(ctx)
	defer x.stop(cancel)
	x.refresh(ctx, s)
	x.reportProgress(s)
	measure, second := time.Tick(budget.StepTime), time.Tick(time.Second)
	for {
		x.mu.Lock()
		x.needed = slices.DeleteFunc(x.needed, func(in *incoming) bool { return in.state == isComplete })
		x.haltIfStuckLocked()
		halted, complete, changed := x.halted, len(x.needed) == 0, x.changed
		x.mu.Unlock()
		if halted != nil {
			return *halted, false
		}
		if complete {
			return decision{}, true
		}
		select {
		case <-changed:
		case <-measure:
			own.Observe(x.r.cfg.Pressure())
		case <-second:
			now, ok := x.t.state()
			if !ok || now.job.StepVersion != s.job.StepVersion {
				return decision{pause: shortPause}, false
			}
			x.refresh(ctx, now)
			x.reportProgress(now)
		case <-ctx.Done():
			return decision{}, false
		}
	}
}

// stop ends the workers and waits for them.
func (x *transfer) stop(cancel context.CancelCauseFunc) {
	cancel(errNoSource)
	x.wg.Wait()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, src := range x.sources {
		x.removeLocked(src)
	}
}

func (x *transfer) broadcastLocked() {
	close(x.changed)
	x.changed = make(chan struct{})
}

// haltLocked ends the transfer early. Only the first decision is kept.
func (x *transfer) haltLocked(next decision) {
	if x.halted == nil {
		x.halted = &next
		x.broadcastLocked()
	}
}

// haltIfStuckLocked ends a transfer whose workers are idle and cannot get the remaining segments.
func (x *transfer) haltIfStuckLocked() {
	if x.halted != nil || len(x.needed) == 0 || x.busy > 0 {
		return
	}
	if len(x.sources) == 0 {
		x.haltLocked(x.t.noSource())
		return
	}
	stuck := 0
	for _, in := range x.needed {
		if !x.refusedByAllLocked(in) {
			continue
		}
		if rg, ok := x.r.cfg.Machine.State().Range(x.t.rng); ok && in.End <= rg.LogStart {
			x.haltLocked(retryAfter(shortPause, "the log start has moved to %d", rg.LogStart))
			return
		}
		stuck++
	}
	if stuck == len(x.needed) || time.Since(x.moved) > x.idleTimeout() {
		x.haltLocked(decision{why: x.whyStuckLocked()})
	}
}

func (x *transfer) refusedByAllLocked(in *incoming) bool {
	for name := range x.sources {
		if in.refused[name] == "" {
			return false
		}
	}
	return true
}

func (x *transfer) whyRefused(in *incoming) string {
	var parts []string
	for name, why := range in.refused {
		parts = append(parts, fmt.Sprintf("node %q: %s", name, why))
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

// whyStuckLocked explains why the transfer makes no progress.
func (x *transfer) whyStuckLocked() string {
	var parts []string
	for name, s := range x.sources {
		if s.retry.Failures > 0 {
			parts = append(parts, fmt.Sprintf("node %q: %s", name, s.lastErr))
		}
	}
	if len(parts) > 0 {
		slices.Sort(parts)
		return "no source is sending data: " + strings.Join(parts, "; ")
	}
	for _, in := range x.needed {
		if x.refusedByAllLocked(in) {
			return fmt.Sprintf("no source has segment %d to %d: %s", in.Base, in.End, x.whyRefused(in))
		}
	}
	return "no data received recently"
}

// reportProgress passes the transfer's progress to the reporter.
func (x *transfer) reportProgress(s jobState) {
	x.mu.Lock()
	p := &x.t.p
	p.BytesDone, p.BytesTotal, p.ActiveSources = x.done, x.done+x.left, nil
	if len(x.needed) > 0 {
		p.CopiedTo = max(p.CopiedTo, x.needed[0].Base)
	}
	for _, name := range slices.Sorted(maps.Keys(x.sources)) {
		src := x.sources[name]
		if src.fresh > 0 {
			p.ActiveSources = append(p.ActiveSources, name)
		}
		src.fresh = 0
		if src.retry.Failures > 0 {
			p.LastError = fsm.Clip(fmt.Sprintf("node %q: %s", name, src.lastErr))
		}
	}
	p.ActiveSources = p.ActiveSources[:min(len(p.ActiveSources), fsm.MaxRepairSources)]
	switch {
	case time.Since(x.moved) > 2*time.Second+x.idleTimeout()-idleLimit:
		p.Waiting = fsm.Clip(x.whyStuckLocked())
	case x.done > x.before:
		p.Waiting = "" // the previous reason is kept until data arrives
	}
	p.BytesPerSecond = x.t.meter.update(x.done, time.Now())
	reported := *p // copy it, because the workers keep changing p
	x.mu.Unlock()
	x.t.r.report.record(s.job, reported)
}
