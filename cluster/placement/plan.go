package placement

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// Node is a node as far as leases depend on it.
type Node struct {
	Name        vtop.NodeName
	Incarnation vtop.Incarnation
	// Fit: the node is active and alive, and its beats have the registered incarnation.
	Fit bool
	// HasRoom: the node is fit, and its disk accepts writes.
	HasRoom bool
	// Leases is the number of leases that it holds in the applied state.
	Leases int
	// Slow: its disk is much slower than those of the other nodes.
	Slow bool
}

// UnknownEnd is the log end of a voter that has not answered, or was not asked.
const UnknownEnd vtop.Offset = -1

// Voter is one voter of a range.
type Voter struct {
	Node vtop.NodeName
	// Lost: the voter may have lost records or promises (I10), and can't lead.
	Lost bool
	// LastEpoch and End are the position of its log; End is UnknownEnd if it is not known. A log with a later
	// epoch is always further ahead.
	LastEpoch vtop.Epoch
	End       vtop.Offset
	// Damaged: a sealed segment of the voter can't be read. It leads only if no other voter can.
	Damaged bool
}

// Range is a range that may need a leader. Voters are in the order of preference.
type Range struct {
	ID     vtop.Range
	Lease  vtop.Lease
	Voters []Voter
	// Fresh: no epoch of the range has started yet, so all voters are equally far.
	Fresh bool
	// Avoid is a holder that did not start its epoch in time. It is chosen only if no other voter can lead.
	Avoid vtop.NodeName
}

// Grant gives the lease of a range to a node. Expected is the range's last epoch at the time of the decision.
type Grant struct {
	Range       vtop.Range
	Holder      vtop.NodeName
	Incarnation vtop.Incarnation
	Expected    vtop.Epoch
}

// Plan chooses a holder for each of the given ranges. Ranges without a voter that can lead are returned in stuck.
//
// Plan prefers, in this order: a voter whose disk accepts writes, one without damaged segments, one whose disk is not
// slow, the one whose log is furthest ahead because it has nothing to fetch, the one with the fewest leases including
// those of this plan, and then the order of preference. For a fresh range the number of leases is ignored: Assign has
// already spread the preferred leaders, and the lease would only have to return later.
func Plan(nodes []Node, ranges []Range) (grants []Grant, stuck []vtop.Range) {
	byName := make(map[vtop.NodeName]*Node, len(nodes))
	for _, n := range nodes {
		byName[n.Name] = &n
	}
	for _, r := range ranges {
		best := choose(byName, r)
		if best == nil {
			stuck = append(stuck, r.ID)
			continue
		}
		best.Leases++
		grants = append(grants, Grant{Range: r.ID, Holder: best.Name, Incarnation: best.Incarnation, Expected: r.Lease.Epoch})
	}
	return grants, stuck
}

func choose(nodes map[vtop.NodeName]*Node, r Range) *Node {
	var best *Node
	var bestVoter Voter
	for _, v := range r.Voters {
		n := nodes[v.Node]
		if n == nil || !n.Fit || v.Lost {
			continue
		}
		if best == nil || better(n, v, best, bestVoter, r) {
			best, bestVoter = n, v
		}
	}
	return best
}

// better reports whether n is a better holder than b. If they are equal, the order of preference decides.
func better(n *Node, v Voter, b *Node, bv Voter, r Range) bool {
	if (v.Node == r.Avoid) != (bv.Node == r.Avoid) {
		return bv.Node == r.Avoid
	}
	if n.HasRoom != b.HasRoom {
		return n.HasRoom
	}
	if v.Damaged != bv.Damaged {
		return bv.Damaged
	}
	if n.Slow != b.Slow {
		return b.Slow
	}
	if v.LastEpoch != bv.LastEpoch {
		return v.LastEpoch > bv.LastEpoch
	}
	if v.End != bv.End {
		return v.End > bv.End
	}
	return !r.Fresh && n.Leases < b.Leases
}

// Balance proposes up to limit transfers that return leases to their preferred nodes: the first voter in the
// order of preference that is fit. Its log must be as far as the holder's; if a position is unknown, the lease
// stays. This also balances the leases, because the preferred nodes were spread evenly when the replicas were
// placed.
func Balance(nodes []Node, ranges []Range, limit int) []Grant {
	byName := make(map[vtop.NodeName]Node, len(nodes))
	for _, n := range nodes {
		byName[n.Name] = n
	}
	var moves []Grant
	for _, r := range ranges {
		if len(moves) >= limit {
			break
		}
		home := slices.IndexFunc(r.Voters, func(v Voter) bool { return byName[v.Node].HasRoom && !v.Lost })
		holder := slices.IndexFunc(r.Voters, func(v Voter) bool { return v.Node == r.Lease.Holder })
		if home < 0 || holder < 0 || home >= holder {
			continue
		}
		h, now := r.Voters[home], r.Voters[holder]
		if h.Damaged || h.End == UnknownEnd || now.End == UnknownEnd || h.End < now.End || h.LastEpoch < now.LastEpoch {
			continue
		}
		moves = append(moves, Grant{Range: r.ID, Holder: h.Node, Incarnation: byName[h.Node].Incarnation,
			Expected: r.Lease.Epoch})
	}
	return moves
}
