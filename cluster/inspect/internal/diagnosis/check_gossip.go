package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// gossipPath is a gossip port that one node can't reach.
type gossipPath struct {
	from, to string
	fault    adminapi.LocalGossipFault
}

// CheckGossip reports the gossip ports of live nodes that other nodes cannot reach.
func (d Diagnosis) CheckGossip(s *adminapi.Status) {
	var paths []gossipPath
	for name, local := range d.Locals {
		for _, f := range local.GossipFaults {
			if n, ok := d.State.Node(vtop.NodeName(f.Node)); ok && n.State != fsm.NodeGone && d.Alive(n.Name) {
				paths = append(paths, gossipPath{string(name), f.Node, f})
			}
		}
	}
	for len(paths) > 0 {
		culprit := blockedNode(paths)
		var of []gossipPath
		paths = slices.DeleteFunc(paths, func(g gossipPath) bool {
			if g.from != culprit && g.to != culprit {
				return false
			}
			of = append(of, g)
			return true
		})
		s.Problems = append(s.Problems, gossipProblem(culprit, of))
	}
}

// blockedNode finds the node that explains most of the failures. A blocked UDP port makes pings fail in both
// directions, because the replies arrive at the same port. So it picks the node that has failures with the most
// other nodes. In a tie it picks the node that the others cannot reach.
func blockedNode(paths []gossipPath) string {
	others, unreached := map[string]map[string]bool{}, map[string]int{}
	note := func(node, other string) {
		if others[node] == nil {
			others[node] = map[string]bool{}
		}
		others[node][other] = true
	}
	for _, g := range paths {
		note(g.from, g.to)
		note(g.to, g.from)
		for _, failed := range []bool{g.fault.UDP, g.fault.TCP} {
			if failed {
				unreached[g.to]++
			}
		}
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(others)), func(a, b string) int {
		return cmp.Or(len(others[a])-len(others[b]), unreached[a]-unreached[b])
	})
}

// gossipProblem describes the failures of other nodes to reach node. If there are no such failures, it
// describes those of node to reach others.
func gossipProblem(node string, paths []gossipPath) adminapi.Problem {
	problem := adminapi.Problem{
		Kind: kind.GossipBlocked, Subject: node, Node: node,
		Hint: "allow UDP and TCP between this port and every node, in both directions; check --gossip-advertise, " +
			"and that all nodes have the same --gossip-key",
	}
	slices.SortFunc(paths, func(a, b gossipPath) int { return strings.Compare(a.from+" "+a.to, b.from+" "+b.to) })
	var from, to []string
	var seen adminapi.LocalGossipFault
	for _, g := range paths {
		if g.to != node {
			to = append(to, fmt.Sprintf("%s at %s over %s", g.to, g.fault.Address, protocols(g.fault)))
			continue
		}
		from = append(from, g.from)
		seen.Address, seen.Reason = g.fault.Address, g.fault.Reason
		seen.UDP, seen.TCP = seen.UDP || g.fault.UDP, seen.TCP || g.fault.TCP
	}
	if len(from) > 0 {
		problem.Message = fmt.Sprintf("its gossip port %s is unreachable from %s over %s: %s", seen.Address,
			strings.Join(from, ", "), protocols(seen), seen.Reason)
	} else {
		problem.Message = "it can't reach the gossip ports of " + strings.Join(to, ", ")
	}
	return problem
}

func protocols(f adminapi.LocalGossipFault) string {
	switch {
	case f.UDP && f.TCP:
		return "UDP and TCP"
	case f.UDP:
		return "UDP"
	}
	return "TCP"
}
