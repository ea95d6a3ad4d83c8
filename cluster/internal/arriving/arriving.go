// Package arriving finds the replicas that a node does not have yet, but will get without a further decision. A node
// with such a replica is not empty.
package arriving

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Ranges returns the ranges that have the node in their target, but no replica on it. It reads all ranges.
func Ranges(st *fsm.State, node vtop.NodeName) (out []*fsm.Range) {
	for r := range st.Ranges() {
		if slices.Contains(r.Target, node) &&
			!slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == node }) {
			out = append(out, r)
		}
	}
	return out
}

// Restored counts the replicas that a running restore writes on the node.
func Restored(st *fsm.State, node vtop.NodeName) (count int) {
	if !st.Restore().Running() {
		return 0
	}
	for _, topic := range st.Restore().Topics {
		for _, nodes := range topic.Ranges {
			if slices.Contains(nodes, node) {
				count++
			}
		}
	}
	return count
}

// Count counts the replicas of Ranges and Restored.
func Count(st *fsm.State, node vtop.NodeName) int { return len(Ranges(st, node)) + Restored(st, node) }
