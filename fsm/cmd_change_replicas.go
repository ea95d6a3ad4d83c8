package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// ReplicaChange says what ChangeReplicas does.
type ReplicaChange uint8

const (
	// AddLearner adds a learner on Node; the state machine assigns its id.
	AddLearner ReplicaChange = iota + 1
	// PromoteLearner makes the learner ReplicaID a voter.
	PromoteLearner
	// RemoveVoter removes the voter ReplicaID.
	RemoveVoter
	// RemoveLearner removes the learner ReplicaID.
	RemoveLearner
)

var replicaChangeNames = []string{
	AddLearner:     "add learner",
	PromoteLearner: "promote learner",
	RemoveVoter:    "remove voter",
	RemoveLearner:  "remove learner",
}

// String names the change.
func (c ReplicaChange) String() string { return nameOf(c, replicaChangeNames) }

// ChangeReplicas changes one replica of a range.
//
//	op            15, since level 1
//	proposed by   the lease holder. From the proposal until its own applied state shows that the change was applied or
//	              refused, it commits only records that majorities of both the old and the new voters have acknowledged,
//	              and it reports no floor
//	precondition  Epoch is the lease's and has started; Config is the range's configuration version. To change voters,
//	              all of this must also hold: the last change has settled, which means that a report under this epoch
//	              and configuration had a quorum position at or above the settle mark, or Covered is set; the range has
//	              no lost voter if a learner is promoted; the leader is not removed; the remaining voters that can vote
//	              are a majority
//	effect        one replica changes; the configuration version rises; the quorum position is unknown until the next
//	              report. If the voters changed, SettleMark becomes the range's settle mark. A repair job whose replica
//	              is removed fails
//	refused       CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeStaleConfig; CodeUnknownReplica; CodeNotSettled;
//	              CodeLostFirst; CodeRemovesLeader; CodeNoMajority; CodeReplicaLost; CodeUnknownNode; CodeNodeGone;
//	              CodeConflict (the node already has a replica, or the replica has another role, or the learner to
//	              remove belongs to an active repair job and is not lost); CodeLimit
//	a repeat      is refused with CodeStaleConfig
type ChangeReplicas struct {
	Range  vtop.Range    `cbor:"1,keyasint,omitempty"`
	Epoch  vtop.Epoch    `cbor:"2,keyasint,omitempty"`
	Config uint64        `cbor:"3,keyasint,omitempty"`
	Change ReplicaChange `cbor:"4,keyasint,omitempty"`
	// Node is set for AddLearner, ReplicaID for all other changes.
	Node      vtop.NodeName  `cbor:"5,keyasint,omitempty"`
	ReplicaID vtop.ReplicaID `cbor:"6,keyasint,omitempty"`
	// SettleMark is the leader's log end at the time of the proposal.
	SettleMark vtop.Offset `cbor:"7,keyasint,omitempty"`
	// Covered says that the new voter, or a majority of the remaining voters, has acknowledged every record that can be
	// committed. The last change then need not have settled.
	Covered bool `cbor:"8,keyasint,omitempty" since:"covered-changes"`
}

func (c *ChangeReplicas) check(s *shape) {
	s.rangeID(c.Range)
	s.epoch(c.Epoch)
	s.must(c.Config > 0, "configuration version is 0")
	s.must(c.Change >= AddLearner && c.Change <= RemoveLearner, "replica change %d", c.Change)
	if c.Change == AddLearner {
		s.node(c.Node)
		s.must(c.ReplicaID == 0, "replica id %d must be 0: the state machine assigns the id of a new learner", c.ReplicaID)
	} else {
		s.must(c.ReplicaID > 0, "replica id is 0")
		s.must(c.Node == "", "node %q must be empty: name the replica by its id", c.Node)
	}
	s.offset("settle mark", c.SettleMark)
}

func (c *ChangeReplicas) apply(d *draft) Outcome {
	old, refusal := d.leading(c.Range, c.Epoch, c.Config)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := old.clone()
	r.Replicas = slices.Clone(old.Replicas)
	var out Outcome
	switch c.Change {
	case AddLearner:
		out.ReplicaID, refusal = c.addLearner(d, r)
	case PromoteLearner:
		refusal = c.promote(d, r)
	case RemoveVoter:
		refusal = c.removeVoter(d, r)
	case RemoveLearner:
		refusal = c.removeLearner(d, r)
	}
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r.ConfigVersion++
	r.QuorumPosition = NoOffset
	if c.Change == PromoteLearner || c.Change == RemoveVoter {
		r.SettleMark = c.SettleMark
		// A leader promotes only a learner that has acknowledged the high watermark, which is at or above the floor.
		r.noteAcked(ReplicaEnd{c.ReplicaID, r.Floor})
	}
	d.putRange(r)
	out.ConfigVersion = r.ConfigVersion
	return out
}

func (c *ChangeReplicas) addLearner(d *draft, r *Range) (vtop.ReplicaID, *Refusal) {
	name := d.s.RangeName(r.ID)
	if refusal := d.takesReplica(c.Node); refusal != nil {
		return 0, refusal
	}
	if rep, ok := r.On(c.Node); ok {
		return 0, refusef(CodeConflict, "node %q already has replica %d of %s (%s)", c.Node, rep.ID, name, rep.Role)
	}
	if len(r.Replicas) >= MaxReplicas {
		return 0, refusef(CodeLimit, "%s has %d replicas, at most %d", name, len(r.Replicas), MaxReplicas)
	}
	d.s.lastReplica++
	r.Replicas = append(r.Replicas, Replica{Replica: vtop.Replica{Node: c.Node, ID: d.s.lastReplica}, Role: Learner})
	return d.s.lastReplica, nil
}

func (c *ChangeReplicas) promote(d *draft, r *Range) *Refusal {
	i, refusal := c.find(d, r, Learner)
	if refusal != nil {
		return refusal
	}
	if lost := r.Replicas[i].Lost; lost != "" {
		return refusef(CodeReplicaLost, "learner %d of %s may have lost data: %s", c.ReplicaID, d.s.RangeName(r.ID), lost)
	}
	for _, v := range r.Voters() {
		if v.Lost != "" {
			return refusef(CodeLostFirst, "remove the lost voter %d on %q of %s before learner %d becomes a voter", v.ID, v.Node,
				d.s.RangeName(r.ID), c.ReplicaID)
		}
	}
	if refusal := c.settled(d, r); refusal != nil {
		return refusal
	}
	r.Replicas[i].Role = Voter
	return nil
}

func (c *ChangeReplicas) removeVoter(d *draft, r *Range) *Refusal {
	if i, refusal := c.find(d, r, Voter); refusal != nil {
		return refusal
	} else if rep := r.Replicas[i]; rep.Node == r.Lease.Holder && rep.CanVote() {
		return refusef(CodeRemovesLeader, "replica %d on %q leads %s: move the lease first", rep.ID, rep.Node,
			d.s.RangeName(r.ID))
	}
	if refusal := c.settled(d, r); refusal != nil {
		return refusal
	}
	if refusal := c.remove(d, r, Voter); refusal != nil {
		return refusal
	}
	voters, able := r.Voters(), r.AbleVoters()
	if able <= len(voters)/2 {
		return refusef(CodeNoMajority, "cannot remove replica %d: only %d of the remaining %d voters of %s could vote",
			c.ReplicaID, able, len(voters), d.s.RangeName(r.ID))
	}
	return nil
}

// removeLearner does not remove the learner of an active repair job: cancel the job instead.
func (c *ChangeReplicas) removeLearner(d *draft, r *Range) *Refusal {
	if rep, ok := r.Replica(c.ReplicaID); ok && rep.Lost == "" {
		if job, ok := d.s.ActiveRepair(r.ID, rep.Node); ok && job.Replica == rep.ID {
			return refusef(CodeConflict, "learner %d of %s on %q belongs to repair %d, which is %s: cancel the repair instead",
				rep.ID, d.s.RangeName(r.ID), rep.Node, job.ID, job.Step)
		}
	}
	return c.remove(d, r, Learner)
}

func (c *ChangeReplicas) remove(d *draft, r *Range, role Role) *Refusal {
	i, refusal := c.find(d, r, role)
	if refusal != nil {
		return refusal
	}
	r.Replicas = slices.Delete(r.Replicas, i, i+1)
	return nil
}

func (c *ChangeReplicas) find(d *draft, r *Range, role Role) (int, *Refusal) {
	for i, rep := range r.Replicas {
		switch {
		case rep.ID != c.ReplicaID:
		case rep.Role != role:
			return 0, refusef(CodeConflict, "%s: replica %d of %s is a %s", c.Change, rep.ID, d.s.RangeName(r.ID), rep.Role)
		default:
			return i, nil
		}
	}
	return 0, refusef(CodeUnknownReplica, "%s: %s has no replica %d", c.Change, d.s.RangeName(r.ID), c.ReplicaID)
}

// settled refuses a change of voters while the last one has not settled. Majorities of the voters before the last
// change and after the next one need not overlap. So a majority of the present voters must first have everything that
// was written before the last change.
func (c *ChangeReplicas) settled(d *draft, r *Range) *Refusal {
	if !r.Settled() && !c.Covered {
		return refusef(CodeNotSettled,
			"the last change of the voters of %s has not settled: a majority must reach offset %d, and is known to be at %d "+
				"(configuration version %d)", d.s.RangeName(r.ID), r.SettleMark, r.QuorumPosition, r.ConfigVersion)
	}
	if last, _ := r.Epochs.Last(); c.SettleMark < max(r.Floor, last.Start) {
		return refusef(CodeInvalid,
			"settle mark %d of %s is below the floor %d or the start %d of the epoch: it must be the leader's log end",
			c.SettleMark, d.s.RangeName(r.ID), r.Floor, last.Start)
	}
	return nil
}
