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

// queued decides which way the job goes.
func (t *task) queued(_ context.Context, s scene) turn {
	if next, ok := t.there(s); ok {
		return next
	}
	if s.job.Holes {
		return to(fsm.RepairTransferring)
	}
	return to(fsm.RepairSealing)
}

// there finds a replica on this node that needs no segments: one that became whole meanwhile, and a learner that
// follows already. Both only wait to be voters, and are read back as any other.
func (t *task) there(s scene) (turn, bool) {
	if s.job.Holes {
		return turn{}, false
	}
	rep, ok := s.rg.On(t.r.cfg.Self)
	if !ok {
		return turn{}, false
	}
	log := t.r.cfg.Store.Get(t.rng)
	switch open := log != nil && log.ReplicaID() == rep.ID; {
	case rep.CanVote():
		return to(fsm.RepairPromoting), true
	case open && log.Err() == nil:
		return to(fsm.RepairCatchingUp), true
	case open:
		return t.outOfPatience(waiting("replica %d on this node is not whole, which the metadata is about to learn: %v",
			rep.ID, log.Err())), true
	}
	return turn{}, false
}

// sealing asks the leader for the list of sealed segments; after it has closed its tail, if the job wants that. From
// this step on retention waits for the job (fsm.RepairJob.Keeps).
func (t *task) sealing(ctx context.Context, s scene) turn {
	if next, ok := t.there(s); ok {
		return next
	}
	if next, ok := t.askList(ctx, s, s.job.SealTail); !ok {
		return t.outOfPatience(next)
	}
	t.p.BytesTotal = t.lacking()
	return to(fsm.RepairTransferring)
}

// lacking counts the bytes of the list that are not here whole.
func (t *task) lacking() (bytes int64) {
	whole := t.isWhole()
	for _, seg := range t.list.Segments {
		if !whole(seg.Base) {
			bytes += seg.Bytes
		}
	}
	return bytes
}

// askList has the leader list its sealed segments, under the epoch of its lease. ok once the list agrees with the
// catalogue as applied here; else the turn says what it waits for.
func (t *task) askList(ctx context.Context, s scene, seal bool) (next turn, ok bool) {
	leader, why := t.leader(s)
	if leader == "" {
		return turn{why: why}, false
	}
	snap, sealed, err := t.ask(ctx, s, leader, seal)
	if err != nil {
		return t.notSealed(leader, err), false
	}
	if why, err := t.agrees(ctx, snap); err != nil {
		return t.failed("list segments", leader, err), false
	} else if why != "" {
		return turn{why: why}, false
	}
	t.take(snap)
	t.p.RecordsSealed = max(t.p.RecordsSealed, sealed) // an answer that was lost has said it all
	return turn{}, true
}

func (t *task) ask(ctx context.Context, s scene, leader vtop.NodeName,
	seal bool) (snap *transport.Snapshot, sealed int64, err error) {
	var m *peerpb.Snapshot
	epoch := int32(s.rg.Lease.Epoch)
	if seal {
		ctx, cancel := context.WithTimeout(ctx, sealTimeout)
		defer cancel()
		resp, err := t.r.cfg.Peers.SealTail(ctx, leader, &peerpb.SealTailRequest{Range: rangeTo(t.rng), Epoch: epoch})
		if err != nil {
			return nil, 0, err
		}
		m, sealed = resp.GetSnapshot(), resp.GetRecordsSealed()
	} else {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		resp, err := t.r.cfg.Peers.ListSealed(ctx, leader, &peerpb.ListSealedRequest{Range: rangeTo(t.rng), Epoch: epoch})
		if err != nil {
			return nil, 0, err
		}
		m = resp.GetSnapshot()
	}
	snap, err = transport.SnapshotFrom(m)
	if err == nil && snap.Epoch != s.rg.Lease.Epoch {
		err = fmt.Errorf("%w: asked under epoch %d, answered under epoch %d", transport.ErrInvalid, s.rg.Lease.Epoch,
			snap.Epoch)
	}
	return snap, sealed, err
}

// notSealed says why there is no list yet.
func (t *task) notSealed(leader vtop.NodeName, err error) turn {
	var open *transport.NotCommittedError
	if errors.As(err, &open) {
		t.p.LastError = fsm.Clip(err.Error())
		return waiting("the tail is closed at %d, and a majority has %d: not committed yet", open.ClosedEnd,
			open.HighWatermark)
	}
	return t.failed("seal", leader, err)
}

// catalogueTimeout bounds the wait for this node to apply what the leader has.
const catalogueTimeout = 5 * time.Second

// agrees compares a list with the catalogue, once this node has applied as much as the leader. The text says what it
// waits for.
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
			return "this node has not applied all that the leader has catalogued", nil
		}
	}
}

// snapshotAgrees compares a snapshot with the catalogue as this node has applied it: each segment above the log start
// must be there, with that root. behind says that the catalogue here ends before the snapshot does.
func snapshotAgrees(s *transport.Snapshot, logStart vtop.Offset,
	known func(base vtop.Offset) (end vtop.Offset, root [32]byte, ok bool)) (behind bool, err error) {
	for _, seg := range s.Segments {
		end, root, ok := known(seg.Base)
		switch {
		case seg.End <= logStart: // no longer in the catalogue: the leader's word, and the chain of the log, must do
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

// take makes a list the one to copy. What lies between the last one's copied part and this one is gone: a client
// deleted it, or retention did not wait, and then it is a gap.
func (t *task) take(snap *transport.Snapshot) {
	if t.p.SealedEnd == fsm.NoOffset { // the first list is what the job was promised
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

// copiedTo is the end of the staged segments that follow each other from what was reported as copied.
func (t *task) copiedTo() vtop.Offset {
	at := t.p.CopiedTo
	for _, seg := range t.staged() {
		if seg.Complete && seg.Base <= at {
			at = max(at, seg.End)
		}
	}
	return at
}
