package replica

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// retain moves the log start over catalogued segments that are too old by the time of their sealing, or too many by
// their bytes, keeping at least the configured bytes. Nothing is too old by a clock that is in doubt. What a running
// repair still has to copy stays; the metadata checks that again, since a repair may begin at any moment.
func (e *Engine) retain(ctx context.Context, st *fsm.State, rg *fsm.Range, ld *leadership, cfg topicconfig.Config) {
	clock, doubt := e.cfg.Expiry()
	hold := ld.repairs.look(st, ld.r, time.Now(), e.cfg.RepairHold, e.fullDisk(rg))
	start, left := rg.LogStart, bytesAbove(ld.log, rg.LogStart)
	for seg := range st.Catalogue(ld.r) {
		if seg.Base < rg.LogStart && seg.End <= rg.LogStart {
			continue
		}
		old := doubt == nil && cfg.RetentionTime >= 0 && clock.Now.Sub(time.UnixMilli(seg.SealedAt)) > cfg.RetentionTime
		many := cfg.RetentionBytes >= 0 && left-seg.Bytes >= cfg.RetentionBytes
		if !old && !many || seg.End > min(rg.Floor, hold.until) {
			break
		}
		start, left = seg.End, left-seg.Bytes
	}
	if start > rg.LogStart {
		move := &fsm.MoveLogStart{Range: ld.r, Epoch: ld.epoch, Start: start, Retention: true}
		if start > hold.given {
			move.Overtakes = fsm.Clip(hold.why)
		}
		if ld.duty(ctx, move) {
			e.log.Info("retention moved the log start", "range", st.RangeName(ld.r), "from", rg.LogStart, "to", start,
				"overtakes", move.Overtakes)
		}
	}
	if doubt == nil && clock.Proven {
		e.limitSealTimes(ctx, st, ld, clock.Now)
	}
}

// fullDisk names a replica of the range whose disk is nearly full; empty if there is none.
func (e *Engine) fullDisk(rg *fsm.Range) string {
	for _, rep := range rg.Replicas {
		if rep.Node == e.self && e.store.Admits() != nil || rep.Node != e.self && e.cfg.DiskFull(rep.Node) {
			return fmt.Sprintf("the disk of node %q is nearly full", rep.Node)
		}
	}
	return ""
}

// hold is what retention leaves to the repairs of a range.
type hold struct {
	// until is where the first repair that retention waits for goes on to copy.
	until vtop.Offset
	// given is the same for the repairs that retention does not wait for, and why says why it does not.
	given vtop.Offset
	why   string
}

// repairWatch notices repairs that make no progress. The progress itself is in the metadata, so a new leader goes on
// holding what the last one held, and only begins to count again.
type repairWatch struct {
	mu   sync.Mutex
	seen map[fsm.RepairID]repairProgress
}

type repairProgress struct {
	step        uint64
	copiedTo    vtop.Offset
	done, total int64
	since       time.Time
}

// look compares the repairs of a range with what they were at the last look. Retention waits for each until it has made
// no progress for limit, or until a disk is full.
func (w *repairWatch) look(st *fsm.State, r vtop.Range, now time.Time, limit time.Duration, full string) hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := hold{until: math.MaxInt64, given: math.MaxInt64}
	seen := map[fsm.RepairID]repairProgress{}
	for job := range st.ActiveRepairs(r) {
		if !job.Keeps() {
			continue
		}
		p := repairProgress{job.StepVersion, job.CopiedTo, job.BytesDone, job.BytesTotal, now}
		before := w.seen[job.ID]
		if p.since = before.since; p != before {
			p.since = now
		}
		seen[job.ID] = p
		switch {
		case full != "":
			out.given, out.why = min(out.given, job.CopiedTo), full
		case now.Sub(p.since) >= limit:
			out.given = min(out.given, job.CopiedTo)
			out.why = fmt.Sprintf("repair %d to node %q made no progress for %s", job.ID, job.Destination, limit)
		default:
			out.until = min(out.until, job.CopiedTo)
		}
	}
	w.seen = seen
	return out
}

// limitSealTimes corrects segments that seem to have been sealed in the future, by a clock that was ahead: retention by
// time would not touch them, nor any segment after them, until that time has come.
func (e *Engine) limitSealTimes(ctx context.Context, st *fsm.State, ld *leadership, now time.Time) {
	last, ok := st.LastSegment(ld.r) // seal times never decrease along a range
	if !ok || time.UnixMilli(last.SealedAt).Sub(now) <= wallclock.Tolerance {
		return
	}
	if ld.duty(ctx, &fsm.LimitSealTimes{Range: ld.r, Epoch: ld.epoch, Latest: now.UnixMilli()}) {
		e.log.Warn("segments had a seal time in the future: they count as sealed now", "range", st.RangeName(ld.r),
			"sealed_at", time.UnixMilli(last.SealedAt).UTC(), "now", now.UTC())
	}
}

// bytesAbove is the size of the segments that hold anything at or above the log start. What is below it and not yet
// unlinked does not count: it would have retention keep less than was asked for.
func bytesAbove(log *storage.Log, start vtop.Offset) (size int64) {
	for _, s := range log.Segments() {
		if s.End > start || s.State == storage.SegmentTail {
			size += s.Bytes
		}
	}
	return size
}
