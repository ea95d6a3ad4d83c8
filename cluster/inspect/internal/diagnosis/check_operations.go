package diagnosis

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// operation is a change of replicas that is under way, or due. The cluster keeps no list of them: they follow from the
// differences between the replicas of a range, its target, its replication factor and the states of the nodes.
type operation struct {
	// kind is the problem that it becomes if it cannot go on.
	kind string
	// node is the node that is drained or healed; empty for other operations.
	node vtop.NodeName
}

// String names the operation as the subject of a sentence.
func (op operation) String() string {
	switch op.kind {
	case kind.DrainStuck:
		return fmt.Sprintf("the drain of %s", op.node)
	case kind.HealStuck:
		return fmt.Sprintf("the rebuild of the replicas of %s", op.node)
	case kind.FactorStuck:
		return "a change of the replication factor"
	}
	return "a move of replicas"
}

// wayOut returns the action that ends an operation without completing it, or "".
func (op operation) wayOut() string {
	switch op.kind {
	case kind.DrainStuck:
		return fmt.Sprintf("to keep %s, run vtopctl node drain %[1]s --cancel", op.node)
	case kind.MoveStuck:
		return "to choose other nodes, run vtopctl repair with --replace, or cancel the reassignment"
	}
	return ""
}

// blockage is an operation with the ranges that one kind of obstacle holds up. It describes the first of them.
type blockage struct {
	operation
	obstacle obstacle
	first    *fsm.Range
	ranges   int
}

// operationsOf appends the operations that a range is part of.
func (o *obstacleFinder) operationsOf(r *fsm.Range, ops []operation) []operation {
	add := func(kind string, node vtop.NodeName) {
		if op := (operation{kind, node}); !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
	}
	moves := false
	for _, name := range r.Target {
		_, votes := r.VoterOn(name)
		switch n := o.nodes[name]; {
		case n.draining:
			add(kind.DrainStuck, name)
		case n.gone || !votes && hasLostReplica(r, name):
			add(kind.HealStuck, name)
		case !votes:
			moves = true
		}
	}
	for _, rep := range r.Replicas {
		switch {
		case slices.Contains(r.Target, rep.Node):
		case o.nodes[rep.Node].draining:
			add(kind.DrainStuck, rep.Node)
		default:
			moves = true
		}
	}
	if len(r.Target) > int(r.Factor) || len(r.Target) < int(r.Factor) && o.hasOtherMember(r) {
		add(kind.FactorStuck, "")
	}
	if moves && len(ops) == 0 { // otherwise the move is a step of another operation
		add(kind.MoveStuck, "")
	}
	return ops
}

// hasOtherMember reports whether the cluster has a node outside the range's target. If not, the range is as large as
// the cluster allows: a topic with the default replication factor on a single node is no operation.
func (o *obstacleFinder) hasOtherMember(r *fsm.Range) bool {
	return slices.ContainsFunc(o.members, func(n vtop.NodeName) bool { return !slices.Contains(r.Target, n) })
}

func hasLostReplica(r *fsm.Range, node vtop.NodeName) bool {
	return slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == node && rep.Lost != "" })
}

// blockages returns the operations that cannot go on. Their number depends on the nodes, not on the ranges.
func (o *obstacleFinder) blockages() (out []*blockage) {
	type key struct {
		operation
		obstacle
	}
	found := map[key]*blockage{}
	var ops []operation
	for r := range o.State.Ranges() {
		ops = o.operationsOf(r, ops[:0])
		for _, op := range ops {
			k := key{op, o.find(r, op)}
			if k.obstacle.kind == noObstacle {
				continue
			}
			if found[k] == nil {
				found[k] = &blockage{operation: op, obstacle: k.obstacle, first: r}
				out = append(out, found[k])
			}
			found[k].ranges++
		}
	}
	return out
}

// CheckOperations reports the drains, rebuilds and moves that cannot go on. Without the Raft leader's verdicts on the
// nodes, it reports none (I12).
func (d Diagnosis) CheckOperations(s *adminapi.Status) {
	if d.RaftLeader == nil {
		return
	}
	o := d.newObstacleFinder()
	for _, b := range o.blockages() {
		ranges := d.State.RangeName(b.first.ID)
		if b.ranges > 1 {
			ranges += " and " + phrase.Counted(b.ranges-1, "more range")
		}
		reason, action := o.explain(b)
		if wayOut := b.wayOut(); wayOut != "" {
			action += "; " + wayOut
		}
		s.Problems = append(s.Problems, adminapi.Problem{Kind: b.kind, Subject: b.String(), Node: string(b.node),
			Message: fmt.Sprintf("cannot go on for %s: %s", ranges, reason), Hint: action})
	}
	s.Problems = append(s.Problems, d.stuckVotes()...)
}

// StuckOperations counts, for each kind of problem, the ranges, votes or repairs that cannot go on. It needs only the
// response of the Raft leader.
func (d Diagnosis) StuckOperations() map[string]int {
	o, counts := d.newObstacleFinder(), map[string]int{}
	for _, b := range o.blockages() {
		counts[b.kind] += b.ranges
	}
	counts[kind.DrainStuck] += len(d.stuckVotes())
	for j := range d.State.Repairs() {
		if d.whyRepairStuck(j) != "" {
			counts[kind.RepairStuck]++
		}
	}
	return counts
}
