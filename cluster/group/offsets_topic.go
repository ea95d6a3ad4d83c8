package group

import (
	"context"
	"fmt"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// OffsetsRange is one range of fsm.OffsetsTopic in one applied state. Its offsets are the positions of the group log,
// so they are the same on every node. It starts at 0 and is never truncated, so its records have no leader epoch.
type OffsetsRange struct {
	state *fsm.State
	slot  fsm.Slot
}

// OffsetsRange returns a range of fsm.OffsetsTopic. Its leader is the coordinator of the slot with the same number.
// Errors: vtop.ErrNotLeader, vtop.ErrEpochFenced, vtop.ErrEpochUnknown.
func (c *Coordinator) OffsetsRange(slot fsm.Slot, clientEpoch vtop.Epoch) (OffsetsRange, error) {
	epoch, err := c.slots.Serves(slot)
	switch {
	case err != nil:
		return OffsetsRange{}, fmt.Errorf("%w: %w", vtop.ErrNotLeader, err)
	case clientEpoch > epoch:
		err = vtop.ErrEpochUnknown
	case clientEpoch >= 0 && clientEpoch < epoch:
		err = vtop.ErrEpochFenced
	default:
		return OffsetsRange{c.cfg.Machine.State(), slot}, nil
	}
	return OffsetsRange{}, fmt.Errorf("%w: slot %d is in epoch %d, not %d", err, slot, epoch, clientEpoch)
}

// End returns the offset of the next record.
func (r OffsetsRange) End() vtop.Offset { return r.state.GroupLogEnd(r.slot) }

// Fetch appends records to dst, each in its own batch. The only error is vtop.ErrOffsetOutOfRange.
func (r OffsetsRange) Fetch(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	out := vtop.FetchResult{Dst: dst, HighWatermark: r.End()}
	if spec.Offset < 0 || spec.Offset > out.HighWatermark {
		return out, fmt.Errorf("%w: offset %d of %s/%d: want 0 to %d", vtop.ErrOffsetOutOfRange, spec.Offset,
			fsm.OffsetsTopic.Name, r.slot, out.HighWatermark)
	}
	if spec.MaxBytes == 0 && !spec.AtLeastOne {
		return out, nil
	}
	for e := range r.state.GroupLog(r.slot, spec.Offset) {
		b := batch.Build(batch.Spec{Base: e.Position, Epoch: -1, Records: []batch.Record{offsetsRecord(r.state, e)}})
		if used := len(out.Dst) - len(dst); used+len(b) > spec.MaxBytes && (used > 0 || !spec.AtLeastOne) {
			break
		}
		out.Dst = append(out.Dst, b...)
	}
	return out, nil
}

// OffsetForTime finds the first record with a timestamp of at least ts, or with the greatest (vtop.MaxTimestamp).
func (r OffsetsRange) OffsetForTime(ts int64) (vtop.TimeOffset, bool) {
	if ts == vtop.MaxTimestamp {
		for e := range r.state.GroupLog(r.slot, 0) {
			ts = max(ts, e.At)
		}
	}
	for e := range r.state.GroupLog(r.slot, 0) {
		if e.At >= ts {
			return vtop.TimeOffset{Timestamp: e.At, Offset: e.Position, Epoch: -1}, true
		}
	}
	return vtop.TimeOffset{}, false
}

// WatchOffsets signals wake, without blocking, whenever one of the ranges gets a record or another leader, until stop
// is called. It ignores ranges of other topics than fsm.OffsetsTopic.
func (c *Coordinator) WatchOffsets(ranges []vtop.Range, wake chan<- struct{}) (stop func()) {
	w := &slotWatch{wake: wake}
	for _, r := range ranges {
		if r.Topic == fsm.OffsetsTopic.ID {
			w.slots |= 1 << r.Index
		}
	}
	c.watches.all.Store(w, nil)
	return func() { c.watches.all.Delete(w) }
}

// slotWatches are the fetches that wait for records of fsm.OffsetsTopic. The zero value is ready to use.
type slotWatches struct {
	all sync.Map // the keys are of type *slotWatch
}

type slotWatch struct {
	slots uint64 // one bit per slot
	wake  chan<- struct{}
}

// notify wakes the watches of the slots that have changed.
func (s *slotWatches) notify(change fsm.Change) {
	var changed uint64
	for _, slot := range change.Coordinators {
		changed |= 1 << slot
	}
	for _, id := range change.Groups {
		changed |= 1 << fsm.GroupSlot(id)
	}
	for key := range s.all.Range {
		if w := key.(*slotWatch); change.Restored || w.slots&changed != 0 {
			select {
			case w.wake <- struct{}{}:
			default:
			}
		}
	}
}

// ShowOffsetsTopic adds the topic to the lists of all topics, if it is not there yet. A failure is only logged, because
// the first stored group has the same effect.
func (c *Coordinator) ShowOffsetsTopic(ctx context.Context) {
	state := c.cfg.Machine.State()
	if state.OffsetsTopicShown() || !feature.Enabled(feature.ShownOffsetsTopic, state.Cluster().Level) {
		return
	}
	if _, err := c.cfg.Propose(ctx, &fsm.ShowOffsetsTopic{}); err != nil {
		c.log.Debug("failed to list the topic of committed offsets", "error", err)
	}
}
