package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/transport"
)

// fillHoles replaces the damaged sealed segments of an existing replica one by one, identified by their root hashes.
func (t *task) fillHoles(ctx context.Context, s jobState) decision {
	log := t.r.cfg.Store.Get(t.rng)
	switch {
	case log == nil || log.ReplicaID() != s.job.Replica:
		return t.failIfStalled(waiting("replica %d is not on this node", s.job.Replica))
	case errors.Is(log.Err(), vtop.ErrReplicaLost):
		return fail(fsm.OutcomeFailed, "replica %d on this node is lost and will be rebuilt completely: %v", s.job.Replica,
			log.Err())
	case log.Err() != nil:
		return t.failIfStalled(waiting("replica %d on this node: %v", s.job.Replica, log.Err()))
	}
	needed := catalogued(s.st, t.rng, log.Holes())
	if len(needed) == 0 {
		return to(fsm.RepairPromoting)
	}
	area, err := t.r.cfg.Store.Stage(t.rng)
	if err != nil {
		return t.failIfStalled(t.diskFailed(err))
	}
	t.p.Segments, t.p.SealedEnd = int32(len(needed)), needed[len(needed)-1].End
	if next, ok := t.transfer(ctx, s, area, needed, vtop.NoEpoch); !ok {
		return t.failIfStalled(next)
	}
	return t.failIfStalled(t.replaceAll(needed, area))
}

// replaceAll replaces the damaged segments with the staged ones. The next run of the step checks for remaining holes.
func (t *task) replaceAll(needed []transport.SealedSegment, area *staging.Area) decision {
	for _, seg := range needed {
		err := t.r.cfg.Store.ReplaceSegment(t.rng, seg.Base, seg.Root, area)
		if err != nil && !errors.Is(err, vtop.ErrOffsetOutOfRange) { // below the log start by now: nothing to replace
			return t.diskFailed(fmt.Errorf("replace segment %d: %w", seg.Base, err))
		}
		if err == nil {
			t.log.Info("damaged segment replaced", "base", seg.Base, "end", seg.End)
		}
		if err := area.Drop(seg.Base); err != nil {
			t.log.Debug("cannot remove a staged segment: it will be cleaned up later", "base", seg.Base, "error", err)
		}
	}
	return decision{pause: shortPause}
}

// catalogued returns the catalogue's segments that fill the holes. A hole may span several segments, and a
// compacted segment may span several holes.
func catalogued(st *fsm.State, r vtop.Range, holes []storage.SegmentInfo) []transport.SealedSegment {
	var out []transport.SealedSegment
	for seg := range st.Catalogue(r) {
		if slices.ContainsFunc(holes, func(h storage.SegmentInfo) bool { return h.Base < seg.End && seg.Base < h.End }) {
			out = append(out, transport.SealedSegment{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root,
				SealEpoch: seg.Epoch})
		}
	}
	return out
}
