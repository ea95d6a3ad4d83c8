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
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/transport"
)

// transfer copies segments to a staging directory from several sources in parallel. The workers of each source take the
// next missing item, so each source sends as fast as it can. A transfer ends with a halt, and keeps the data received
// until then.
type transfer struct {
	// Set once.
	t    *task
	r    *Runner
	area *staging.Area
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
	halted             *halt
}

// halt is why a transfer ended.
type halt struct {
	kind  haltKind
	why   string
	pause time.Duration
}

type haltKind uint8

const (
	// haltWait: no progress is possible now; retry after a pause.
	haltWait haltKind = iota
	// haltComplete: all segments are complete.
	haltComplete
	// haltFailed: a retry cannot help.
	haltFailed
)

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

// transfer fetches the segments that are not completely staged.
func (t *task) transfer(ctx context.Context, s jobState, area *staging.Area, segments []transport.SealedSegment,
	epoch vtop.Epoch) halt {
	x := &transfer{
		t: t, r: t.r, area: area, epoch: epoch, changed: make(chan struct{}), sources: map[vtop.NodeName]*source{},
		moved: time.Now(),
	}
	have := map[vtop.Offset]staging.Segment{}
	for _, seg := range area.Segments() {
		have[seg.Base] = seg
	}
	for _, seg := range segments {
		got := have[seg.Base]
		if got.Complete && got.Root == seg.Root {
			continue
		}
		x.needed = append(x.needed,
			&incoming{SealedSegment: seg, refused: map[vtop.NodeName]string{}, inFlight: map[int]*flight{}})
		x.left += seg.Bytes
	}
	x.done = max(t.p.BytesTotal-x.left, 0)
	if len(x.needed) == 0 {
		return halt{kind: haltComplete}
	}
	x.before = x.done
	h := x.run(ctx, s)
	if x.done > x.before {
		t.failures, t.moved = 0, time.Now()
	}
	t.p.BytesDone, t.p.BytesTotal = x.done, x.done+x.left
	return h
}

// run starts the workers and supervises them until the transfer ends.
func (x *transfer) run(ctx context.Context, s jobState) halt {
	ctx, cancel := context.WithCancelCause(ctx)
	defer x.stop(cancel)
	defer x.r.useBudget()()
	x.refresh(ctx, s)
	x.reportProgress(s)
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for {
		x.mu.Lock()
		h, changed := x.verdictLocked(), x.changed
		x.mu.Unlock()
		if h != nil {
			return *h
		}
		select {
		case <-changed:
		case <-second.C:
			now, ok := x.t.state()
			if !ok || now.job.StepVersion != s.job.StepVersion {
				return halt{kind: haltWait, pause: shortPause}
			}
			x.refresh(ctx, now)
			x.reportProgress(now)
		case <-ctx.Done():
			return halt{kind: haltWait}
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

// halt ends the transfer. Only the first reason is kept.
func (x *transfer) halt(h halt) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.haltLocked(h)
}

func (x *transfer) haltLocked(h halt) {
	if x.halted == nil {
		x.halted = &h
		x.broadcastLocked()
	}
}

// verdictLocked returns why the transfer has ended, or nil if it continues.
func (x *transfer) verdictLocked() *halt {
	x.needed = slices.DeleteFunc(x.needed, func(in *incoming) bool { return in.state == isComplete })
	switch {
	case x.halted != nil:
		return x.halted
	case len(x.needed) == 0:
		return &halt{kind: haltComplete}
	case x.busy > 0:
		return nil
	case len(x.sources) == 0:
		return x.noSourceLocked()
	}
	stuck := 0
	for _, in := range x.needed {
		if !x.refusedByAllLocked(in) {
			continue
		}
		if rg, ok := x.r.cfg.Machine.State().Range(x.t.rng); ok && in.End <= rg.LogStart {
			return &halt{why: fmt.Sprintf("the log start has moved to %d", rg.LogStart), pause: shortPause}
		}
		stuck++
	}
	if stuck == len(x.needed) || time.Since(x.moved) > x.idleTimeout() {
		return &halt{kind: haltWait, why: x.whyStuckLocked()}
	}
	return nil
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
		if s.lastErr != "" && s.failures > 0 {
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
		if src.lastErr != "" && src.failures > 0 {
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
