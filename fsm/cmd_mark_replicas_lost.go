package fsm

import "github.com/vtop-log/vtop"

// MarkReplicasLost records that replicas of a node may have lost data that they had stored (I10).
//
//	op            16, since level 1
//	proposed by   the Raft leader, for the node that found the damage
//	precondition  Storage and Incarnation are the registered ones; per item: the node still has a replica with that id
//	effect        per item: the replica is marked lost permanently; only a new replica, with a new id, can replace it.
//	              The configuration version rises, so that every leader counts the quorum again. A lease that depends on
//	              the replica ends. A repair job that was rebuilding the replica starts again; one that was replacing
//	              its damaged segments fails
//	refused       CodeUnknownNode; CodeStaleIncarnation; per item: CodeUnknownRange; CodeUnknownReplica
//	a repeat      changes nothing and succeeds
type MarkReplicasLost struct {
	Node        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Storage     vtop.StorageID   `cbor:"2,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	Items       []LostReplica    `cbor:"4,keyasint,omitempty"`
	// Reason is required. It is displayed to operators.
	Reason string `cbor:"5,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"6,keyasint,omitempty"`
}

// LostReplica is one item of MarkReplicasLost.
type LostReplica struct {
	Range     vtop.Range     `cbor:"1,keyasint,omitempty"`
	ReplicaID vtop.ReplicaID `cbor:"2,keyasint,omitempty"`
}

func (c *MarkReplicasLost) check(s *shape) {
	s.node(c.Node)
	s.uuid("storage id", c.Storage)
	s.must(c.Incarnation > 0, "incarnation is 0")
	s.must(c.Reason != "", "reason is empty")
	s.text("reason", c.Reason)
	s.items(len(c.Items))
	for _, l := range c.Items {
		s.rangeID(l.Range)
		s.must(l.ReplicaID > 0, "replica id is 0")
	}
}

func (c *MarkReplicasLost) apply(d *draft) Outcome {
	n, refusal := d.node(c.Node, c.Incarnation)
	if refusal == nil && n.Storage != c.Storage {
		refusal = refusef(CodeStaleIncarnation, "cannot mark replicas of node %q as lost: its data directory is %s, not %s",
			c.Node, n.Storage, c.Storage)
	}
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	return eachItem(c.Items, func(l LostReplica) Item {
		return Item{Range: l.Range, Refusal: c.lose(d, l)}
	})
}

func (c *MarkReplicasLost) lose(d *draft, l LostReplica) *Refusal {
	r, refusal := d.rangeOf(l.Range)
	if refusal != nil {
		return refusal
	}
	rep, ok := r.Replica(l.ReplicaID)
	if !ok || rep.Node != c.Node {
		return refusef(CodeUnknownReplica, "%s has no replica %d on node %q", d.s.RangeName(l.Range), l.ReplicaID, c.Node)
	}
	d.lose(r, rep, c.Reason, c.At)
	return nil
}
