package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// maxPending limits the batches of one range that wait for their acknowledgement (I13). Beyond it, Append fails with
// vtop.ErrOverloaded.
const maxPending = 16384

// leadership is one epoch of one range that this process leads. It begins when StartEpochs is applied and ends with the
// lease. Its context is then cancelled with the error that ended it. A leadership is never reused.
type leadership struct {
	slot  *slot
	r     vtop.Range
	epoch vtop.Epoch
	start vtop.Offset // first offset of the epoch, or the end of the gap with which it begins
	self  vtop.ReplicaID
	log   *storage.Log
	index uint64 // a follower that has applied this Raft index knows that the epoch has started
	ctx   context.Context
	end   context.CancelCauseFunc
	// hidden: the topic is deleted, and the epoch exists only for its last backup. Hiding and undeleting end the lease.
	hidden bool
	// closed refuses clients' batches if the topic is imported, and is nil otherwise.
	closed error

	// visible is the high watermark; it only rises. Written under mu.
	visible atomic.Int64
	// flows has one entry per follower. The slice is replaced under mu, never modified.
	flows atomic.Pointer[[]*flow]
	// registering allows one goroutine at a time to compute root hashes and propose segments.
	registering *semaphore.Weighted
	repairs     repairWatch
	markers     markerProgress
	gate        handover.Gate

	mu       sync.Mutex
	ended    error
	quorum   *protocol.Leading
	all      waitList // acks=all
	one      waitList // acks=1
	change   *voterChange
	reported fsm.FloorReport // the last report that the state machine accepted
}

// lead creates a leadership. The metadata must have started the epoch, and the log must be reconciled and durable up to
// the epoch's start.
func (s *slot) lead(rg *fsm.Range, self vtop.ReplicaID, log *storage.Log, index uint64) (*leadership, error) {
	start, _ := rg.Epochs.Last()
	quorum, err := protocol.Lead(rg.Lease.Epoch, start.Start, self, membersOf(rg), s.knownHighWatermark(rg.Floor))
	if err != nil {
		return nil, err
	}
	l := &leadership{slot: s, r: s.r, epoch: rg.Lease.Epoch, start: start.Start, self: self, log: log, index: index,
		quorum:      quorum,
		registering: semaphore.NewWeighted(1)}
	l.ctx, l.end = context.WithCancelCause(s.engine.ctx)
	l.visible.Store(int64(quorum.HighWatermark()))
	l.flows.Store(new([]*flow))
	return l, nil
}

// membersOf returns the voters and learners in the applied state. A lost voter still counts towards the size of the
// quorum, but its acknowledgements are ignored (I10).
func membersOf(rg *fsm.Range) protocol.Members {
	var voters, learners, lost []vtop.ReplicaID
	for _, rep := range rg.Replicas {
		if rep.Role == fsm.Voter {
			voters = append(voters, rep.ID)
		} else {
			learners = append(learners, rep.ID)
		}
		if rep.Lost != "" {
			lost = append(lost, rep.ID)
		}
	}
	return protocol.Members{Version: rg.ConfigVersion, Voters: protocol.NewSet(voters...),
		Learners: protocol.NewSet(learners...), Lost: protocol.NewSet(lost...)}
}

// highWatermark is the offset below which everything is durable on a majority.
func (l *leadership) highWatermark() vtop.Offset { return vtop.Offset(l.visible.Load()) }

// settled reports whether the high watermark has reached the epoch's first offset. Before that, it may be lower than
// an end offset that an earlier leader returned, so clients must not see it (I7).
func (l *leadership) settled() bool { return l.highWatermark() >= l.start }

// admit calls done when the batch [base, last], which is already in the log, is as durable as acks requires. A
// duplicate batch takes the same path and waits as long as the original would.
func (l *leadership) admit(base, last vtop.Offset, acks int16, done func(vtop.AppendResult)) {
	w := waiter{base: base, last: last, since: time.Now(), done: done}
	l.mu.Lock()
	switch {
	case l.ended != nil:
		err := l.ended
		l.mu.Unlock()
		w.fail(err)
		return
	case acks == 1 && last >= max(l.log.Durable(), l.highWatermark()):
		l.one.add(w)
	case acks != 1 && l.quorum.Verdict(protocol.Pending{Epoch: l.epoch, End: last + 1}) == protocol.Wait:
		l.all.add(w)
	default:
		l.mu.Unlock()
		done(vtop.AppendResult{Base: base, LogStart: l.visibleStart()})
		return
	}
	l.mu.Unlock()
}

// full reports whether no more batches may wait.
func (l *leadership) full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.len() >= maxPending || l.one.len() >= maxPending
}

// waiting returns the number of batches that wait for their acknowledgement.
func (l *leadership) waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all.len() + l.one.len()
}

// acknowledge records that replica id is durable up to end in this epoch. It advances the high watermark by the
// majority rule and answers the batches that are now safe. An end below an earlier one is stale and ignored (A7).
func (l *leadership) acknowledge(id vtop.ReplicaID, end vtop.Offset) {
	l.gate.Begin()
	defer l.gate.End()
	var room [32]waiter
	l.mu.Lock()
	if l.ended != nil {
		l.mu.Unlock()
		return
	}
	moved := l.quorum.Acknowledge(l.epoch, id, end)
	ready := room[:0]
	if id == l.self {
		ready = l.one.below(end, ready)
	}
	if moved {
		ready = l.raiseLocked(ready)
	}
	l.mu.Unlock()
	l.answer(ready, moved)
}

// raiseLocked publishes the quorum's high watermark and moves the waiters below it to ready. That includes those with
// acks=1: a majority is more than they asked for, and may be faster than this node's disk.
func (l *leadership) raiseLocked(ready []waiter) []waiter {
	l.visible.Store(int64(l.quorum.HighWatermark()))
	return l.one.below(l.highWatermark(), l.all.below(l.highWatermark(), ready))
}

// answer completes waiters; the caller must hold no lock. It reports success only while the lease is held. A process
// that was paused may find old acknowledgements in its sockets, and must not act on them after its lease deadline. The
// records stay in the log, and the client retries with the next leader.
func (l *leadership) answer(ready []waiter, moved bool) {
	l.slot.touch() // the quorum has changed, so the floor may need a report
	if len(ready) > 0 {
		start := l.visibleStart()
		err := l.slot.engine.machine.Leases().Hold(l.r, l.epoch, vtop.FenceLead, nothing)
		if err != nil {
			err = fmt.Errorf("%w: %w", vtop.ErrNotLeader, err)
		}
		for i := range ready {
			ready[i].done(vtop.AppendResult{Base: ready[i].base, LogStart: start, Err: err})
		}
	}
	if moved {
		l.slot.engine.watches.moved(l.r)
		l.wakeReaders()
	}
}

// stop ends the leadership. It cancels the context and fails all waiting batches with an error that makes the client
// look for the next leader. It does not block and may be called twice.
func (l *leadership) stop(cause error) {
	l.mu.Lock()
	if l.ended != nil {
		l.mu.Unlock()
		return
	}
	err := fmt.Errorf("%w: epoch %d of range %s has ended: %w", vtop.ErrNotLeader, l.epoch, l.r, cause)
	l.ended = err
	waiting := l.one.all(l.all.all(nil))
	flows := *l.flows.Swap(new([]*flow))
	l.mu.Unlock()
	l.end(err)
	for _, f := range flows {
		f.peer.drop(f)
	}
	for _, w := range waiting {
		w.fail(err)
	}
	l.slot.engine.watches.moved(l.r)
}

// expire fails the batches that have timed out.
func (l *leadership) expire(now time.Time) {
	before := now.Add(-l.slot.engine.cfg.AckTimeout)
	l.mu.Lock()
	late := l.one.admittedBefore(before, l.all.admittedBefore(before, nil))
	l.mu.Unlock()
	for _, w := range late {
		w.fail(fmt.Errorf("%w: range %s offset %d is not on a majority yet", vtop.ErrTimeout, l.r, w.base))
	}
}

// wakeFlows notifies the flows that the log has grown.
func (l *leadership) wakeFlows() {
	for _, f := range *l.flows.Load() {
		f.peer.ready(f)
	}
}

// applied updates the quorum and the flows from the range's replicas in the applied state.
func (l *leadership) applied(rg *fsm.Range) {
	l.mu.Lock()
	if l.ended != nil {
		l.mu.Unlock()
		return
	}
	moved := l.quorum.Applied(membersOf(rg))
	var ready []waiter
	if moved {
		ready = l.raiseLocked(nil)
	}
	dropped := l.updateFlowsLocked(rg)
	l.mu.Unlock()
	for _, f := range dropped {
		f.peer.drop(f)
	}
	l.answer(ready, moved)
}

// updateFlowsLocked keeps one flow for each other replica that is not lost. It returns the flows to drop.
func (l *leadership) updateFlowsLocked(rg *fsm.Range) (dropped []*flow) {
	old := *l.flows.Load()
	kept := make([]*flow, 0, len(rg.Replicas))
	for _, f := range old {
		if rep, ok := rg.Replica(f.replica); ok && rep.Lost == "" {
			kept = append(kept, f)
		} else {
			dropped = append(dropped, f)
		}
	}
	for _, rep := range rg.Replicas {
		if rep.ID == l.self || rep.Lost != "" || rep.Node == l.slot.engine.self ||
			slices.ContainsFunc(kept, func(f *flow) bool { return f.replica == rep.ID }) {
			continue
		}
		kept = append(kept, l.slot.engine.sender.peerOf(rep.Node).addFlow(l, rep.ID))
	}
	l.flows.Store(&kept)
	return dropped
}

// checkPrefix checks that a follower's reconciled log is a prefix of the leader's log.
func (l *leadership) checkPrefix(end, durable vtop.Offset, runs []vtop.EpochRun) error {
	own := l.log.End()
	if end > own || durable > end {
		return fmt.Errorf("follower ends at %d (durable %d), the leader's log ends at %d: it was not reconciled", end,
			durable, own)
	}
	mine := l.log.Runs()
	for i, run := range runs {
		// NoEpoch marks a hole in the follower's log.
		if run.Start >= end || len(mine) == 0 || run.Start < mine[0].Start || run.Epoch == vtop.NoEpoch {
			continue
		}
		last := end - 1
		if i+1 < len(runs) {
			last = runs[i+1].Start - 1
		}
		for _, at := range [2]vtop.Offset{run.Start, last} {
			if e := epochAt(mine, at); at >= mine[0].Start && e != run.Epoch && e != vtop.NoEpoch { // NoEpoch: a local hole
				return fmt.Errorf("follower has epoch %d at offset %d, the leader has epoch %d: it was not reconciled", run.Epoch,
					at, e)
			}
		}
	}
	return nil
}

// checkFollower checks a follower's log before replication starts. The log must be a prefix of the leader's, and
// contain everything that the follower acknowledged in this epoch. The caller must not hold a peer's lock.
func (l *leadership) checkFollower(id vtop.ReplicaID, m *peerpb.FollowOK) error {
	runs, err := transport.RunsFrom(m.Runs)
	if err != nil {
		return err
	}
	if err := l.checkPrefix(vtop.Offset(m.End), vtop.Offset(m.Durable), runs); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.quorum.Resume(id, vtop.Offset(m.End), l.log.Start())
}

// epochAt returns the epoch of the record at offset o. runs lists where each epoch begins in the log.
func epochAt(runs []vtop.EpochRun, o vtop.Offset) vtop.Epoch {
	epoch := vtop.NoEpoch
	for _, run := range runs {
		if run.Start > o {
			break
		}
		epoch = run.Epoch
	}
	return epoch
}

// deposed ends the leadership because another node knows a later epoch. This node may not apply that epoch for a while,
// for example if its disk is too full to write the Raft log.
func (l *leadership) deposed(granted vtop.Epoch, by vtop.NodeName) {
	l.resign(fmt.Errorf("%w: epoch %d was granted, as node %q reports, and this node has not applied it yet",
		vtop.ErrFenced, granted, by))
}

// resign ends the leadership for good: the engine's loop, which may still have older metadata, does not begin it again.
func (l *leadership) resign(cause error) {
	s := l.slot
	if s.leading.Load() != l {
		return
	}
	s.mu.Lock()
	s.dropped = max(s.dropped, l.epoch)
	s.mu.Unlock()
	s.stopLeading(cause)
}

// live returns the leader's replica and the followers that are connected and reconciled in this epoch. If caughtUp is
// set, it omits followers that are still copying records from before they connected.
func (l *leadership) live(caughtUp bool) map[vtop.ReplicaID]bool {
	out := map[vtop.ReplicaID]bool{l.self: true}
	for _, f := range *l.flows.Load() {
		f.peer.mu.Lock()
		out[f.replica] = f.state == flowLive && (!caughtUp || f.durable >= f.goal)
		f.peer.mu.Unlock()
	}
	return out
}
