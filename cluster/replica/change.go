package replica

import (
	"cmp"
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// voterChange is a proposed change of the replicas whose outcome is not known yet.
type voterChange struct {
	cmd  *fsm.ChangeReplicas
	done chan struct{} // closed when out and err are set
	out  fsm.Outcome
	err  error
}

// ChangeReplicas changes one replica of a range that this node leads. fsm.AddLearner uses node and returns the id of
// the new learner; the other changes use id.
//
// A change of the voters starts a joint phase, which lasts until this node knows whether the proposal was accepted. In
// this phase, committing a record needs a majority of the old voters and a majority of the new voters, and the leader
// reports no floor. This phase has no time limit: ctx only limits how long the caller waits.
//
// Errors: vtop.ErrNotLeader; protocol.ErrChangeInFlight, ErrNotSettled and ErrChange; an *fsm.Refusal; or
// vtop.ErrTimeout if the outcome is not known yet.
func (e *Engine) ChangeReplicas(ctx context.Context, r vtop.Range, change fsm.ReplicaChange, node vtop.NodeName,
	id vtop.ReplicaID) (vtop.ReplicaID, error) {
	ld, err := e.serving(r, vtop.AnyEpoch)
	if err != nil {
		return 0, err
	}
	c, err := ld.beginChange(change, node, id)
	if err != nil {
		return 0, err
	}
	if !e.goroutine(func() { e.driveChange(ld, c) }) {
		return 0, fmt.Errorf("%w: node %q is stopping", vtop.ErrClosed, e.self)
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %s of range %s: %w", vtop.ErrTimeout, change, r, context.Cause(ctx))
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.out.ReplicaID, c.out.Err()
}

// beginChange prepares the command, and starts the joint phase if the voters change. The command's settle mark is the
// current log end: a majority of the new voters must reach it before the voters may change again. The log end is read
// under the lock that starts the joint phase, so no record above the mark was committed by the old voters alone.
func (l *leadership) beginChange(change fsm.ReplicaChange, node vtop.NodeName,
	id vtop.ReplicaID) (*voterChange, error) {
	st := l.slot.engine.machine.State()
	rg, ok := st.Range(l.r)
	if !ok {
		return nil, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, l.r)
	}
	// I1: the voter may have the last copy of a compacted segment.
	if rep, _ := rg.Replica(id); change == fsm.RemoveVoter && rep.CanVote() && compaction.Outdated(st, l.log) {
		return nil, fmt.Errorf("range %s: the leader does not have all compacted segments yet: %w", l.r,
			protocol.ErrNotSettled)
	}
	// Without a full follower, the last change settles within a second, and the state machine can check that.
	orCovered := len(l.fullFollowers()) > 0 && feature.Enabled(feature.CoveredChanges, st.Cluster().Level)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return nil, l.ended
	}
	if l.change != nil {
		return nil, fmt.Errorf("range %s: %w", l.r, protocol.ErrChangeInFlight)
	}
	mark := l.log.End()
	kind := map[fsm.ReplicaChange]protocol.ChangeKind{fsm.PromoteLearner: protocol.AddVoter,
		fsm.RemoveVoter: protocol.RemoveVoter}[change]
	if kind != 0 {
		applied := protocol.Settlement{Mark: rg.SettleMark, Quorum: rg.QuorumPosition, OrCovered: orCovered}
		if rg.ConfigVersion != l.quorum.Version() || rg.Lease.Epoch != l.epoch {
			return nil, fmt.Errorf("range %s: configuration version %d is applied, but the leader still uses %d: %w", l.r,
				rg.ConfigVersion,
				l.quorum.Version(), protocol.ErrChangeInFlight)
		}
		if _, _, err := l.quorum.Begin(protocol.Change{Kind: kind, Replica: id}, mark, applied); err != nil {
			return nil, err
		}
	}
	l.change = &voterChange{done: make(chan struct{}), cmd: &fsm.ChangeReplicas{
		Range: l.r, Epoch: l.epoch, Config: l.quorum.Version(), Change: change, Node: node, ReplicaID: id, SettleMark: mark,
		Covered: kind != 0 && !rg.Settled(),
	}}
	return l.change, nil
}

// driveChange repeats the proposal until its outcome is known or the leadership ends. Repeating is safe: the command
// names a configuration version, so at most one copy is accepted, and none is accepted after one was refused.
func (e *Engine) driveChange(ld *leadership, c *voterChange) {
	defer close(c.done)
	pause := retry
	for {
		ctx, cancel := context.WithTimeout(ld.ctx, proposeTime)
		out, err := e.cfg.Propose(ctx, c.cmd)
		cancel()
		rg, ok := e.machine.State().Range(ld.r)
		if ok {
			ld.applied(rg)
		}
		moved := ok && rg.ConfigVersion > c.cmd.Config
		if err != nil && moved {
			err, out.Refusal = nil, &fsm.Refusal{Code: fsm.CodeStaleConfig,
				Message: "the configuration changed before the outcome was known"}
		}
		if err == nil {
			if c.out = out; moved && out.Refusal != nil {
				c.out.Refusal = changeRefusal(rg, c.cmd, out.Refusal)
			}
			break
		}
		if ld.ctx.Err() != nil || pause.Sleep(ld.ctx) != nil {
			c.err = context.Cause(ld.ctx)
			break
		}
	}
	ld.endChange(c)
}

// endChange ends the change. If it was refused, a majority of the old voters is enough again, which may commit
// waiting batches.
func (l *leadership) endChange(c *voterChange) {
	var ready []waiter
	l.mu.Lock()
	l.change = nil
	// It is safe to call quorum.Refused for an accepted change too: the configuration version has increased, so the
	// call does nothing.
	moved := c.err == nil && l.quorum.Refused(c.cmd.Config) && l.ended == nil
	if moved {
		ready = l.raiseLocked(nil)
	}
	l.mu.Unlock()
	l.answer(ready, moved)
}

// changeRefusal handles a retry that may have been refused only because an earlier attempt succeeded. It returns nil if
// rg already shows the change. Otherwise it returns the refusal unchanged.
func changeRefusal(rg *fsm.Range, cmd *fsm.ChangeReplicas, refused *fsm.Refusal) *fsm.Refusal {
	rep, there := rg.Replica(cmd.ReplicaID)
	switch cmd.Change {
	case fsm.PromoteLearner:
		if there && rep.Role == fsm.Voter {
			return nil
		}
	case fsm.RemoveVoter, fsm.RemoveLearner:
		if !there {
			return nil
		}
	}
	return refused
}

// DeleteRecords moves the log start to the given offset; -1 means the high watermark. It returns the new log start once
// that is applied and visible to readers on this node. It reports the floor first, because the metadata refuses a log
// start above the floor.
func (e *Engine) DeleteRecords(ctx context.Context, r vtop.Range, before vtop.Offset) (vtop.Offset, error) {
	ld, err := e.serving(r, vtop.AnyEpoch)
	if err != nil {
		return -1, err
	}
	hw := ld.highWatermark()
	if before == -1 {
		before = hw
	}
	if before < 0 || before > hw {
		return -1, fmt.Errorf("%w: %d is above the high watermark %d of range %s", vtop.ErrOffsetOutOfRange, before, hw, r)
	}
	if start := ld.visibleStart(); before <= start {
		return start, nil
	}
	if rg, ok := e.machine.State().Range(r); !ok || rg.Floor < before {
		if item, ok := ld.floorReport(); ok {
			if err := e.reportFloors(ctx, []fsm.FloorReport{item}, []*leadership{ld}); err != nil {
				return -1, fmt.Errorf("report the floor: %w", err)
			}
		}
	}
	out, err := e.cfg.Propose(ctx, e.deletion(ctx, ld, before))
	if err := cmp.Or(err, out.Err()); err != nil {
		return -1, fmt.Errorf("move the log start of range %s to %d: %w", r, before, err)
	}
	ld.slot.slow.Lock()
	defer ld.slot.slow.Unlock()
	if rg, ok := e.machine.State().Range(r); ok {
		e.followLogStart(ld.slot, rg, ld.log)
	}
	return ld.visibleStart(), nil
}
