package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// SetTargets sets the target of ranges: the nodes that should have a replica. Healing, draining, balancing, operators
// and Kafka clients all use this command.
//
//	op            28, since level 1
//	proposed by   any node for an operator or a client; the Raft leader to heal, drain and balance
//	precondition  per item: the range exists, and Expected is empty or its present target. Nodes that are new in the
//	              target are registered, not gone and not draining. If a replica is missing, one on another node can
//	              vote. Sources are registered. For OriginHeal, healing is not paused; for OriginBalance, balancing is
//	              not paused
//	effect        per item: sets the target, and the replication factor unless Factor is 0. A repair job starts for
//	              every node of the target that has neither a voter that can vote nor a job. Jobs to nodes outside the
//	              target are cancelled. The voters do not change yet: the leader of the range proposes that later
//	              (ChangeReplicas)
//	refused       per item: CodeUnknownRange; CodeStaleTarget; CodeUnknownNode; CodeNodeGone; CodeConflict (the node is
//	              draining, or healing or balancing is paused); CodeNoSource (nothing to copy from); CodeLimit
//	              (MaxActiveRepairs)
//	a repeat      changes nothing while the jobs are active; after that, it starts a new job for each replica that is
//	              still missing. With Expected, it is refused with CodeStaleTarget if the first one changed the target
type SetTargets struct {
	Items []RangeTarget `cbor:"1,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// RangeTarget is one item of SetTargets.
type RangeTarget struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Nodes are 1 to MaxReplicas nodes without duplicates. The first one is the preferred leader.
	Nodes []vtop.NodeName `cbor:"2,keyasint,omitempty"`
	// Expected is the target that the proposer has read; empty accepts any.
	Expected []vtop.NodeName `cbor:"3,keyasint,omitempty"`
	// Factor is the replication factor; 0 does not change it.
	Factor int32 `cbor:"4,keyasint,omitempty"`
	// Transfer says how to copy missing replicas.
	Transfer `cbor:"5,keyasint,omitempty"`
}

func (c *SetTargets) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.rangeID(e.Range)
		s.must(len(e.Nodes) > 0, "the target is empty")
		s.target(e.Nodes)
		s.target(e.Expected)
		s.must(e.Factor >= 0, "replication factor %d is negative", e.Factor)
		s.atMost("replication factor", int(e.Factor), MaxReplicas)
		s.transfer(e.Transfer)
	}
}

func (s *shape) target(nodes []vtop.NodeName) {
	s.atMost("nodes of the target", len(nodes), MaxReplicas)
	for i, n := range nodes {
		s.node(n)
		s.must(!slices.Contains(nodes[:i], n), "node %q is in the target twice", n)
	}
}

func (c *SetTargets) apply(d *draft) Outcome {
	return eachItem(c.Items, func(e RangeTarget) Item {
		return Item{Range: e.Range, Refusal: e.apply(d, c.At)}
	})
}

func (e RangeTarget) apply(d *draft, at int64) *Refusal {
	old, refusal := d.rangeOf(e.Range)
	if refusal != nil {
		return refusal
	}
	if len(e.Expected) > 0 && !slices.Equal(e.Expected, old.Target) {
		return refusef(CodeStaleTarget, "the target of %s has changed: it is %v, expected %v", d.s.RangeName(e.Range),
			old.Target, e.Expected)
	}
	missing := d.missing(old, e.Nodes)
	if refusal := e.admit(d, old, missing); refusal != nil {
		return refusal
	}
	r := old.clone()
	if !slices.Equal(old.Target, e.Nodes) {
		r.Target, r.TargetReason = slices.Clone(e.Nodes), e.Reason
	}
	if e.Factor > 0 {
		r.Factor = e.Factor
	}
	d.putRange(r)
	d.repairs = true
	d.repairsFollow(r)
	d.replacedFollow(r.ID)
	rise := r.Factor - old.Factor
	for _, node := range missing {
		job := RepairJob{Range: r.ID, Destination: node, Replace: d.replacedBy(old, r.Target, node), Transfer: e.Transfer,
			CreatedAt: at}
		if job.Replace == "" && rise > 0 {
			job.RaisedFactor = true
			rise--
		}
		d.beginRepair(job)
	}
	return nil
}

// missing returns the nodes of a target that have neither a voter that can vote nor a repair job. It omits nodes that
// were removed from the cluster: the Raft leader replaces them in the target.
func (d *draft) missing(r *Range, target []vtop.NodeName) (missing []vtop.NodeName) {
	for _, node := range target {
		n, known := d.s.Node(node)
		_, votes := r.VoterOn(node)
		if _, coming := d.s.ActiveRepair(r.ID, node); !votes && !coming && (!known || n.State != NodeGone) {
			missing = append(missing, node)
		}
	}
	return missing
}

func (e RangeTarget) admit(d *draft, r *Range, missing []vtop.NodeName) *Refusal {
	for _, node := range e.Nodes {
		if slices.Contains(r.Target, node) {
			continue
		}
		if refusal := d.s.TakesNewReplica(node); refusal != nil {
			return refusal
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if refusal := e.Transfer.admit(d, r, len(missing)); refusal != nil {
		return refusal
	}
	return d.sourceFor(r, missing[0])
}

// admit reports whether that number of additional jobs may start.
func (q Transfer) admit(d *draft, r *Range, jobs int) *Refusal {
	name := d.s.RangeName(r.ID)
	if heal := d.s.cluster.Heal; heal.Paused && q.Origin == OriginHeal {
		return refusef(CodeConflict, "cannot repair %s: healing is paused: %s", name, heal.Why)
	}
	if balance := d.s.cluster.Balance; balance.Paused && q.Origin == OriginBalance {
		return refusef(CodeConflict, "cannot move %s: balancing is paused: %s", name, balance.Why)
	}
	for _, source := range q.Sources {
		if _, refusal := d.node(source, 0); refusal != nil {
			return refusal
		}
	}
	if n := d.s.ActiveRepairCount(); n+jobs > MaxActiveRepairs {
		return refusef(CodeLimit, "cannot repair %s: %d repairs are active, at most %d: try again when some have ended", name,
			n, MaxActiveRepairs)
	}
	return nil
}

// sourceFor refuses a repair if no replica on another node can vote.
func (d *draft) sourceFor(r *Range, node vtop.NodeName) *Refusal {
	for _, rep := range r.Replicas {
		if rep.CanVote() && rep.Node != node {
			return nil
		}
	}
	return refusef(CodeNoSource, "cannot repair %s: no node other than %q has a replica that can vote",
		d.s.RangeName(r.ID), node)
}

// replacedBy returns the node whose voter the new replica will replace: node itself if its own voter is lost,
// otherwise a node that has left the target and that no other job replaces. No decision depends on it. It is displayed
// to operators, and CancelRepairs uses it to restore the target.
func (d *draft) replacedBy(r *Range, target []vtop.NodeName, node vtop.NodeName) vtop.NodeName {
	taken := map[vtop.NodeName]bool{}
	for job := range d.s.ActiveRepairs(r.ID) {
		taken[job.Replace] = true
	}
	var found vtop.NodeName
	for _, v := range r.Voters() {
		if v.Node == node {
			return node
		}
		if found == "" && !taken[v.Node] && !slices.Contains(target, v.Node) {
			found = v.Node
		}
	}
	return found
}

// replacedFollow updates the jobs that continue after the target has changed: the node that a job was replacing may be
// in the target again, while another one leaves instead.
func (d *draft) replacedFollow(id vtop.Range) {
	r, _ := d.s.Range(id)
	for _, old := range slices.Collect(d.s.ActiveRepairs(id)) {
		if old.Holes || old.Replace == old.Destination || old.Replace != "" && !slices.Contains(r.Target, old.Replace) {
			continue
		}
		if replaced := d.replacedBy(r, r.Target, old.Destination); replaced != old.Replace {
			job := old.clone()
			job.Replace = replaced
			d.putRepair(job)
		}
	}
}
