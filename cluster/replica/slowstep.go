package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

// reopenFirst and reopenLast bound the pause between two attempts to reopen a failed log.
const reopenFirst, reopenLast = time.Second, 10 * time.Second

// slowStepTime limits one slow step, so that a hung disk does not block a worker permanently.
const slowStepTime = time.Minute

// slowStep does the disk work that brings one replica in line with the applied state. Each call compares from scratch.
// A change during the call queues the range again.
func (e *Engine) slowStep(r vtop.Range) {
	if !e.caughtUp() || e.ctx.Err() != nil {
		return
	}
	_, _, ok := e.mine(e.machine.State(), r)
	// A directory can exist before its slot, and its topic may have been deleted in between.
	s := e.slots.get(r, ok || e.store.Get(r) != nil)
	if s == nil {
		return
	}
	defer s.touch()
	s.slow.Lock()
	defer s.slow.Unlock()
	st := e.machine.State() // read under the lock, so that it is not older than the log (I8)
	rg, mine, ok := e.mine(st, r)
	ctx, cancel := context.WithTimeout(e.ctx, slowStepTime)
	defer cancel()
	if !ok {
		e.clear(s, st)
		return
	}
	s.applyAcceptedLoss(rg)
	log, err := e.openSlow(s, st, rg, mine)
	if err != nil {
		e.Receiver.answerFollow(ctx, s, st, rg, mine, nil, err)
		return
	}
	e.followLogStart(s, rg, log)
	e.closeCatalogued(st, r, log)
	e.Receiver.answerFollow(ctx, s, st, rg, mine, log, nil)
	e.Compactor.Follow(st, rg)
}

// reportForgotten calls Config.Diverged for a log whose topic the metadata has never had.
func (e *Engine) reportForgotten(r vtop.Range, st *fsm.State) {
	log := e.store.Get(r)
	if _, known := st.Topic(r.Topic); known || log == nil || e.cfg.Diverged == nil {
		return
	}
	if err := e.cfg.Diverged(r, log, log.Start(), 0); err != nil { // the directory is kept in any case
		e.log.Warn("failed to copy the records of a topic that the metadata lacks", "range", e.name(r), "error", err)
	}
}

// clear removes a replica that the metadata does not list on this node, unless a running restore has written it. It
// deletes the files only if the topic has a tombstone (E4), or belongs to a failed restore. Otherwise it sets them
// aside, and package aside decides when they may go.
func (e *Engine) clear(s *slot, st *fsm.State) {
	if f := s.takeParked(); f != nil {
		if st.Index() < f.index {
			s.park(f) // this node has not applied the request's Raft index yet
			return
		}
		f.session.refuse(f, fmt.Errorf("%w: range %s has no replica on node %q", vtop.ErrUnknownRange, s.r, e.self))
	}
	if rg, ok := st.Range(s.r); ok {
		if why, lost := lostOn(rg, e.self); lost {
			s.become(RoleLost, why)
			return // it has no replacement yet, so its data may still be needed
		}
	}
	_, exists := st.Topic(s.r.Topic)
	deleted := st.Deleted(s.r.Topic) || !exists && st.Restore().Discarded(s.r.Topic)
	if !st.Restore().Copies(s.r.Topic) && (e.store.Get(s.r) != nil || s.opened() != nil) {
		s.forgetLog()
		var err error
		if deleted {
			err = e.store.Delete(s.r)
		} else {
			e.reportForgotten(s.r, st)
			err = e.store.SetAside(s.r, "the metadata lists no replica of the range on this node")
		}
		if err != nil {
			e.log.Error("cannot remove a replica", "range", e.name(s.r), "error", err)
			s.removalFailed.Store(true)
			return
		}
		e.log.Info("replica removed", "range", e.name(s.r), "deleted", deleted)
	}
	e.slots.remove(s.r)
	e.Compactor.Forget(s.r)
	e.verifier.Forget(s.r)
	if _, _, back := e.mine(e.machine.State(), s.r); back {
		e.dirty.add(s.r)
	}
}

// lostOn reports whether the metadata marks the node's replica as lost, and why.
func lostOn(rg *fsm.Range, self vtop.NodeName) (why string, lost bool) {
	for _, rep := range rg.Replicas {
		if rep.Node == self && rep.Lost != "" {
			return rep.Lost, true
		}
	}
	return "", false
}

// openSlow returns the open, healthy log of this node's replica. It creates the directory if the replica may start
// empty (I10). If the replica may have lost data, openSlow reports it as lost and returns the reason as an error. The
// caller holds s.slow.
func (e *Engine) openSlow(s *slot, st *fsm.State, rg *fsm.Range, mine fsm.Replica) (*storage.Log, error) {
	if err := s.keepPrefix(rg, mine); err != nil {
		return nil, err
	}
	if log := s.opened(); log != nil && log.ReplicaID() == mine.ID {
		return log, e.checkHealth(s, rg, mine, log)
	}
	if e.receiving(st, rg, mine) {
		return nil, s.receive(mine)
	}
	found := e.store.Get(s.r)
	// A directory without a readable id may be this voter's own (I10). The only exception is a voter that an operator
	// created by accepting the loss of a range, which is then its only replica.
	recovered := len(rg.Replicas) == 1 && len(rg.LostOffsets) > 0
	if found != nil && found.ReplicaID() == 0 && mine.Role == fsm.Voter && !recovered {
		return nil, e.markLost(s, mine, found.Err().Error())
	}
	if found != nil && found.ReplicaID() != mine.ID {
		if err := e.setAsideOld(s, mine, found); err != nil {
			return nil, err
		}
		found = nil
	}
	if found == nil {
		if why := e.missingRecords(s.r, mine, nil); why != "" {
			return nil, e.markLost(s, mine, why)
		}
		start := vtop.Offset(0)
		// The only replica of a range starts at the log start, which is above 0 if an operator accepted the loss of all
		// records (fsm.RecoverRange). If the range has several replicas, the leader sends the start offset.
		if len(rg.Replicas) == 1 {
			start = rg.LogStart
		}
		made, err := e.store.Create(s.r, mine.ID, start)
		if errors.Is(err, vtop.ErrReplicaLost) {
			return nil, e.markLost(s, mine, err.Error())
		}
		if err != nil {
			s.become(RoleFailed, err.Error())
			return nil, fmt.Errorf("create the directory of range %s: %w", s.r, err)
		}
		found = made
	}
	found.OnDurableInline(func(_ vtop.Offset, err error) { s.onDurable(found, err) })
	s.mu.Lock()
	s.log = found
	s.promise, s.reconciled = protocol.Promise{}, protocol.Compared{}
	if s.role == RoleLost || s.role == RoleFailed || s.role == RoleReceiving {
		s.becomeLocked(RoleIdle, "")
	}
	s.mu.Unlock()
	if t, ok := st.Topic(s.r.Topic); ok {
		found.SetSegmentBytes(topicconfig.Parse(t.Settings()).RollBytes())
	}
	if mine.Role == fsm.Voter && found.Err() == nil {
		if err := found.Verify(rg.Floor); err != nil && !errors.Is(err, vtop.ErrReplicaLost) &&
			!errors.Is(err, vtop.ErrDamaged) {
			return nil, err
		}
	}
	return found, e.checkHealth(s, rg, mine, found)
}

// receive leaves the replica's directory to the repair job that copies it, and returns the error for requests in the
// meantime. The caller holds s.slow.
func (s *slot) receive(mine fsm.Replica) error {
	s.forgetLog()
	s.become(RoleReceiving, fmt.Sprintf("replica %d is being received", mine.ID))
	return fmt.Errorf("%w: replica %d of range %s is being received", vtop.ErrNotReady, mine.ID, s.r)
}

// missingRecords describes the records that this node's replica acknowledged but no longer has, or returns "" (I10).
// log is nil if the replica has no directory. Such a replica is new, and may start empty, if it never acknowledged a
// record. The caller holds the slot's slow lock, so that the log is not truncated meanwhile.
func (e *Engine) missingRecords(r vtop.Range, mine fsm.Replica, log *storage.Log) string {
	// Read the state again: the caller's may be older than the last truncation. Read the log end after the state,
	// because the log may grow, and be acknowledged, at any time.
	rg, ok := e.machine.State().Range(r)
	if !ok || mine.Role != fsm.Voter {
		return ""
	}
	acked, end := rg.AckedBy(mine.ID), vtop.Offset(0)
	if log != nil {
		end = log.End()
	}
	if !protocol.Forgot(acked, rg.LogStart, end) {
		return ""
	}
	if log == nil {
		return fmt.Sprintf("its directory is missing, but it acknowledged all records below offset %d", acked)
	}
	return fmt.Sprintf("its log ends at offset %d, but it acknowledged all records below %d: the disk was set back to "+
		"an earlier state", end, acked)
}

// setAsideOld sets aside a directory with another replica id: this replica's lost predecessor, or a replica that the
// metadata no longer lists.
func (e *Engine) setAsideOld(s *slot, mine fsm.Replica, found *storage.Log) error {
	if found.ReplicaID() > mine.ID {
		return e.markLost(s, mine, fmt.Sprintf("its directory belongs to the later replica %d", found.ReplicaID()))
	}
	why := fmt.Sprintf("replica %d was replaced by replica %d", found.ReplicaID(), mine.ID)
	s.forgetLog()
	if err := e.store.SetAside(s.r, why); err != nil {
		s.become(RoleFailed, err.Error())
		return fmt.Errorf("set range %s aside: %w", s.r, err)
	}
	e.log.Info("replica set aside", "range", e.name(s.r), "reason", why)
	return nil
}

// checkHealth returns nil if the log may vote. It reopens a failed log and reports a lost one.
func (e *Engine) checkHealth(s *slot, rg *fsm.Range, mine fsm.Replica, log *storage.Log) error {
	err := log.Err()
	switch {
	case err == nil:
		if why := e.missingRecords(s.r, mine, log); why != "" {
			return e.markLost(s, mine, why)
		}
		s.mu.Lock()
		if s.role == RoleFailed {
			s.becomeLocked(RoleIdle, "")
		}
		s.mu.Unlock()
		return nil
	case errors.Is(err, vtop.ErrReplicaLost):
		return e.markLost(s, mine, err.Error())
	case errors.Is(err, vtop.ErrStorage):
		return e.reopen(s, rg, mine, log)
	default:
		s.become(RoleLost, err.Error())
		return err
	}
}

// reopen reads a failed log from disk again, so that the replica can follow once a full or failing disk works again.
// Attempts back off, however often the range is queued. If the files are gone, the replica is lost.
func (e *Engine) reopen(s *slot, rg *fsm.Range, mine fsm.Replica, log *storage.Log) error {
	if left := s.reopening.Left(); left > 0 {
		return fmt.Errorf("range %s will be reopened in %s: %w", s.r, left.Round(time.Millisecond), log.Err())
	}
	s.requireReconcile()
	err := log.Reopen()
	if err == nil {
		err = log.Err()
	}
	switch {
	case errors.Is(err, vtop.ErrReplicaLost):
		return e.markLost(s, mine, err.Error())
	case err != nil:
		s.become(RoleFailed, err.Error())
		e.retryLater(s, err)
		return fmt.Errorf("reopen range %s: %w", s.r, err)
	}
	s.reopening = wait.Retry{}
	if why := e.missingRecords(s.r, mine, log); why != "" { // the log may never have been readable since the start
		return e.markLost(s, mine, why)
	}
	e.log.Info("log reopened after a storage failure", "range", e.name(s.r), "end", log.End(), "floor", rg.Floor)
	s.become(RoleIdle, "reopened after a storage failure")
	return nil
}

// retryLater queues the range's slow step again after a pause. The caller holds s.slow.
func (e *Engine) retryLater(s *slot, cause error) {
	pause := s.reopening.Failed(reopenFirst, reopenLast)
	e.goroutine(func() {
		if wait.Sleep(e.ctx, pause) == nil {
			e.slow.add(s.r)
		}
	})
	e.log.Debug("cannot reopen a log: retrying later", "range", e.name(s.r), "pause", pause, "reason", cause)
}

// markLost records, locally and in the metadata, that the replica may have lost data (I10). The replica stops leading
// and following. markLost returns the error for all further requests to the replica.
func (e *Engine) markLost(s *slot, mine fsm.Replica, why string) error {
	lost := fmt.Errorf("%w: range %s replica %d: %s", vtop.ErrReplicaLost, s.r, mine.ID, why)
	if ld := s.leading.Load(); ld != nil {
		s.giveUp(ld.epoch, lost)
	}
	s.stopFollowing(lost)
	s.mu.Lock()
	changed := s.lossProposed != mine.ID
	s.lossProposed = mine.ID
	s.becomeLocked(RoleLost, why)
	s.mu.Unlock()
	if changed {
		e.log.Error("replica may have lost data: it does not vote and needs a repair",
			"range", e.name(s.r), "replica", mine.ID, "reason", why)
		e.reporter.lost(e.self, fsm.LostReplica{Range: s.r, ReplicaID: mine.ID}, why)
	}
	return lost
}

// followLogStart applies the log start from the metadata. A log that ends below it waits until the leader resets it.
func (e *Engine) followLogStart(s *slot, rg *fsm.Range, log *storage.Log) {
	if rg.LogStart < log.Start() || log.End() < rg.LogStart {
		return
	}
	// Call SetLogStart even if the log start is unchanged: segments closed since the last call may need deleting.
	moved := rg.LogStart > log.Start()
	if err := log.SetLogStart(rg.LogStart); err != nil {
		e.log.Warn("cannot move the log start", "range", e.name(s.r), "to", rg.LogStart, "error", err)
		s.removalFailed.Store(true)
		return
	}
	if moved {
		e.watches.moved(s.r)
	}
}

// closeCatalogued closes the tail if the last catalogued segment ends at the log end, so that the next record starts a
// new segment on every replica (I9). Earlier segment boundaries arrive with the records that follow them. Retention may
// already have removed that segment from the catalogue: the tail must then be closed, so that it can be deleted.
func (e *Engine) closeCatalogued(st *fsm.State, r vtop.Range, log *storage.Log) {
	rg, ok := st.Range(r)
	if !ok || log == nil || rg.CatalogueEnd != log.End() {
		return
	}
	if _, listed := st.LastSegment(r); !listed && (rg.CatalogueEnd > rg.LogStart || divergesBelow(st, log, log.End())) {
		return
	}
	if err := log.CloseAt(rg.CatalogueEnd); err != nil {
		e.log.Warn("cannot close a catalogued segment", "range", st.RangeName(r), "end", rg.CatalogueEnd, "error", err)
	}
}
