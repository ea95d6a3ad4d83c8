package protocol

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// Errors of Leading. They are never sent to other nodes.
var (
	// ErrChangeInFlight: a change of voters was proposed and has not ended yet.
	ErrChangeInFlight = errors.New("a change of voters is in flight")
	// ErrNotSettled: the present voters have not acknowledged everything up to the settle mark yet.
	ErrNotSettled = errors.New("the last change of voters has not settled")
	// ErrChange: the change is not possible with the present voters.
	ErrChange = errors.New("invalid change of voters")
)

// Leading is the leader's state of one range in one epoch, from the moment its StartEpoch is applied. Each epoch
// has a new one: acknowledgements of an earlier epoch prove nothing, because the log may have been cut in
// between. It is not safe for concurrent use.
type Leading struct {
	epoch    vtop.Epoch
	start    vtop.Offset
	self     vtop.ReplicaID
	version  uint64
	voters   Voters
	learners Set
	lost     Set
	change   Change
	marks    Marks
	high     vtop.Offset
}

// Members are the range's replicas according to the applied state.
type Members struct {
	// Version is the configuration version.
	Version          uint64
	Voters, Learners Set
	// Lost are the voters and learners that may have lost records or promises (I10). They stay in their set until
	// a change removes them, but none of their acknowledgements count, not even earlier ones.
	Lost Set
}

// Lead returns the leader's state for an epoch that started at start. known is the highest high watermark that
// this replica knows: the committed floor, or the last one that an earlier leader sent to this process. It can't
// exceed start, because the log with which the epoch started has all committed records (I1).
func Lead(epoch vtop.Epoch, start vtop.Offset, self vtop.ReplicaID, m Members, known vtop.Offset) (*Leading, error) {
	switch {
	case known > start:
		return nil, fmt.Errorf("epoch %d starts at offset %d, below the known high watermark %d: %w", epoch, start, known,
			vtop.ErrDamaged)
	case !m.Voters.Has(self):
		return nil, fmt.Errorf("replica %d leads epoch %d, but is not in the voters %v: %w",
			self, epoch, m.Voters, ErrChange)
	}
	return &Leading{
		epoch: epoch, start: start, self: self, version: m.Version,
		voters: Voters{Present: m.Voters}, learners: m.Learners, lost: m.Lost, high: known,
	}, nil
}

// Clone returns an independent copy.
func (l *Leading) Clone() *Leading {
	c := *l
	c.marks = slices.Clone(l.marks)
	return &c
}

// Epoch returns the epoch.
func (l *Leading) Epoch() vtop.Epoch { return l.epoch }

// Voters returns the replicas that count now, and Version their configuration version.
func (l *Leading) Voters() Voters  { return l.voters }
func (l *Leading) Version() uint64 { return l.version }

// Marks returns a copy of the acknowledgements.
func (l *Leading) Marks() Marks { return slices.Clone(l.marks) }

// Acknowledge records that a replica has compared its log in this epoch, and has fsynced all records below end.
// The leader records its own durable end in the same way. Acknowledgements of other epochs, and of lost or
// unknown replicas, are ignored. Acknowledge reports whether the high watermark moved.
func (l *Leading) Acknowledge(epoch vtop.Epoch, id vtop.ReplicaID, end vtop.Offset) bool {
	if epoch != l.epoch || !l.counts(id) {
		return false
	}
	return l.marks.raise(id, end) && l.advance()
}

// Resume decides whether a replica may keep following in this epoch. Its log was compared and ends at end. A voter
// that acknowledged more in this epoch has lost records, because its disk was set back to an earlier state (I10).
// The leader must check this, because the metadata learns what voters acknowledged only with the leader's next
// report. A learner may start again at any offset, because its acknowledgements don't count for the quorum.
func (l *Leading) Resume(id vtop.ReplicaID, end, logStart vtop.Offset) error {
	acked := l.marks.Of(id)
	switch {
	case !Forgot(acked, logStart, end):
		return nil
	case l.voters.Has(id):
		return fmt.Errorf("%w: its log ends at offset %d, but it acknowledged all records below %d in epoch %d: the disk "+
			"was set back to an earlier state",
			vtop.ErrReplicaLost, end, acked, l.epoch)
	}
	l.marks.lower(id, end)
	return nil
}

func (l *Leading) counts(id vtop.ReplicaID) bool {
	return (l.voters.Has(id) || l.learners.Has(id)) && !l.lost.Has(id)
}

// advance moves the high watermark. It never moves back, even if the voters change.
func (l *Leading) advance() bool {
	end := l.voters.Committed(l.marks)
	if end <= l.high {
		return false
	}
	l.high = end
	return true
}

// HighWatermark returns the offset below which all records are durable on a majority of the voters. Records of
// earlier epochs count only after a majority has acknowledged them in this epoch.
func (l *Leading) HighWatermark() vtop.Offset { return l.high }

// Confirmed reports whether no other node can have led the range at the moment when the given replicas answered.
// None of them had promised a later epoch, and without them there is no majority that could start one.
func (l *Leading) Confirmed(by Set) bool {
	var marks Marks
	for _, id := range by {
		if l.counts(id) {
			marks.raise(id, 0)
		}
	}
	return l.voters.Committed(marks) != NoOffset
}

// EndOffset returns the log end that clients may see. ok is false until the high watermark has reached the start
// of the epoch; the client then gets vtop.ErrOffsetNotAvailable. An earlier leader may have returned a higher
// end, and the end that clients see must not go back (I7).
func (l *Leading) EndOffset() (end vtop.Offset, ok bool) { return l.high, l.high >= l.start }

// Position is the content of a floor report.
type Position struct {
	Epoch   vtop.Epoch
	Version uint64
	Floor   vtop.Offset
	// Quorum is the quorum position: what a majority of the present voters has acknowledged in this epoch. After
	// a change of voters it may be below Floor. Only this value shows that a change has settled.
	Quorum vtop.Offset
}

// Position returns the report to send. ok is false while a change is in flight, and before a majority has
// acknowledged anything in this epoch.
func (l *Leading) Position() (p Position, ok bool) {
	quorum := l.voters.Present.Committed(l.marks)
	if l.voters.Joint() || quorum == NoOffset {
		return Position{}, false
	}
	return Position{l.epoch, l.version, l.high, quorum}, true
}

// Verdict is the state of a produce request that waits until its records are committed.
type Verdict uint8

const (
	// Wait: the records are not committed yet.
	Wait Verdict = iota + 1
	// Success: the records were committed in the epoch in which they were appended.
	Success
	// NotLeader: the epoch has ended, and the records may or may not survive. The client retries, and a duplicate
	// is recognised.
	NotLeader
)

// Pending identifies a waiting produce request by its epoch and the offset after its last record. A duplicate
// waits too, with the offset of the original records and the present epoch: the producer table proves that the
// records were appended, not that they were committed.
type Pending struct {
	Epoch vtop.Epoch
	End   vtop.Offset
}

// Verdict says whether the request can be answered. l is nil if the node does not lead the range.
func (l *Leading) Verdict(p Pending) Verdict {
	switch {
	case l == nil || l.epoch != p.Epoch:
		return NotLeader
	case l.high >= p.End:
		return Success
	}
	return Wait
}
