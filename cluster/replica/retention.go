package replica

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/retention"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// retain applies retention by time and by size: it moves the log start past the oldest sealed segments. A segment's
// age counts from when it was sealed. Retention by size keeps at least the configured bytes, with the exception that
// limitWatch describes. Nothing expires by time while the clock is not trusted.
//
// Segments that a running repair has yet to copy are kept; the metadata checks that again, because a repair may begin
// at any moment. So are segments from the oldest open transaction on and, unless a disk is full, an imports.Backlog.
// With dropTier, all tiered segments are deleted. The result says when to call retain again.
func (e *Engine) retain(ctx context.Context, st *fsm.State, rg *fsm.Range, ld *leadership, cfg topicconfig.Config,
	dropTier bool, hold hold) (next alarm) {
	limits := retention.Total(cfg, ld.slot.limit.oversize(cfg, e.lacksSpace(rg)))
	lastSealed, ok := lastSealTime(st, rg)
	if !ok {
		return next
	}
	clock, doubt := e.cfg.Expiry()
	start, left := rg.Start(), rg.Tier.Bytes+bytesAbove(ld.log, rg.LogStart)
	if rg.Tiered() && dropTier {
		start, left, next.busy = rg.LogStart, left-rg.Tier.Bytes, true
	}
	limit := min(rg.Floor, max(hold.until, rg.LogStart), ld.log.Stable())
	backlog := imports.BacklogOf(st, rg, start, cfg.SegmentBytes)
	for seg := range sealedAbove(st, rg, start) {
		old := doubt == nil && limits.TooOld(clock.Now.Sub(time.UnixMilli(seg.SealedAt)))
		many := limits.TooMuch(seg.Bytes, left)
		next.busy = next.busy || old || many
		if cfg.RetentionTime >= 0 {
			next.expiry = time.UnixMilli(seg.SealedAt).Add(cfg.RetentionTime)
		}
		if !old && !many || seg.End > limit {
			break
		}
		start, left = seg.End, left-seg.Bytes
		backlog.Expire(seg.End, seg.Bytes)
	}
	if start > rg.Start() && e.fullDisk(rg) == "" {
		start = backlog.Limit(start, func(from vtop.Offset) vtop.Offset {
			next, _ := e.NextRecord(ctx, ld.r, from)
			return next
		})
	}
	if start > rg.Start() {
		move := e.deletion(ctx, ld, start)
		move.Retention = true
		if start > hold.overtakes {
			move.Overtakes = fsm.Clip(hold.why)
		}
		if ld.propose(ctx, move) {
			e.log.Info("retention moved the log start", "range", st.RangeName(ld.r), "from", rg.Start(), "to", start,
				"overtakes", move.Overtakes)
		}
	}
	if doubt != nil || lastSealed.Sub(clock.Now) > wallclock.Tolerance {
		next.busy = true
		if doubt == nil && clock.Proven {
			e.limitSealTimes(ctx, ld, lastSealed, clock.Now)
		}
	}
	return next
}

// sealedPart is what retention needs to know of a tiered or catalogued segment.
type sealedPart struct {
	End             vtop.Offset
	Bytes, SealedAt int64
}

// sealedAbove iterates over the tiered segments that end above an offset, and then over the catalogue.
func sealedAbove(st *fsm.State, rg *fsm.Range, start vtop.Offset) iter.Seq[sealedPart] {
	return func(yield func(sealedPart) bool) {
		for seg := range st.TieredFrom(rg.ID, start) {
			if !yield(sealedPart{seg.End, seg.Bytes, seg.SealedAt}) {
				return
			}
		}
		for seg := range st.Catalogue(rg.ID) {
			if !yield(sealedPart{seg.End, seg.Bytes, seg.SealedAt}) {
				return
			}
		}
	}
}

// lastSealTime returns the latest seal time of the catalogue and of the first tiered segment, which retention waits
// for. Seal times never decrease along a catalogue.
func lastSealTime(st *fsm.State, rg *fsm.Range) (at time.Time, ok bool) {
	if first, tiered := st.TieredAt(rg.ID, 0); tiered {
		at, ok = time.UnixMilli(first.SealedAt), true
	}
	if last, sealed := st.LastSegment(rg.ID); sealed && (!ok || last.SealedAt > at.UnixMilli()) {
		at, ok = time.UnixMilli(last.SealedAt), true
	}
	return at, ok
}

// deletion returns the command that moves the log start, with the fields that the feature level allows.
func (e *Engine) deletion(ctx context.Context, ld *leadership, start vtop.Offset) *fsm.MoveLogStart {
	move, level := &fsm.MoveLogStart{Range: ld.r, Epoch: ld.epoch, Start: start}, e.machine.State().Cluster().Level
	if feature.Enabled(feature.UnreadRecords, level) {
		move.At = e.cfg.Now().UnixMilli()
	}
	if feature.Enabled(feature.EmptyOffsets, level) {
		move.Empty = e.EmptyOffsets(ctx, ld.r, start)
	}
	return move
}

// fullDisk returns a message that names a replica's node whose disk is nearly full, or "" if all have space.
func (e *Engine) fullDisk(rg *fsm.Range) string {
	for _, rep := range rg.Replicas {
		if rep.Node == e.self && e.store.Admits() != nil || rep.Node != e.self && e.cfg.DiskFull(rep.Node) {
			return fmt.Sprintf("the disk of node %q is nearly full", rep.Node)
		}
	}
	return ""
}

// watchLimit runs on every replica, so that the next leader knows of a lowered limit too. It reports whether such a
// limit applies, because the leader's log end may be reported later.
//
// Only a committed segment can be deleted, and full followers may lack its last records. They then take them from the
// reserve of their disks. So do the voters of a range that moves, up to the settle mark, because a voter can leave only
// if the others have its records.
func (e *Engine) watchLimit(st *fsm.State, rg *fsm.Range, s *slot, log *storage.Log) (lowered bool) {
	deleting := false
	if topic, ok := st.Topic(rg.ID.Topic); ok {
		oversize := s.limit.oversize(topicconfig.Parse(topic.Settings()), e.lacksSpace(rg))
		lowered = oversize < retention.NoOversize
		deleting = lowered &&
			slices.ContainsFunc(log.Segments(), func(seg storage.SegmentInfo) bool {
				return sizeAtLeader(seg, rg) > oversize
			})
	}
	_, votes := rg.VoterOn(e.self)
	log.FollowIntoReserve(deleting || votes && !onTarget(rg) && log.End() < rg.SettleMark)
	return lowered
}

// sizeAtLeader estimates a segment's size in the leader's log. The records that a follower's tail lacks count twice
// its average, because too low an estimate would keep the disks full.
func sizeAtLeader(seg storage.SegmentInfo, rg *fsm.Range) int64 {
	has := rg.AllGaps().Count(seg.Base, seg.End)
	if seg.State != storage.SegmentTail || has == 0 {
		return seg.Bytes
	}
	return seg.Bytes + 2*rg.AllGaps().Count(seg.End, rg.LogEnd)*(seg.Bytes/has)
}

// lacksSpace reports whether full disks would keep a range from taking writes while this node leads it.
func (e *env) lacksSpace(rg *fsm.Range) bool {
	voters, full := 0, 0
	for _, rep := range rg.Replicas {
		if rep.Role == fsm.Learner {
			continue
		}
		if voters++; rep.Node != e.self && e.cfg.DiskFull(rep.Node) {
			full++
		}
	}
	return retention.LacksSpace(e.store.Admits() != nil, voters, full)
}

// limitWatch detects that an operator lowers retention.bytes while full disks keep the range from taking writes.
//
// A segment is normally deleted only when the later ones hold the configured bytes. A range that takes no writes never
// gets there, so a segment that grew under the old limit would keep the disks full. It is deleted entirely instead,
// although it has the newest records. A full disk alone, or a lower limit alone, never has this effect.
type limitWatch struct {
	mu sync.Mutex
	// last is the limit at the previous call, if known is set.
	last           int64
	known, lowered bool
}

// begin records the first limit. An operator may lower it before the first round of duties.
func (w *limitWatch) begin(topic *fsm.Topic) {
	w.mu.Lock()
	known := w.known
	w.mu.Unlock()
	if !known {
		w.oversize(topicconfig.Parse(topic.Settings()), false)
	}
}

// oversize returns the size above which a segment is deleted regardless of the bytes that remain.
func (w *limitWatch) oversize(cfg topicconfig.Config, lacksSpace bool) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := cfg.RetentionBytes
	if limit < 0 {
		limit = math.MaxInt64
	}
	w.lowered = lacksSpace && w.known && (limit < w.last || w.lowered && limit == w.last)
	w.last, w.known = limit, true
	if w.lowered {
		return retention.Oversize(cfg)
	}
	return retention.NoOversize
}

// hold describes which records retention keeps for the repairs of a range.
type hold struct {
	// until is the offset at which retention must stop, because a repair has yet to copy the records from there on.
	until vtop.Offset
	// Retention does not wait for a repair that has stalled, or while a disk is full; the field why gives the reason.
	// overtakes is the lowest offset that such a repair has yet to copy. Retention may delete past it.
	overtakes vtop.Offset
	why       string
}

// repairWatch detects repairs that make no progress. A repair's progress is stored in the metadata, so after a
// failover the new leader keeps the same segments for it. Until the new leader sees progress, the time without any
// counts from the repair's last report.
type repairWatch struct {
	mu   sync.Mutex
	seen map[fsm.RepairID]watchedRepair
}

type repairProgress struct {
	step        uint64
	copiedTo    vtop.Offset
	done, total int64
}

// watchedRepair has the progress of a repair, and the time at which this leader first saw it.
type watchedRepair struct {
	repairProgress
	since time.Time
	// reported is the time of the last report of a repair that has not moved under this leader, or zero.
	reported time.Time
}

// minStall is how long a leader must itself have seen no progress before it believes the time of a repair's last
// report. That time is from the clock of the destination, which may be wrong. A healthy repair reports every second.
const minStall = 5 * time.Second

// stalled reports whether the last progress is at least limit ago. wall is zero while the wall clock is not trusted.
func (w watchedRepair) stalled(now, wall time.Time, limit time.Duration) bool {
	seen := now.Sub(w.since)
	return seen >= limit || seen >= minStall && !w.reported.IsZero() && wall.Sub(w.reported) >= limit
}

// check compares the progress of a range's repairs with the previous call. Retention stops waiting for a repair when a
// disk is full, or when the repair's last progress is at least limit ago.
func (w *repairWatch) check(st *fsm.State, rg *fsm.Range, now, wall time.Time, limit time.Duration,
	full string) hold {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := hold{until: math.MaxInt64, overtakes: math.MaxInt64}
	seen := map[fsm.RepairID]watchedRepair{}
	for job := range st.ActiveRepairs(rg.ID) {
		if !job.Keeps() {
			continue
		}
		progress := repairProgress{job.StepVersion, job.CopiedTo, job.BytesDone, job.BytesTotal}
		p, known := w.seen[job.ID]
		if !known || p.repairProgress != progress {
			p = watchedRepair{repairProgress: progress, since: now}
		}
		if !known && job.Created < rg.GrantIndex {
			p.reported = time.UnixMilli(job.UpdatedAt)
		}
		seen[job.ID] = p
		switch {
		case full != "":
			out.overtakes, out.why = min(out.overtakes, job.CopiedTo), full
		case p.stalled(now, wall, limit):
			out.overtakes = min(out.overtakes, job.CopiedTo)
			out.why = fmt.Sprintf("repair %d to node %q made no progress for %s", job.ID, job.Destination, limit)
		default:
			out.until = min(out.until, job.CopiedTo)
		}
	}
	w.seen = seen
	return out
}

// limitSealTimes corrects seal times in the future, which come from a clock that was ahead. Otherwise retention by time
// would keep these segments, and all later ones, until that time.
func (e *Engine) limitSealTimes(ctx context.Context, ld *leadership, last, now time.Time) {
	if ld.propose(ctx, &fsm.LimitSealTimes{Range: ld.r, Epoch: ld.epoch, Latest: now.UnixMilli()}) {
		e.log.Warn("segments had a seal time in the future: they count as sealed now", "range", e.name(ld.r),
			"sealed_at", last.UTC(), "now", now.UTC())
	}
}

// bytesAbove returns the size of the segments with records at or above start. It ignores older segments that are not
// unlinked yet: counting them would make retention keep less than configured.
func bytesAbove(log *storage.Log, start vtop.Offset) (size int64) {
	for _, s := range log.Segments() {
		if s.End > start || s.State == storage.SegmentTail {
			size += s.Bytes
		}
	}
	return size
}
