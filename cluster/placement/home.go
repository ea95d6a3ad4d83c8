package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
)

// Home chooses a node for another replica of a range. have is the range's present target, and leaving the node
// whose replica will be removed, if any; its rack counts as unused. The node must not be in the target. Home
// prefers, in this order: a rack without a replica of the range, a node that already has a voter, the node with
// the fewest replicas. If there is no such node, why is the reason.
func Home(sites []Site, racks map[vtop.NodeName]string, have []vtop.NodeName,
	leaving vtop.NodeName) (home vtop.NodeName, why string) {
	used := map[string]bool{}
	for _, n := range have {
		if n != leaving {
			used[racks[n]] = true
		}
	}
	var free []Site
	for _, s := range sites {
		if !slices.Contains(have, s.Name) {
			free = append(free, s)
		}
	}
	if len(free) == 0 {
		return "", whyNoHome(sites, leaving)
	}
	best := slices.MinFunc(free, func(a, b Site) int {
		return cmp.Or(order(used[a.Rack], used[b.Rack]), order(b.Votes, a.Votes), cmp.Compare(a.Replicas, b.Replicas),
			cmp.Compare(a.Name, b.Name))
	})
	return best.Name, ""
}

// order sorts false before true.
func order(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func whyNoHome(sites []Site, leaving vtop.NodeName) string {
	var taken []string
	for _, s := range sites {
		if s.Name != leaving {
			taken = append(taken, string(s.Name))
		}
	}
	if len(taken) == 0 {
		return "no other node is active and alive"
	}
	return fmt.Sprintf("all other active and alive nodes already have a replica of it (%s)",
		strings.Join(taken, ", "))
}
