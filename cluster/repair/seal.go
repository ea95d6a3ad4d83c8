package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// queued chooses the first step of the job.
func (t *task) queued(_ context.Context, s jobState) decision {
	if next, ok := t.skipCopy(s); ok {
		return next
	}
	if s.job.Holes {
		return to(fsm.RepairTransferring)
	}
	return to(fsm.RepairSealing)
}

// skipCopy checks whether this node has a replica that needs no segments: a replica that became healthy meanwhile, or a
// learner that already follows. The job then only waits until it is a voter, and reads its position as usual.
func (t *task) skipCopy(s jobState) (decision, bool) {
	if s.job.Holes {
		return decision{}, false
	}
	rep, ok := s.rg.On(t.r.cfg.Self)
	if !ok {
		return decision{}, false
	}
	log := t.r.cfg.Store.Get(t.rng)
	switch open := log != nil && log.ReplicaID() == rep.ID; {
	case rep.CanVote():
		return to(fsm.RepairPromoting), true
	case open && log.Err() == nil:
		return to(fsm.RepairCatchingUp), true
	case open:
		return t.failIfStalled(waiting("replica %d on this node is unhealthy; waiting for the metadata to record that: %v",
			rep.ID, log.Err())), true
	}
	return decision{}, false
}

// sealing requests the list of sealed segments from the leader, which first closes its tail if the job asks for that.
// From this step on, retention waits for the job (fsm.RepairJob.Keeps).
func (t *task) sealing(ctx context.Context, s jobState) decision {
	if next, ok := t.skipCopy(s); ok {
		return next
	}
	if next, ok := t.askList(ctx, s, s.job.SealTail); !ok {
		return t.failIfStalled(next)
	}
	t.p.BytesTotal = 0
	for _, seg := range t.unstaged(t.list.Segments) {
		t.p.BytesTotal += seg.Bytes
	}
	return to(fsm.RepairTransferring)
}

// askList requests the list of sealed segments from the leader, with the epoch of its lease. ok is true once the list
// matches the catalogue on this node. Otherwise next says what the job waits for.
func (t *task) askList(ctx context.Context, s jobState, seal bool) (next decision, ok bool) {
	leader, why := t.leader(s)
	if leader == "" {
		return decision{why: why}, false
	}
	snap, sealed, err := t.ask(ctx, s, leader, seal)
	if err != nil {
		return t.notSealed(leader, err), false
	}
	if why, err := t.agrees(ctx, snap); err != nil {
		return t.failed("list segments", leader, err), false
	} else if why != "" {
		return decision{why: why}, false
	}
	t.take(snap)
	t.p.RecordsSealed = max(t.p.RecordsSealed, sealed) // a repeated seal reports 0 records
	return decision{}, true
}

func (t *task) ask(ctx context.Context, s jobState, leader vtop.NodeName,
	seal bool) (snap *transport.Snapshot, sealed int64, err error) {
	var m *peerpb.Snapshot
	epoch := int32(s.rg.Lease.Epoch)
	if seal {
		ctx, cancel := context.WithTimeout(ctx, sealTimeout)
		defer cancel()
		resp, err := transport.SealTail.Call(ctx, t.r.cfg.Peers, leader,
			&peerpb.SealTailRequest{Range: transport.RangeTo(t.rng), Epoch: epoch})
		if err != nil {
			return nil, 0, err
		}
		m, sealed = resp.GetSnapshot(), resp.GetRecordsSealed()
	} else {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		resp, err := transport.ListSealed.Call(ctx, t.r.cfg.Peers, leader,
			&peerpb.ListSealedRequest{Range: transport.RangeTo(t.rng), Epoch: epoch})
		if err != nil {
			return nil, 0, err
		}
		m = resp.GetSnapshot()
	}
	snap, err = transport.SnapshotFrom(m)
	if err == nil && snap.Epoch != s.rg.Lease.Epoch {
		err = fmt.Errorf("%w: the request had epoch %d, but the response has epoch %d", transport.ErrInvalid,
			s.rg.Lease.Epoch,
			snap.Epoch)
	}
	return snap, sealed, err
}

// notSealed converts the error of a list or seal request to a decision.
func (t *task) notSealed(leader vtop.NodeName, err error) decision {
	var open *transport.NotCommittedError
	if errors.As(err, &open) {
		t.p.LastError = fsm.Clip(err.Error())
		return waiting("the tail is closed at offset %d, but a majority has only reached %d: not committed yet",
			open.ClosedEnd,
			open.HighWatermark)
	}
	return t.failed("seal", leader, err)
}

// catalogueTimeout is how long this node waits to apply the catalogue entries that the leader has.
const catalogueTimeout = 5 * time.Second

// agrees waits until this node has applied as much as the leader, then compares the list with the catalogue. If the
// wait times out, why is the reason.
func (t *task) agrees(ctx context.Context, snap *transport.Snapshot) (why string, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogueTimeout)
	defer cancel()
	for {
		st := t.r.cfg.Machine.State()
		rg, ok := st.Range(t.rng)
		if !ok {
			return "", fmt.Errorf("%w: range %s", vtop.ErrUnknownRange, t.rng)
		}
		behind, err := snapshotAgrees(snap, rg.LogStart, func(base vtop.Offset) (vtop.Offset, [32]byte, bool) {
			seg, ok := st.Segment(t.rng, base)
			if !ok {
				return 0, [32]byte{}, false
			}
			return seg.End, seg.Root, true
		})
		if err != nil || !behind && rg.LogStart >= snap.LogStart {
			return "", err
		}
		if t.r.cfg.Machine.WaitApplied(ctx, t.r.cfg.Machine.Applied()+1) != nil {
			return "this node has not applied the leader's latest catalogue entries yet", nil
		}
	}
}

// snapshotAgrees compares a snapshot with the catalogue on this node. Each segment above the log start must be in the
// catalogue with the same root hash. behind is true if the catalogue ends before the snapshot does.
func snapshotAgrees(s *transport.Snapshot, logStart vtop.Offset,
	known func(base vtop.Offset) (end vtop.Offset, root [32]byte, ok bool)) (behind bool, err error) {
	for _, seg := range s.Segments {
		end, root, ok := known(seg.Base)
		switch {
		case seg.End <= logStart: // no longer catalogued: rely on the leader's list and on the log's continuity
		case !ok:
			behind = true
		case end != seg.End || root != seg.Root:
			return false, fmt.Errorf("%w: the leader lists segment %d to %d with root %x, the catalogue has %d to %d with "+
				"root %x",
				transport.ErrInvalid, seg.Base, seg.End, seg.Root, seg.Base, end, root)
		}
	}
	return behind, nil
}

// take makes snap the list to copy. Records between the copied part and the start of this list are gone. Either a
// client deleted them, or retention did not wait; only the second case counts as a gap.
func (t *task) take(snap *transport.Snapshot) {
	if t.p.SealedEnd == fsm.NoOffset { // the first list defines what the job must copy
		t.p.SealedEnd, t.p.CopiedTo = snap.SealedEnd, snap.LogStart
	}
	from, to := t.copiedTo(), min(snap.LogStart, t.p.SealedEnd)
	if job, ok := t.r.cfg.Machine.State().Repair(t.id); ok && job.Overtaken != "" && from < to {
		t.p.Gap += int64(to - from)
		t.p.Cause = fsm.Clip(joined(t.p.Cause,
			fmt.Sprintf("retention reclaimed [%d, %d) before it was copied: %s", from, to, job.Overtaken)))
		t.log.Warn("retention removed segments before they were copied", "from", from, "to", to, "reason", job.Overtaken)
	}
	t.list = snap
	t.p.CopiedTo, t.p.Epoch, t.p.Segments = max(from, snap.LogStart), snap.Epoch, int32(len(snap.Segments))
}

// copiedTo returns the end of the contiguous staged segments, starting at the offset last reported as copied.
func (t *task) copiedTo() vtop.Offset {
	at := t.p.CopiedTo
	for _, seg := range t.staged() {
		if seg.Complete && seg.Base <= at {
			at = max(at, seg.End)
		}
	}
	return at
}
