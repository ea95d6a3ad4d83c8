package fsm

import (
	"cmp"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// BeginRestore starts a restore.
//
//	op            47, since level 3
//	proposed by   any node for an operator; it chooses the ids and the placement
//	precondition  no restore is running; the names and ids of the topics are not in use
//	effect        the restore is in its first step. Producer ids skip far beyond those of the point's cluster, whose
//	              producers may still run
//	refused       CodeConflict; CodeTopicExists; CodeUnknownNode; CodeNodeGone; CodeLimit
//	a repeat      changes nothing and succeeds until the next restore begins
type BeginRestore struct {
	Restore Restore `cbor:"1,keyasint,omitempty"`
	// NextProducerID is that of the point.
	NextProducerID int64 `cbor:"2,keyasint,omitempty"`
}

func (c *BeginRestore) check(s *shape) {
	r := &c.Restore
	s.must(r.ID != 0 && r.Step == 0 && r.Failure == "" && r.Tier == TierProgress{},
		"a new restore needs an id, and has no progress or failure")
	s.must(c.NextProducerID >= 0 && c.NextProducerID < math.MaxInt64/2, "invalid producer id %d", c.NextProducerID)
	s.text("store", r.Store)
	s.text("key", r.Key)
	s.atMost("topics", len(r.Topics), MaxTopics)
	s.atMost("nodes", len(r.Nodes), MaxNodes)
	names := map[string]struct{}{}
	for i, t := range r.Topics {
		(&CreateTopic{ID: t.ID, Name: t.Name, Ranges: t.Ranges}).check(s)
		s.must(addNew(names, t.Name), "topic %q is listed twice", t.Name)
		s.must(t.Tiered == 0, "topic %q has an index before it is created", t.Name)
		s.must(i == 0 || compareUUID(r.Topics[i-1].ID, t.ID) < 0, "topic %q is out of order", t.Name)
	}
	for _, n := range r.Nodes {
		s.node(n.Name)
		s.must(n.Done == 0 && n.Waiting == "", "node %q has progress before the restore begins", n.Name)
	}
}

func (c *BeginRestore) apply(d *draft) Outcome {
	switch old := d.s.restore; {
	case old.ID == c.Restore.ID:
		return Outcome{}
	case old.Step == RestoreOwning:
		return Outcome{Refusal: refusef(CodeConflict, "the last restore is still copying tiered records: wait until "+
			"vtopctl store status no longer names it")}
	case old.Running():
		return Outcome{Refusal: refusef(CodeConflict, "another restore is running: wait for it, or cancel it")}
	}
	var placed [][]vtop.NodeName
	for _, t := range c.Restore.Topics {
		if _, taken := d.s.TopicByName(t.Name); taken {
			return Outcome{Refusal: refusef(CodeTopicExists, "topic %q already exists", t.Name)}
		}
		if _, taken := d.s.Topic(t.ID); taken || d.s.Deleted(t.ID) {
			return Outcome{Refusal: refusef(CodeConflict, "topic id %s was used before: choose a new one", t.ID)}
		}
		placed = append(placed, t.Ranges...)
	}
	if refusal := d.admitsPlacement(placed); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	r := c.Restore
	r.Step = RestoreCopying
	d.s.nextProducerID = max(d.s.nextProducerID, c.NextProducerID+skippedProducerIDs)
	d.putRestore(r)
	return Outcome{}
}

// NextProducerID returns the lowest producer id that was never allocated.
func (s *State) NextProducerID() int64 { return s.nextProducerID }

// UpdateRestore records the progress of a restore, or ends it.
//
//	op            48, since level 3
//	proposed by   the nodes of the restore, the Raft leader, and any node for an operator who cancels it
//	precondition  the restore is running
//	effect        Node replaces that node's progress, unless it is older. Created ends the step RestoreCreating. Tier
//	              replaces the progress of RestoreOwning. The first Failure is kept. It ends the restore if nothing is
//	              visible yet, or with Cancel. But a topic that exists always gets its tiered objects
//	refused       CodeStaleStep; CodeConflict
//	a repeat      changes nothing, and is refused if the restore has ended
type UpdateRestore struct {
	ID      uint64       `cbor:"1,keyasint,omitempty"`
	Node    RestoreNode  `cbor:"2,keyasint,omitempty"`
	Created bool         `cbor:"3,keyasint,omitempty"`
	Failure string       `cbor:"4,keyasint,omitempty"`
	Cancel  bool         `cbor:"5,keyasint,omitempty"`
	Tier    TierProgress `cbor:"6,keyasint,omitempty"`
}

func (c *UpdateRestore) check(s *shape) {
	s.text("failure", c.Failure)
	s.text("reason", c.Node.Waiting)
	s.text("reason", c.Tier.Waiting)
	s.must(c.Node.Done <= RestoreAdopting, "unknown step %d", c.Node.Done)
	s.must(!c.Cancel || c.Failure != "", "a cancellation needs a reason")
}

func (c *UpdateRestore) apply(d *draft) Outcome {
	r, refusal := d.runningRestore(c.ID)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if c.Created && r.Step != RestoreCreating {
		return Outcome{} // from a deposed Raft leader, whose commands were refused because they came too late
	}
	r.Nodes = slices.Clone(r.Nodes)
	for i, n := range r.Nodes {
		if n.Name == c.Node.Name && n.Done <= c.Node.Done {
			r.Nodes[i] = c.Node
		}
	}
	if r.Step == RestoreOwning && c.Tier != (TierProgress{}) {
		r.Tier = c.Tier
	}
	r.Failure = cmp.Or(r.Failure, c.Failure)
	switch {
	case c.Cancel && d.s.borrows(r) && r.Step == RestoreOwning:
		return Outcome{Refusal: refusef(CodeConflict, "the restored topics would lose the tiered records that are not "+
			"copied yet: delete these topics first")}
	case c.Cancel && d.s.borrows(r):
		r.Step = RestoreOwning
	case c.Cancel || c.Failure != "" && r.Step == RestoreCopying:
		r.Step = RestoreEnded
	case c.Created:
		r.Step = RestoreAdopting
	}
	d.putRestore(r)
	return Outcome{}
}
