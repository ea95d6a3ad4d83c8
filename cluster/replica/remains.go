package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/storage"
)

// A recovery (fsm.RecoverRange) may keep a replica that the store has lost. Its node then cuts the files to their valid
// prefix. That needs no order and no record of its own: the replica may do so whenever it is the range's only voter, no
// epoch has started since the recovery, and the prefix has all that the recovery has kept. After the first start, a
// loss is a new one, and needs a new recovery (I10).

// Prefix measures the valid prefix of this node's replica with the given id, also if it is lost.
func (e *Engine) Prefix(ctx context.Context, r vtop.Range, id vtop.ReplicaID) (remains.Prefix, error) {
	s := e.slots.get(r, false)
	if s != nil {
		s.slow.Lock()
		defer s.slow.Unlock()
	}
	rg, ok := e.machine.State().Range(r)
	if !ok {
		return remains.Prefix{}, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	}
	rep, ok := rg.Replica(id)
	if !ok || rep.Node != e.self {
		return remains.Prefix{}, fmt.Errorf("%w: node %q has no replica %d of %s", vtop.ErrUnknownRange, e.self, id, r)
	}
	p, err := e.store.Prefix(ctx, askAbout(rg, rep))
	// An epoch that has started meanwhile would make its own records look invalid.
	if now, ok := e.machine.State().Range(r); err == nil && (!ok || lastStarted(now) != lastStarted(rg)) {
		err = fmt.Errorf("%w: an epoch of %s has just started", vtop.ErrNotReady, e.name(r))
	}
	return p, err
}

func askAbout(rg *fsm.Range, rep fsm.Replica) remains.Ask {
	return remains.Ask{Range: rg.ID, Replica: rep.ID, Lost: rep.Lost, LogStart: rg.LogStart,
		CatalogueEnd: rg.CatalogueEnd, Epochs: rg.Epochs}
}

func lastStarted(rg *fsm.Range) vtop.Epoch {
	last, _ := rg.Epochs.Last()
	return last.Epoch
}

// lastRecovery returns the Raft index of the range's last recovery, or 0.
func lastRecovery(rg *fsm.Range) uint64 {
	if len(rg.LostOffsets) == 0 {
		return 0
	}
	return rg.LostOffsets[len(rg.LostOffsets)-1].Index
}

// awaitedRecovery returns the recovery that has kept a replica, unless an epoch has started since.
func awaitedRecovery(rg *fsm.Range, id vtop.ReplicaID) (loss fsm.LostOffsets, ok bool) {
	if len(rg.LostOffsets) == 0 {
		return loss, false
	}
	loss = rg.LostOffsets[len(rg.LostOffsets)-1]
	rep, listed := rg.Replica(id)
	return loss, listed && rep.CanVote() && loss.Kept.ID == id && lastStarted(rg) <= loss.Epoch
}

// keepPrefix cuts the replica's files if a recovery waits for that. It returns nil if the replica can be opened as
// usual afterwards. The caller holds s.slow.
func (s *slot) keepPrefix(rg *fsm.Range, mine fsm.Replica) error {
	if _, ok := awaitedRecovery(rg, mine.ID); !ok {
		return nil
	}
	e := s.engine
	found := storage.ReplicaInfo{State: storage.StateLost}
	var newest vtop.Epoch
	if log := e.store.Get(s.r); log != nil {
		found, newest = log.Info(), log.LastEpoch()
	}
	rg, ok := e.machine.State().Range(s.r) // after the log, so that it has the epochs of all its records
	if !ok {
		return nil
	}
	loss, awaited := awaitedRecovery(rg, mine.ID)
	s.mu.Lock()
	mayStart := s.promise.Epoch > loss.Epoch
	s.mu.Unlock()
	// Files without an id are not those of a replica that the recovery has created empty.
	isMine := found.ReplicaID == mine.ID ||
		found.ReplicaID == 0 && slices.ContainsFunc(rg.Losses, func(l fsm.Loss) bool { return l.Replica.ID == mine.ID })
	lost := found.State == storage.StateLost
	if unusable := lost || found.State == storage.StateQuarantined || newest > lastStarted(rg); !unusable || !isMine ||
		!awaited || mayStart {
		return nil
	}
	if s.reopening.Left() > 0 {
		return fmt.Errorf("%w: range %s failed to cut its log, and will try again; check the disk and its free space",
			vtop.ErrStorage, s.r)
	}
	_, err := e.store.KeepPrefix(e.ctx, askAbout(rg, mine), max(loss.From, rg.LogStart))
	s.mu.Lock()
	if s.cutFailure = ""; errors.Is(err, vtop.ErrStorage) {
		s.cutFailure = err.Error()
	}
	s.mu.Unlock()
	switch {
	case err == nil:
		s.forgetLog()
		return nil
	case !errors.Is(err, vtop.ErrReplicaLost):
		e.log.Error("cannot continue from the valid records of a replica", "range", e.name(s.r), "error", err)
		s.become(RoleFailed, err.Error())
		e.retryLater(s, err)
		return err
	case lost:
		return e.markLost(s, mine, err.Error())
	}
	return nil // it stays quarantined
}
