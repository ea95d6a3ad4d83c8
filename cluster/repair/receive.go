package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/cluster/internal/repairwait"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/transport"
)

// transferring copies all listed segments to the staging directory.
func (t *task) transferring(ctx context.Context, s jobState) decision {
	if s.job.Holes {
		return t.fillHoles(ctx, s)
	}
	if next, ok := t.skipCopy(s); ok {
		return next
	}
	if next, ok := t.receive(ctx, s); !ok {
		return t.failIfStalled(next)
	}
	return to(fsm.RepairAdopting)
}

// receive copies the listed segments that are missing. ok is true once all are staged. It requests the list again if
// the leader has changed, the log start has passed a missing segment, or compaction has replaced a listed one.
func (t *task) receive(ctx context.Context, s jobState) (next decision, ok bool) {
	if t.list == nil || t.list.Epoch != s.rg.Lease.Epoch || t.copiedTo() < s.rg.LogStart || t.listReplaced(s.st) {
		if next, ok := t.askList(ctx, s, false); !ok {
			return next, false
		}
	}
	if len(t.list.Segments) == 0 {
		return decision{}, true
	}
	area, err := t.r.cfg.Store.Stage(t.rng)
	if errors.Is(err, vtop.ErrNotReady) {
		return decision{}, true // the staged segments are already adopted
	} else if err != nil {
		return t.diskFailed(err), false
	}
	own, end := t.r.useOwnBudget()
	defer end()
	if err := t.takeLocal(ctx, s, area, own); err != nil {
		return t.diskFailed(err), false
	}
	if next, ok = t.transfer(ctx, s, area, t.list.Segments, t.list.Epoch); ok {
		t.p.CopiedTo = t.list.SealedEnd
	}
	return next, ok
}

// listReplaced reports whether compaction has replaced a listed segment that is not staged yet.
func (t *task) listReplaced(st *fsm.State) bool {
	return slices.ContainsFunc(t.unstaged(t.list.Segments), func(seg transport.SealedSegment) bool {
		now, ok := st.SegmentAt(t.rng, seg.Base)
		return ok && now.Root != seg.Root
	})
}

// shortPause is the pause before a step continues that has nothing to wait for.
const shortPause = 50 * time.Millisecond

// diskFailed makes the job wait because of an error of this node's disk.
func (t *task) diskFailed(err error) decision {
	t.p.LastError = fsm.Clip(err.Error())
	if errors.Is(err, vtop.ErrNoSpace) {
		return waiting("the disk of this node is full: %v", err)
	}
	return waiting("the disk of this node failed: %v", err)
}

// takeLocal reuses the listed segments that are intact on this disk, in the lost replica's directory or in one that was
// set aside. It runs once per task.
func (t *task) takeLocal(ctx context.Context, s jobState, area *staging.Area, own *budget.Budget) error {
	if t.tookLocal {
		return nil
	}
	missing := t.unstaged(t.list.Segments)
	taken, reportedAt := 0, time.Now()
	for i, seg := range missing {
		if time.Since(reportedAt) > reportPause {
			reportedAt = time.Now()
			t.p.Waiting = fmt.Sprintf("%s on this node's disk: %d of %d checked", repairwait.Scanning,
				len(t.list.Segments)-len(missing)+i, len(t.list.Segments))
			t.r.report.record(s.job, t.p)
		}
		rate := own.Rate()
		if t.limit != nil {
			rate = t.limit.Rate()
		}
		got, err := area.TakeLocal(ctx, int64(rate), []staging.Ref{refOf(seg)})
		if err != nil {
			return err
		}
		if len(got) > 0 {
			taken++
			t.p.BytesTotal = max(t.p.BytesTotal-seg.Bytes, 0) // no need to copy it
		}
		own.Observe(t.r.cfg.Pressure())
	}
	t.tookLocal, t.p.Waiting = true, ""
	if taken > 0 {
		t.log.Info("reusing intact segments from this node's disk", "segments", taken, "of", len(t.list.Segments))
	}
	return nil
}

// staged lists the staged segments. It returns nil if the staging directory cannot be opened now.
func (t *task) staged() []staging.Segment {
	area, err := t.r.cfg.Store.Stage(t.rng)
	if err != nil {
		return nil
	}
	return area.Segments()
}

// unstaged returns a copy of segments without those that are completely staged.
func (t *task) unstaged(segments []transport.SealedSegment) []transport.SealedSegment {
	complete := map[vtop.Offset][32]byte{}
	for _, seg := range t.staged() {
		if seg.Complete {
			complete[seg.Base] = seg.Root
		}
	}
	return slices.DeleteFunc(slices.Clone(segments), func(seg transport.SealedSegment) bool {
		return complete[seg.Base] == seg.Root
	})
}

// adopting atomically turns the staged segments into the log of a new replica (I11).
func (t *task) adopting(ctx context.Context, s jobState) decision {
	if next, ok := t.skipCopy(s); ok {
		t.r.cfg.Wake(t.rng)
		return next
	}
	// After a restart, the task asks the leader and the sources again. Staged data is not fetched twice.
	if next, ok := t.receive(ctx, s); !ok {
		return t.failIfStalled(next)
	}
	rep, ok := s.rg.On(t.r.cfg.Self)
	if !ok {
		_, why := t.leader(s)
		return t.failIfStalled(decision{routine: true,
			why: cmp.Or(why, fmt.Sprintf("the leader %q has not added the replica yet", s.rg.Lease.Holder))})
	}
	if len(t.list.Segments) == 0 {
		// The range has no sealed segments. The engine creates an empty directory, and the leader replicates all
		// records.
		return to(fsm.RepairCatchingUp)
	}
	if _, err := t.r.cfg.Store.Adopt(t.rng, rep.ID, t.adoption(s)); err != nil {
		if errors.Is(err, vtop.ErrDamaged) || errors.Is(err, vtop.ErrNotReady) {
			t.list = nil // the leader's state before the first segment does not match: request the list again
		}
		return t.failIfStalled(t.diskFailed(fmt.Errorf("adoption: %w", err)))
	}
	t.log.Info("adopted", "replica", rep.ID, "from", t.list.Segments[0].Base, "end", t.list.SealedEnd, "segments",
		len(t.list.Segments))
	t.r.cfg.Wake(t.rng)
	return to(fsm.RepairCatchingUp)
}

func (t *task) adoption(s jobState) storage.Adoption {
	a := storage.Adoption{
		Base: t.list.Segments[0].Base, Producers: t.list.Producers,
		LogStart: min(max(s.rg.LogStart, t.list.Segments[0].Base), t.list.SealedEnd),
	}
	for _, seg := range t.list.Segments {
		a.Segments = append(a.Segments, refOf(seg))
	}
	if old := t.r.cfg.Store.Get(t.rng); old != nil {
		// The old directory can be replaced: the metadata no longer lists its replica, or marks it as lost.
		a.Replaces = old.ReplicaID()
	}
	return a
}

func refOf(seg transport.SealedSegment) staging.Ref {
	return staging.Ref{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root}
}

// buffers limits the memory of all transfers to a fixed number of chunks, which are allocated on first use.
type buffers struct{ free chan []byte }

func newBuffers(n int) *buffers {
	b := &buffers{free: make(chan []byte, n)}
	for range n {
		b.free <- nil
	}
	return b
}

// get waits for a buffer of chunkSize bytes.
func (b *buffers) get(ctx context.Context) ([]byte, error) {
	select {
	case buf := <-b.free:
		if buf == nil {
			buf = make([]byte, chunkSize)
		}
		return buf, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// put returns a buffer for reuse.
func (b *buffers) put(buf []byte) { b.free <- buf }

// drop frees the memory of all unused buffers.
func (b *buffers) drop() {
	for range cap(b.free) {
		select {
		case <-b.free:
			b.free <- nil
		default:
			return
		}
	}
}
