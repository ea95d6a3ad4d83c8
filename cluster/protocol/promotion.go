package protocol

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Answer is a voter's answer to a fence: its log end after it fsynced the promise, or its refusal.
type Answer struct {
	Replica vtop.ReplicaID
	// Epoch is the requested epoch. The candidate ignores answers for other epochs.
	Epoch vtop.Epoch
	// End is the durable end of the log, after it was compared with the epoch table.
	End vtop.Offset
	// Last is the epoch of the record at End-1; NoEpoch if the log is empty.
	Last vtop.Epoch
	// Refusal is set if the voter did not promise. End and Last then have no meaning.
	Refusal *Refusal
}

// Promotion is what the candidate's applied state says about the range when it asks the voters.
type Promotion struct {
	Epoch  vtop.Epoch
	Self   vtop.ReplicaID
	Voters Set
	Floor  vtop.Offset
	// LogStart is the range's log start. An empty log ends there.
	LogStart vtop.Offset
	Table    vtop.EpochTable
}

// Step is what the candidate does next.
type Step uint8

const (
	// StepWait: no majority has promised yet. Ask the voters in Choice.Missing again.
	StepWait Step = iota + 1
	// StepGiveUp: a later epoch was granted, or a voter promised this or a later epoch to another process. Ask
	// for a new grant above Choice.Minimum.
	StepGiveUp
	// StepBelowFloor: a majority promised, but none of their logs reaches the floor. The range stays unavailable
	// until a voter in Choice.Missing or Choice.Refused promises too.
	StepBelowFloor
	// StepConflict: an answer contradicts the epoch table. The epoch must not start, and an operator has to
	// investigate.
	StepConflict
	// StepFetch: fetch the records from the own log end to Choice.End from one of Choice.Sources, verify and
	// fsync them, then choose again.
	StepFetch
	// StepStart: propose StartEpoch{Epoch, Choice.End}.
	StepStart
)

// Choice is the result of Promotion.Choose.
type Choice struct {
	Step Step
	// End is the end of the longest log among the voters that promised; the epoch starts there. Set for
	// StepFetch, StepStart and StepBelowFloor.
	End vtop.Offset
	// Sources are the voters whose logs reach End. Set for StepFetch.
	Sources []vtop.ReplicaID
	// Missing are the voters that have not answered. Each of them may have a longer log.
	Missing []vtop.ReplicaID
	// Refused are the answers of voters that did not promise.
	Refused []Answer
	// Minimum is the epoch that the next grant must exceed. Set for StepGiveUp.
	Minimum vtop.Epoch
	// Why explains the step to operators. It is empty for StepFetch and StepStart.
	Why string
}

// Choose decides what the candidate does next, given the voters' answers. Answers of other replicas and for other
// epochs are ignored. The candidate needs its own promise as well, under the same rules.
//
// The longest log is always the right one. All logs were cut by the same epoch table, so each is a prefix of the
// longest. Any majority has a member with everything that an earlier majority acknowledged, so the longest log
// has it too. It may also have records that were never acknowledged; keeping them is allowed.
func (p Promotion) Choose(answers []Answer) Choice {
	c := Choice{End: NoOffset}
	var given []Answer
	own := false
	for _, id := range p.Voters {
		a, ok := find(answers, id, p.Epoch)
		switch {
		case !ok:
			c.Missing = append(c.Missing, id)
		case a.Refusal != nil:
			c.Refused = append(c.Refused, a)
			if r := a.Refusal; r.Code == Superseded || r.Code == Promised || r.Code == NotGranted {
				c.Minimum = max(c.Minimum, r.Epoch)
			}
		default:
			given = append(given, a)
			own = own || id == p.Self
			c.End = max(c.End, a.End)
		}
	}
	if len(given) >= p.Voters.Majority() && own {
		return p.decide(c, given)
	}
	if c.Minimum >= p.Epoch {
		c.Step, c.Why = StepGiveUp, fmt.Sprintf("epoch %d was granted or promised to another process", c.Minimum)
		return c
	}
	c.Step, c.Why = StepWait, fmt.Sprintf("%d of %s promised, %d needed; own replica promised: %t", len(given),
		phrase.Counted(len(p.Voters), "voter"), p.Voters.Majority(), own)
	return c
}

// decide chooses the step after a majority has promised.
func (p Promotion) decide(c Choice, given []Answer) Choice {
	self := NoOffset
	for _, a := range given {
		if a.Replica == p.Self {
			self = a.End
		}
		if a.End == c.End {
			c.Sources = append(c.Sources, a.Replica)
		}
		if owner, known := p.Table.At(a.End - 1); a.End > p.LogStart && known && owner != a.Last {
			c.Step, c.Sources = StepConflict, nil
			c.Why = fmt.Sprintf("the log of replica %d ends at %d with epoch %d, but that record belongs to epoch %d",
				a.Replica, a.End, a.Last, owner)
			return c
		}
	}
	switch {
	case c.End < p.Floor:
		c.Step, c.Sources = StepBelowFloor, nil
		c.Why = fmt.Sprintf("the longest log of the voters that promised ends at %d, below the committed floor %d",
			c.End, p.Floor)
	case self < c.End:
		c.Step = StepFetch
	default:
		c.Step, c.Sources = StepStart, nil
	}
	return c
}

// find returns the replica's answer for the epoch. A promise takes precedence over an earlier refusal.
func find(answers []Answer, id vtop.ReplicaID, epoch vtop.Epoch) (found Answer, ok bool) {
	for _, a := range answers {
		if a.Replica != id || a.Epoch != epoch {
			continue
		}
		if !ok || found.Refusal != nil || (a.Refusal == nil && a.End > found.End) {
			found, ok = a, true
		}
	}
	return found, ok
}
