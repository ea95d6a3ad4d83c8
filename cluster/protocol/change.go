package protocol

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// ChangeKind says how the replicas change.
type ChangeKind uint8

const (
	// AddVoter makes a learner a voter.
	AddVoter ChangeKind = iota + 1
	// RemoveVoter removes a voter and its replica.
	RemoveVoter
	// RemoveLearner removes a learner. This is always safe, because learners don't count for the quorum.
	RemoveLearner
)

// Change adds or removes one replica. The zero value means no change.
type Change struct {
	Kind    ChangeKind
	Replica vtop.ReplicaID
}

// Of returns the voters after the change. It fails if the change has no effect, or would remove the last voter.
func (c Change) Of(voters Set) (Set, error) {
	switch {
	case c.Kind == AddVoter && !voters.Has(c.Replica) && c.Replica != 0:
		return voters.With(c.Replica), nil
	case c.Kind == RemoveVoter && voters.Has(c.Replica) && len(voters) > 1:
		return voters.Without(c.Replica), nil
	}
	return nil, fmt.Errorf("change of kind %d for replica %d does not fit the voters %v: %w",
		c.Kind, c.Replica, voters, ErrChange)
}

// Settlement is what the applied state knows about the last change of a range's voters.
type Settlement struct {
	// Mark is the leader's log end when it proposed the last change, or the start of the present epoch, whichever
	// was applied later.
	Mark vtop.Offset
	// Quorum is the highest quorum position reported for the present epoch and configuration version. A new epoch
	// and a change of voters set it back to NoOffset.
	Quorum vtop.Offset
	// OrCovered lets a change begin before the last one has settled, if Leading.covers allows it. The state machine
	// must then accept it without a settlement too.
	OrCovered bool
}

// Settled reports whether the voters may change again: in this epoch, a majority of the present voters has
// acknowledged everything that any earlier set of voters can have committed.
func (s Settlement) Settled() bool { return s.Quorum != NoOffset && s.Quorum >= s.Mark }

// covers reports whether a change is safe even if the last one has not settled. A range whose followers have full disks
// may never settle, because its log can end with records that no majority can store.
//
// A promotion needs one thing: every majority of the voters has a replica with all committed records. That stays true
// if the new voter has them, or if a majority of the remaining voters has them. This epoch has committed nothing above
// the high watermark, and earlier epochs nothing above its start.
func (l *Leading) covers(c Change) bool {
	committed := max(l.high, l.start)
	if c.Kind == AddVoter {
		return l.marks.Of(c.Replica) >= committed
	}
	rest, err := c.Of(l.voters.Present)
	return err == nil && rest.Committed(l.marks) >= committed
}

// Begin starts a change. Until it ends, majorities of the old and of the new voters must acknowledge records, and
// no floor is reported. logEnd is the leader's log end, read under the lock that admits appends; it is proposed
// as the settle mark. applied is this node's own applied state.
//
// A leader does not propose a change that is neither settled nor covered. Then every refusal is final for its epoch and
// version: if one copy of the proposal is refused, no other copy can succeed later.
func (l *Leading) Begin(c Change, logEnd vtop.Offset,
	applied Settlement) (expected uint64, mark vtop.Offset, err error) {
	switch {
	case l.voters.Joint():
		return 0, 0, fmt.Errorf("replica %d: %w", l.change.Replica, ErrChangeInFlight)
	case c.Kind == RemoveVoter && c.Replica == l.self:
		return 0, 0, fmt.Errorf("the leader can't remove its own replica: %w", ErrChange)
	case c.Kind == AddVoter && !l.learners.Has(c.Replica):
		return 0, 0, fmt.Errorf("replica %d is not a learner: %w", c.Replica, ErrChange)
	case c.Kind == AddVoter && l.marks.Of(c.Replica) < l.high:
		return 0, 0, fmt.Errorf("replica %d has acknowledged offset %d, the high watermark is %d: %w",
			c.Replica, l.marks.Of(c.Replica), l.high, ErrChange)
	case !applied.Settled() && !(applied.OrCovered && l.covers(c)):
		return 0, 0, fmt.Errorf("quorum position %d, settle mark %d: %w", applied.Quorum, applied.Mark, ErrNotSettled)
	}
	next, err := c.Of(l.voters.Present)
	if err != nil {
		return 0, 0, err
	}
	l.voters.Next, l.change = next, c
	return l.version, logEnd, nil
}

// Refused ends the change in flight, because the state machine refused it in this epoch and version. It reports
// whether the high watermark moved: records that only the new voters had not acknowledged are committed now.
//
// The caller must first call Applied with a state at or after the refused entry. Otherwise a duplicate could end
// a change that succeeded: the second copy of the proposal is refused because the first one changed the version,
// and that refusal can arrive before the leader has applied either copy.
//
// A timeout is not a refusal. The proposal may still succeed, so both sets of voters must keep acknowledging.
func (l *Leading) Refused(version uint64) bool {
	if version != l.version {
		return false
	}
	l.voters.Next, l.change = nil, Change{}
	return l.advance()
}

// Applied updates the replicas from the applied state, and reports whether the high watermark moved. A higher
// version ends the change in flight: it has succeeded, because only the leader proposes changes. The
// acknowledgements of removed and lost replicas are dropped.
func (l *Leading) Applied(m Members) bool {
	if m.Version < l.version {
		return false
	}
	if m.Version > l.version {
		l.voters, l.change, l.version = Voters{Present: m.Voters}, Change{}, m.Version
	}
	l.learners, l.lost = m.Learners, m.Lost
	l.marks = slices.DeleteFunc(l.marks, func(k Mark) bool { return !l.counts(k.Replica) })
	return l.advance()
}
