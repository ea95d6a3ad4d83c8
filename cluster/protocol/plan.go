package protocol

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// Member is one replica of a range, as the leader sees it.
type Member struct {
	Replica vtop.ReplicaID
	// InTarget: the replica's node is in the range's target.
	InTarget bool
	// Lost: the replica may have lost records or promises (I10).
	Lost bool
	// Live: the replica follows the leader now, and has everything that the leader's log had when it started to
	// follow. The leader's own replica is always live.
	Live bool
	// Full: the replica is not live, but answers the leader. It refuses records because its disk is full.
	Full bool
}

// answers reports whether the replica can take part in a promotion now.
func (m Member) answers() bool { return (m.Live || m.Full) && !m.Lost }

// Plan chooses the next replica to add or remove, until every node of the range's target has a voter and no other
// node has one. It decides only the order: Leading.Begin and the state machine refuse changes that are not safe.
type Plan struct {
	// Self is the leader's replica. A leader never removes its own replica: its lease must be transferred first.
	Self             vtop.ReplicaID
	Voters, Learners []Member
	// Target is the number of nodes in the range's target.
	Target int
	// Marks are the acknowledgements in the leader's epoch, HighWatermark is the leader's.
	Marks         Marks
	HighWatermark vtop.Offset
}

// Next returns the next change. ok is false if there is nothing to do, or if the next change has to wait.
//
//  1. Remove a learner that is lost, or whose node is not in the target.
//  2. Remove a lost voter, once a learner is ready to replace it.
//  3. Remove a voter that is not live and whose node is not in the target, if the range has more voters than the
//     target has nodes.
//  4. Make a learner a voter, if it has all committed records.
//  5. Remove a live voter whose node is not in the target, if every node of the target has a voter that answers.
//
// So a range never has fewer live copies than before, or than its target has nodes, and after every change a
// majority of the voters answers the leader. A voter with a full disk counts as a copy: it cannot catch up until
// replicas have left its disk, so waiting for it would block the moves that it needs.
func (p Plan) Next() (Change, bool) {
	for _, m := range p.Learners {
		if m.Lost || !m.InTarget {
			return Change{RemoveLearner, m.Replica}, true
		}
	}
	lost := p.removable(func(m Member) bool { return m.Lost })
	dead := p.removable(func(m Member) bool { return !m.InTarget && !m.Live })
	leaving := p.removable(func(m Member) bool { return !m.InTarget })
	ready := p.ready()
	switch {
	case lost != 0 && ready != 0:
		return Change{RemoveVoter, lost}, true
	case dead != 0 && len(p.Voters) > p.Target:
		return Change{RemoveVoter, dead}, true
	case ready != 0 && !slices.ContainsFunc(p.Voters, func(m Member) bool { return m.Lost }) && p.majorityLives(0, 1):
		return Change{AddVoter, ready}, true
	case leaving != 0 && p.complete():
		return Change{RemoveVoter, leaving}, true
	}
	return Change{}, false
}

// ready returns a live learner that has acknowledged the high watermark, or 0.
func (p Plan) ready() vtop.ReplicaID {
	for _, m := range p.Learners {
		if m.Live && p.Marks.Of(m.Replica) >= p.HighWatermark {
			return m.Replica
		}
	}
	return 0
}

// complete reports whether every node of the target has a voter that answers.
func (p Plan) complete() bool {
	n := 0
	for _, m := range p.Voters {
		if m.InTarget && m.answers() {
			n++
		}
	}
	return n >= p.Target
}

// removable returns a matching voter that can be removed, or 0. The remaining voters must have acknowledged the
// high watermark, and a majority of them must answer the leader now. Acknowledgements alone don't prove that: if
// nothing was written for a while, nodes that died long ago have acknowledged everything too.
func (p Plan) removable(fits func(Member) bool) vtop.ReplicaID {
	var all Set
	for _, m := range p.Voters {
		all = all.With(m.Replica)
	}
	for _, m := range p.Voters {
		rest := all.Without(m.Replica)
		if fits(m) && m.Replica != p.Self && len(rest) > 0 && rest.Committed(p.Marks) >= p.HighWatermark &&
			p.majorityLives(m.Replica, 0) {
			return m.Replica
		}
	}
	return 0
}

// majorityLives reports whether a majority of the voters would answer the leader after one voter was removed and
// some live ones were added.
func (p Plan) majorityLives(without vtop.ReplicaID, more int) bool {
	voters, live := more, more
	for _, m := range p.Voters {
		if m.Replica == without {
			continue
		}
		voters++
		if m.answers() {
			live++
		}
	}
	return live > voters/2
}
