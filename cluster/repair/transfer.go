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

// transfer brings segments into a staging from several sources at once. The workers of each source take what is missing
// next, so that each gives as fast as it can. It ends with a halt; what was received by then stays.
type transfer struct {
	// Set once.
	t    *task
	r    *Runner
	area *staging.Area
	// epoch is the lease's under which the sources are asked; 0 for any.
	epoch vtop.Epoch
	wg    sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when something moved
	// wanted are the segments that are not whole yet, in order.
	wanted  []*incoming
	sources map[vtop.NodeName]*source
	// busy are the items in the workers' hands.
	busy int
	// done and left are bytes that are here and that are missing; before is done at the beginning.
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
	// haltWait: nothing moves; again after a pause.
	haltWait haltKind = iota
	// haltWhole: all segments are whole.
	haltWhole
	// haltFailed: no repeat helps.
	haltFailed
)

// incoming is one segment on its way. Under transfer.mu.
type incoming struct {
	transport.SealedSegment
	state incomingState
	m     *manifest.Manifest
	// missing are the chunks that nobody fetches; flying those that somebody does; left how many are not written.
	missing []int
	flying  map[int]*flight
	left    int
	// refused are the sources that do not give it, with why.
	refused map[vtop.NodeName]string
}

type incomingState uint8

const (
	isPending incomingState = iota
	isOpening               // its manifest is being fetched
	isOpen
	isFinishing
	isWhole
)

// flight is one chunk being fetched, by one source or, when it takes long, by two.
type flight struct {
	since time.Time
	by    []vtop.NodeName
}

// stealAfter is how long a chunk may be on its way before an idle source fetches it too.
const stealAfter = 5 * time.Second

// idleLimit is how long a transfer may bring nothing before it gives up its turn, where its rate would let it bring
// something.
const idleLimit = 15 * time.Second

// patience is idleLimit and the time that the job's own rate needs for what all workers have asked for: each chunk is
// paid for as a whole before it is fetched.
func (x *transfer) patience() time.Duration {
	if x.t.limit == nil {
		return idleLimit
	}
	asked := float64(chunkSize * (1 + len(x.sources)*x.r.cfg.PerSource))
	return idleLimit + time.Duration(asked/x.t.limit.rate*float64(time.Second))
}

// transfer fetches the segments that are not whole in the staging.
func (t *task) transfer(ctx context.Context, s scene, area *staging.Area, segments []transport.SealedSegment,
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
		x.wanted = append(x.wanted,
			&incoming{SealedSegment: seg, refused: map[vtop.NodeName]string{}, flying: map[int]*flight{}})
		x.left += seg.Bytes
	}
	x.done = max(t.p.BytesTotal-x.left, 0)
	if len(x.wanted) == 0 {
		return halt{kind: haltWhole}
	}
	x.before = x.done
	h := x.run(ctx, s)
	if x.done > x.before {
		t.failures, t.moved = 0, time.Now()
	}
	t.p.BytesDone, t.p.BytesTotal = x.done, x.done+x.left
	return h
}

// run lets the sources work and looks after them.
func (x *transfer) run(ctx context.Context, s scene) halt {
	ctx, cancel := context.WithCancelCause(ctx)
	defer x.stop(cancel)
	defer x.r.useBudget()()
	x.refresh(ctx, s)
	x.tell(s)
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
			now, ok := x.t.look()
			if !ok || now.job.StepVersion != s.job.StepVersion {
				return halt{kind: haltWait, pause: shortPause}
			}
			x.refresh(ctx, now)
			x.tell(now)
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

// halt ends the transfer, for the first reason that comes.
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

// verdictLocked says whether, and why, the transfer is over.
func (x *transfer) verdictLocked() *halt {
	x.wanted = slices.DeleteFunc(x.wanted, func(in *incoming) bool { return in.state == isWhole })
	switch {
	case x.halted != nil:
		return x.halted
	case len(x.wanted) == 0:
		return &halt{kind: haltWhole}
	case x.busy > 0:
		return nil
	case len(x.sources) == 0:
		return x.noSourceLocked()
	}
	stuck := 0
	for _, in := range x.wanted {
		if !x.refusedByAllLocked(in) {
			continue
		}
		if rg, ok := x.r.cfg.Machine.State().Range(x.t.rng); ok && in.End <= rg.LogStart {
			return &halt{why: fmt.Sprintf("the log start has moved to %d", rg.LogStart), pause: shortPause}
		}
		stuck++
	}
	if stuck == len(x.wanted) || time.Since(x.moved) > x.patience() {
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

// whyStuckLocked says why nothing moves.
func (x *transfer) whyStuckLocked() string {
	var parts []string
	for name, s := range x.sources {
		if s.lastErr != "" && s.failures > 0 {
			parts = append(parts, fmt.Sprintf("node %q: %s", name, s.lastErr))
		}
	}
	if len(parts) > 0 {
		slices.Sort(parts)
		return "no source gives anything: " + strings.Join(parts, "; ")
	}
	for _, in := range x.wanted {
		if x.refusedByAllLocked(in) {
			return fmt.Sprintf("no source has segment %d to %d: %s", in.Base, in.End, x.whyRefused(in))
		}
	}
	return "nothing came for a while"
}

// tell reports how far it is.
func (x *transfer) tell(s scene) {
	x.mu.Lock()
	p := &x.t.p
	p.BytesDone, p.BytesTotal, p.ActiveSources = x.done, x.done+x.left, nil
	if len(x.wanted) > 0 {
		p.CopiedTo = max(p.CopiedTo, x.wanted[0].Base)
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
	case time.Since(x.moved) > 2*time.Second+x.patience()-idleLimit:
		p.Waiting = fsm.Clip(x.whyStuckLocked())
	case x.done > x.before:
		p.Waiting = "" // until then it waits for what it waited for
	}
	p.BytesPerSecond = x.t.meter.look(x.done, time.Now())
	told := *p // the workers go on changing the other one
	x.mu.Unlock()
	x.t.r.report.tell(s.job, told)
}
