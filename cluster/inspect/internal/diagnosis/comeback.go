package diagnosis

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
)

// implies reports whether every choice of nodes that ends s also ends other.
func (s shortfall) implies(other shortfall) bool {
	useful := s.count
	for _, name := range s.from {
		if !slices.Contains(other.from, name) {
			useful--
		}
	}
	return useful >= other.count
}

// remedyForAll returns the action that ends a shortfall and all outages that lack nodes. That is the given action,
// which ends the shortfall, unless it leaves ranges without a majority.
func (d Diagnosis) remedyForAll(first shortfall, action string, outages []*outage) string {
	needs, enough := []shortfall{first}, true
	for _, o := range outages {
		if o.lacks.count > 0 {
			needs, enough = append(needs, o.lacks), enough && first.implies(o.lacks)
		}
	}
	if enough || first.count <= 0 || first.count > len(first.from) {
		return action
	}
	nodes := cover(needs)
	return d.remedy(shortfall{len(nodes), nodes})
}

// cover returns a few nodes that end all shortfalls, sorted. It takes first what a shortfall leaves no choice about,
// and then the node that helps most.
func cover(needs []shortfall) (chosen []vtop.NodeName) {
	for _, s := range needs {
		if s.count == len(s.from) {
			chosen = append(chosen, s.from...)
		}
	}
	for {
		slices.Sort(chosen)
		chosen = slices.Compact(chosen)
		helps := map[vtop.NodeName]int{}
		for _, s := range needs {
			if (shortfall{len(chosen), chosen}).implies(s) {
				continue
			}
			for _, name := range s.from {
				if !slices.Contains(chosen, name) {
					helps[name]++
				}
			}
		}
		if len(helps) == 0 {
			return chosen
		}
		chosen = append(chosen, slices.MaxFunc(slices.Sorted(maps.Keys(helps)), func(a, b vtop.NodeName) int {
			return helps[a] - helps[b]
		}))
	}
}
