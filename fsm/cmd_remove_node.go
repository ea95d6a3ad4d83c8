package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// RemoveNode permanently removes a node from the cluster.
//
//	op            23, since level 1
//	proposed by   any node for an operator, after the node was drained or its replicas were rebuilt on other nodes
//	precondition  Incarnation is the registered one, or 0 for any; the node holds no lease and has no voter, not even a
//	              lost one. A lost voter still counts in the size of the quorum, so only the range's leader may remove
//	              it, one at a time. Learners do not count, so a node that has only learners can be removed
//	effect        removes the node's learners, and the configuration versions of their ranges rise; repair jobs to the
//	              node fail; its coordinator slots have no holder any more; a pending claim to its name is removed. The
//	              node is then gone, but keeps its broker id
//	refused       CodeUnknownNode; CodeStaleIncarnation; CodeInUse, which names the ranges
//	a repeat      changes nothing and succeeds
type RemoveNode struct {
	Name        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
}

func (c *RemoveNode) check(s *shape) {
	s.node(c.Name)
}

func (c *RemoveNode) apply(d *draft) Outcome {
	old, refusal := d.node(c.Name, c.Incarnation)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if old.State == NodeGone {
		return Outcome{}
	}
	if refusal := d.inUse(c.Name); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	d.endRepairsTo(c.Name)
	d.endCoordinators(c.Name)
	for _, r := range slices.Collect(d.s.RangesOf(c.Name)) {
		for _, rep := range r.Replicas {
			if rep.Node == c.Name {
				d.dropLearner(r.ID, rep.ID)
			}
		}
	}
	n := *old
	n.State, n.Pending = NodeGone, nil
	d.putNode(&n)
	return Outcome{}
}

// inUse refuses to remove a node that has voters or leases.
func (d *draft) inUse(node vtop.NodeName) *Refusal {
	var voters, leases []string
	for r := range d.s.RangesOf(node) {
		if slices.ContainsFunc(r.Replicas, func(rep Replica) bool { return rep.Node == node && rep.Role == Voter }) {
			voters = append(voters, d.s.RangeName(r.ID))
		}
		if r.Lease.Holder == node {
			leases = append(leases, d.s.RangeName(r.ID))
		}
	}
	if len(voters) == 0 && len(leases) == 0 {
		return nil
	}
	return refusef(CodeInUse, "cannot remove node %q: it holds %s (%s) and has %s (%s); drain it or rebuild its "+
		"replicas on other nodes first", node, phrase.Counted(len(leases), "lease"), someOf(leases),
		phrase.Counted(len(voters), "voter"), someOf(voters))
}

// someOf lists up to ten names.
func someOf(names []string) string {
	const most = 10
	if len(names) == 0 {
		return "none"
	}
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:most], ", ") + fmt.Sprintf(" and %d more", len(names)-most)
}
