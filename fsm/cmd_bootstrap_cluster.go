package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
)

// BootstrapCluster stores the id of a new cluster.
//
//	op            1, since level 1
//	proposed by   the first Raft leader, after all founding nodes have pledged
//	precondition  the state has no cluster id yet, or the same one
//	effect        sets id, feature level, ACL mode and generation 1
//	refused       CodeOtherCluster if another id is set
//	a repeat      changes nothing and succeeds
type BootstrapCluster struct {
	ID vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	// Level is the feature level to start at: the lowest MaxLevel of the founders.
	Level Level `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
	// ACLMode holds from the first command on, so that a cluster is never open to clients that have no ACLs yet.
	ACLMode acl.Mode `cbor:"4,keyasint,omitempty" since:"initial-acl-mode"`
}

func (c *BootstrapCluster) check(s *shape) {
	s.uuid("cluster id", c.ID)
	s.must(c.Level > 0, "feature level is 0")
	s.aclMode(c.ACLMode)
}

func (c *BootstrapCluster) apply(d *draft) Outcome {
	switch d.s.cluster.ID {
	case c.ID:
		return Outcome{}
	case vtop.ClusterID{}:
	default:
		return Outcome{Refusal: refusef(CodeOtherCluster, "cannot bootstrap cluster %s: this node belongs to cluster %s",
			c.ID, d.s.cluster.ID)}
	}
	d.understands(c.Level)
	d.s.cluster = Cluster{ID: c.ID, Level: c.Level, Generation: 1, CreatedAt: c.At}
	d.nodes = true
	if c.ACLMode != acl.Off {
		d.changeAccess().mode = c.ACLMode
	}
	return Outcome{}
}
