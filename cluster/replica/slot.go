package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/wait"
)

// slot is this node's state for one range. It stays when the replica is rebuilt with a new id.
type slot struct {
	engine *Engine
	r      vtop.Range

	// slow serializes the steps that wait for a disk: opening, reconciling, promising, resetting and reopening. It is
	// taken before all other locks, and never on the write path.
	slow iolock.Mutex
	// switching is held while a compacted segment becomes part of the log.
	switching iolock.Mutex
	limit     limitWatch

	// leading and following change only under mu, together with role. Reading them needs no lock.
	leading   atomic.Pointer[leadership]
	following atomic.Pointer[link]
	// touched is true if the slot is active and must stay so after the current visit: see agenda.
	touched atomic.Bool
	// checkDue is true if the log has synced records since the last check of its files, or the patrol has passed.
	checkDue atomic.Bool
	// removalFailed is true if the slow step failed to remove files. The patrol then queues it again.
	removalFailed atomic.Bool
	// imported is true if only an import writes to the range. That is background work, and so causes no Pressure.
	imported atomic.Bool

	mu   sync.Mutex
	role Role
	why  string
	log  *storage.Log
	// promise is the replica's last promise, including the lease holder that asked for it. The holder is kept only in
	// memory; the disk has only the epoch.
	promise protocol.Promise
	// reconciled is the state of the lease when the log was last compared with the epoch table. It includes whether the
	// epoch had started. A follower must compare again once the epoch has started, because it may have old records
	// beyond the epoch's first offset.
	reconciled protocol.Compared
	// contradiction describes how a quarantined log contradicts the metadata (I8). It is empty otherwise.
	contradiction string
	// cutFailure is the disk error that keeps a recovery from cutting the log (remains.go). It is empty otherwise.
	cutFailure string
	// committed is the offset below which this replica knows that its records are committed, or -1. On a leader, it
	// comes from its own high watermark. On a follower, it is the leader's high watermark, capped at the follower's log
	// end when it arrived. A follower accepts it only after reconciling in that leader's epoch.
	committed vtop.Offset
	// acceptedLoss is the last data loss that an operator accepted and that this slot has applied. The records from
	// acceptedLoss.From on are gone, so a high watermark from acceptedLoss.Epoch or earlier is capped at that offset.
	acceptedLoss fsm.LostOffsets
	// parked is a Follow request that waits for the slow step.
	parked *link
	// dropped is the last epoch that this process gave up. It never leads that epoch again.
	dropped vtop.Epoch
	// lossProposed is the id of the replica that was last reported as lost.
	lossProposed vtop.ReplicaID
	promotion    *promotion

	// filling is the backoff between attempts to repair holes. It is guarded by holeFiller.mu.
	filling wait.Retry
	// reopening is the backoff between attempts to reopen a failed log. It is guarded by slow.
	reopening wait.Retry
}

func newSlot(e *Engine, r vtop.Range) *slot {
	return &slot{engine: e, r: r, committed: protocol.NoOffset}
}

// opened returns the open log, or nil.
func (s *slot) opened() *storage.Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log
}

// knownHighWatermark returns the highest offset that this process knows to be committed.
func (s *slot) knownHighWatermark(floor vtop.Offset) vtop.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(floor, s.committed)
}

// noteCommitted records a high watermark from the leader of an epoch.
func (s *slot) noteCommitted(epoch vtop.Epoch, hw vtop.Offset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if epoch <= s.acceptedLoss.Epoch && s.acceptedLoss.Index != 0 {
		hw = min(hw, s.acceptedLoss.From)
	}
	s.committed = max(s.committed, hw)
}

// applyAcceptedLoss applies a data loss that an operator accepted (fsm.RecoverRange): the lost offsets no longer count
// as committed. Otherwise the remaining log, which ends before them, could never lead again.
func (s *slot) applyAcceptedLoss(rg *fsm.Range) {
	if len(rg.LostOffsets) == 0 {
		return
	}
	last := rg.LostOffsets[len(rg.LostOffsets)-1]
	s.mu.Lock()
	defer s.mu.Unlock()
	if last.Index <= s.acceptedLoss.Index {
		return
	}
	s.acceptedLoss, s.lossProposed = last, 0 // the kept replica can be lost again
	s.committed = min(s.committed, last.From)
}

// become sets the role, and the reason that operators see.
func (s *slot) become(role Role, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.becomeLocked(role, why)
}

func (s *slot) becomeLocked(role Role, why string) {
	if s.role != role {
		s.engine.log.Debug("role", "range", s.engine.name(s.r), "from", s.role, "to", role, "reason", why)
	}
	s.role, s.why = role, why
}

// stepBackLocked sets the role after a leadership or a promotion has ended. The next leader may have connected already.
func (s *slot) stepBackLocked(why string) {
	if s.following.Load() != nil {
		s.becomeLocked(RoleFollowing, "")
	} else {
		s.becomeLocked(RoleIdle, why)
	}
}

// local converts the replica's local state to a protocol.Local.
func (s *slot) local(mine fsm.Replica) protocol.Local {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := protocol.Local{Lost: mine.Lost, Reconciled: s.reconciled}
	if s.log == nil {
		return l
	}
	l.Replica = s.log.ReplicaID()
	l.Promise = protocol.Promise{Epoch: s.log.Promised()}
	if l.Promise.Epoch == s.promise.Epoch {
		l.Promise = s.promise
	}
	if err := s.log.Err(); err != nil {
		l.Lost = err.Error()
	} else if s.contradiction != "" {
		l.Lost = s.contradiction
	}
	return l
}

// reconcile compares the log with the epoch table under the current lease, and truncates the records that the table
// proves divergent (I8). No other function truncates a log. The caller holds s.slow.
func (s *slot) reconcile(ctx context.Context, st *fsm.State, rg *fsm.Range, log *storage.Log) error {
	s.mu.Lock()
	known := max(s.committed, 0)
	done := s.reconciled == (protocol.Compared{Epoch: rg.Lease.Epoch, Started: rg.Started})
	s.mu.Unlock()
	if done {
		return nil
	}
	end, _, runs := log.Position()
	d := protocol.Reconcile(s.engine.viewOf(st, rg), known, runs, end)
	var unsaved error
	if diverged := s.engine.cfg.Diverged; diverged != nil && d.Action != protocol.Keep {
		unsaved = diverged(s.r, log, d.At, known)
	}
	if d.Action == protocol.Quarantine {
		return s.quarantine(d.Why) // nothing is deleted, so unsaved does not matter
	} else if unsaved != nil {
		return unsaved
	}
	cut, err := log.Reconcile(ctx, rg.Lease.Epoch, rg.Epochs, known)
	if err != nil {
		return fmt.Errorf("reconcile under epoch %d: %w", rg.Lease.Epoch, err)
	}
	if cut.Done {
		s.engine.metrics.cuts.Add(1)
		s.engine.log.Warn("truncated divergent records", "range", st.RangeName(s.r), "from", cut.From, "to", cut.To,
			"bytes", cut.Bytes, "epoch", rg.Lease.Epoch, "proof", d.Why)
	}
	if mine, ok := rg.On(s.engine.self); ok && cut.Done {
		if why := s.engine.missingRecords(s.r, mine, log); why != "" { // check the truncated log
			return s.engine.markLost(s, mine, why)
		}
	}
	s.mu.Lock()
	s.reconciled, s.contradiction = protocol.Compared{Epoch: rg.Lease.Epoch, Started: rg.Started}, ""
	s.mu.Unlock()
	return nil
}

// quarantine records that the log contradicts the metadata. The log is not truncated, and the replica does not vote.
func (s *slot) quarantine(why string) error {
	s.mu.Lock()
	changed := s.contradiction != why
	s.contradiction = why
	s.becomeLocked(RoleLost, "quarantined: "+why)
	s.mu.Unlock()
	if changed {
		s.engine.log.Error("log contradicts the metadata: quarantined, nothing was truncated; see docs/troubleshooting.md",
			"range",
			s.engine.name(s.r), "reason", why)
	}
	return &storage.QuarantineError{Range: s.r, Reason: why}
}

// Replicas is like storage.Store.List, but also shows the quarantines and failures that only the engine knows (I12).
func (e *Engine) Replicas() []storage.ReplicaInfo {
	infos := e.store.List()
	for i, info := range infos {
		if s := e.slots.get(info.Range, false); s != nil {
			s.mu.Lock()
			if s.cutFailure != "" {
				infos[i].State, infos[i].Reason = storage.StateFailed, s.cutFailure
			} else if s.contradiction != "" && info.State != storage.StateLost {
				infos[i].State, infos[i].Reason = storage.StateQuarantined, s.contradiction
			}
			s.mu.Unlock()
		}
	}
	return infos
}

// forgetLog drops all state of the current replica id. The caller holds s.slow.
func (s *slot) forgetLog() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reopening = wait.Retry{}
	s.log, s.promise, s.reconciled = nil, protocol.Promise{}, protocol.Compared{}
	s.contradiction, s.cutFailure, s.committed = "", "", protocol.NoOffset
}

// requireReconcile records that the log changed other than by an append, so it must be reconciled again.
func (s *slot) requireReconcile() {
	s.mu.Lock()
	s.reconciled = protocol.Compared{}
	s.mu.Unlock()
}

// onDurable is called by the store after an fsync, and must not block. The log may have been truncated for a new epoch
// since that fsync. So onDurable ignores the store's offset: the durable end is read again after the current leadership
// or link has been looked up.
func (s *slot) onDurable(log *storage.Log, err error) {
	if err != nil {
		s.engine.failed(s, err)
		return
	}
	s.checkDue.Store(true)
	s.touch()
	if !s.imported.Load() {
		s.engine.Pressure.synced.Store(true)
	}
	if ld := s.leading.Load(); ld != nil && ld.log == log {
		ld.acknowledge(ld.self, log.Durable())
		return
	}
	if f := s.following.Load(); f != nil && f.log == log {
		f.session.acknowledge(f)
	}
}

// stopLeading ends the leadership if there is one.
func (s *slot) stopLeading(cause error) {
	ld := s.leading.Load()
	if ld == nil {
		return
	}
	why := cause.Error()
	s.mu.Lock()
	if s.leading.CompareAndSwap(ld, nil) {
		s.stepBackLocked(why)
	}
	s.mu.Unlock()
	s.noteCommitted(ld.epoch, ld.highWatermark())
	ld.stop(cause)
	s.engine.log.Info("no longer leading", "range", s.engine.name(s.r), "epoch", ld.epoch, "reason", cause)
}

// stopFollowing ends the link to the leader if there is one.
func (s *slot) stopFollowing(cause error) {
	if f := s.following.Load(); f != nil && s.unlink(f, cause.Error()) {
		f.session.refuse(f, cause)
	}
}

// unlink makes the replica idle if f is its link to the leader, and reports whether it was.
func (s *slot) unlink(f *link, why string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.following.CompareAndSwap(f, nil) {
		return false
	}
	s.becomeLocked(RoleIdle, why)
	return true
}

// giveUp stops leading or promoting in an epoch whose lease this process still holds, and releases the lease.
func (s *slot) giveUp(epoch vtop.Epoch, cause error) {
	s.mu.Lock()
	s.dropped = max(s.dropped, epoch)
	s.promotion = nil
	s.mu.Unlock()
	s.stopLeading(cause)
	s.engine.reporter.release(fsm.Release{Range: s.r, Epoch: epoch, Reason: fsm.Clip(cause.Error())})
}
