package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/staging"
)

// transferring brings all listed segments into the staging.
func (t *task) transferring(ctx context.Context, s scene) turn {
	if s.job.Holes {
		return t.fillHoles(ctx, s)
	}
	if next, ok := t.there(s); ok {
		return next
	}
	if next, ok := t.receive(ctx, s); !ok {
		return t.outOfPatience(next)
	}
	return to(fsm.RepairAdopting)
}

// receive brings what the list lacks; ok once nothing is lacking. Where the leader is another one, or the log start has
// passed something that is missing, the leader is asked for its list again.
func (t *task) receive(ctx context.Context, s scene) (next turn, ok bool) {
	if t.list == nil || t.list.Epoch != s.rg.Lease.Epoch || t.copiedTo() < s.rg.LogStart {
		if next, ok := t.askList(ctx, s, false); !ok {
			return next, false
		}
	}
	if len(t.list.Segments) == 0 {
		return turn{}, true
	}
	area, err := t.r.cfg.Store.Stage(t.rng)
	if errors.Is(err, vtop.ErrNotReady) {
		return turn{}, true // its adoption was committed
	} else if err != nil {
		return t.diskFailed(err), false
	}
	if err := t.takeLocal(ctx, s, area); err != nil {
		return t.diskFailed(err), false
	}
	h := t.transfer(ctx, s, area, t.list.Segments, t.list.Epoch)
	switch h.kind {
	case haltWhole:
		t.p.CopiedTo = t.list.SealedEnd
		return turn{}, true
	case haltFailed:
		return fail(fsm.OutcomeFailed, "%s", h.why), false
	}
	return turn{why: h.why, pause: h.pause}, false
}

// shortPause is before a step goes on by itself.
const shortPause = 50 * time.Millisecond

// diskFailed says what of this node's disk the job waits for.
func (t *task) diskFailed(err error) turn {
	t.p.LastError = fsm.Clip(err.Error())
	if errors.Is(err, vtop.ErrNoSpace) {
		return waiting("the disk of this node is full: %v", err)
	}
	return waiting("the disk of this node: %v", err)
}

// takeLocal takes over what of the list is whole on this disk already: in the directory of the replica that is lost, or
// in one that was set aside. Once in the life of a task.
func (t *task) takeLocal(ctx context.Context, s scene, area *staging.Area) error {
	if t.tookLocal {
		return nil
	}
	whole := t.isWhole()
	taken, said := 0, time.Now()
	for i, seg := range t.list.Segments {
		if whole(seg.Base) {
			continue
		}
		if time.Since(said) > reportPause {
			said = time.Now()
			t.p.Waiting = fmt.Sprintf("reads what is good on this node's own disk: %d of %d segments looked at", i,
				len(t.list.Segments))
			t.r.report.tell(s.job, t.p)
		}
		rate := t.r.own.current()
		if t.limit != nil {
			rate = t.limit.rate
		}
		got, err := area.TakeLocal(ctx, int64(rate),
			[]staging.Ref{{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root}})
		if err != nil {
			return err
		}
		if len(got) > 0 {
			taken++
			t.p.BytesTotal = max(t.p.BytesTotal-seg.Bytes, 0) // it is not to be copied
		}
		t.r.own.observe(t.r.cfg.Pressure())
	}
	t.tookLocal, t.p.Waiting = true, ""
	if taken > 0 {
		t.log.Info("segments of this node's disk are good and need no copy", "segments", taken, "of", len(t.list.Segments))
	}
	return nil
}

// staged lists what is in the staging; nothing if it cannot be opened now.
func (t *task) staged() []staging.Segment {
	area, err := t.r.cfg.Store.Stage(t.rng)
	if err != nil {
		return nil
	}
	return area.Segments()
}

// isWhole answers for the staging as it is now.
func (t *task) isWhole() func(base vtop.Offset) bool {
	whole := map[vtop.Offset]bool{}
	for _, seg := range t.staged() {
		whole[seg.Base] = seg.Complete
	}
	return func(base vtop.Offset) bool { return whole[base] }
}

// adopting makes what was received the log of a new replica, in one step (I11).
func (t *task) adopting(ctx context.Context, s scene) turn {
	if next, ok := t.there(s); ok {
		t.r.cfg.Wake(t.rng)
		return next
	}
	// Where nothing is left of the task's first life, leader and sources are asked again: nothing that is staged is
	// fetched twice.
	if next, ok := t.receive(ctx, s); !ok {
		return t.outOfPatience(next)
	}
	rep, ok := s.rg.On(t.r.cfg.Self)
	if !ok {
		_, why := t.leader(s)
		return t.outOfPatience(waiting("%s",
			orElse(why, fmt.Sprintf("node %q, which leads, has not added the replica yet", s.rg.Lease.Holder))))
	}
	if len(t.list.Segments) == 0 {
		// Nothing is sealed: the engine makes an empty directory, and all comes from the leader's log.
		return to(fsm.RepairCatchingUp)
	}
	if _, err := t.r.cfg.Store.Adopt(t.rng, rep.ID, t.adoption(s)); err != nil {
		if errors.Is(err, vtop.ErrDamaged) || errors.Is(err, vtop.ErrNotReady) {
			t.list = nil // the leader's word of what comes before does not fit
		}
		return t.outOfPatience(t.diskFailed(fmt.Errorf("adoption: %w", err)))
	}
	t.log.Info("adopted", "replica", rep.ID, "from", t.list.Segments[0].Base, "end", t.list.SealedEnd, "segments",
		len(t.list.Segments))
	t.r.cfg.Wake(t.rng)
	return to(fsm.RepairCatchingUp)
}

func (t *task) adoption(s scene) storage.Adoption {
	a := storage.Adoption{
		Base: t.list.Segments[0].Base, Producers: t.list.Producers,
		LogStart: min(max(s.rg.LogStart, t.list.Segments[0].Base), t.list.SealedEnd),
	}
	for _, seg := range t.list.Segments {
		a.Segments = append(a.Segments, staging.Ref{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root})
	}
	if old := t.r.cfg.Store.Get(t.rng); old != nil {
		// The metadata has no replica on this node but the new one, or calls the others lost.
		a.Replaces = old.ReplicaID()
	}
	return a
}
