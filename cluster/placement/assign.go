package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Site is a node on which replicas can be placed.
type Site struct {
	Name vtop.NodeName
	Rack string
	// Replicas is the number of replicas assigned to the node, and First the number of ranges that prefer it as
	// leader.
	Replicas, First int
	// Votes: the node has a voter of the range in question, although it is not in the range's target. Nothing has
	// to be copied to it.
	Votes bool
}

// ErrTooFewNodes matches every TooFewNodesError. Add nodes, or start those that are down.
var ErrTooFewNodes = errors.New("too few nodes")

// TooFewNodesError says that a topic needs more replicas than there are nodes.
type TooFewNodesError struct{ Need, Have int }

// Error implements error.
func (e *TooFewNodesError) Error() string {
	return fmt.Sprintf("replication factor %d needs %s, but there %s %d: add nodes or use a lower replication factor",
		e.Need, phrase.Counted(e.Need, "live node"), phrase.Plural(e.Have, "is", "are"), e.Have)
}

// Is implements errors.Is.
func (e *TooFewNodesError) Is(target error) bool { return target == ErrTooFewNodes }

// Assign places new ranges with the given number of replicas on the sites. The replicas of a range are on
// different nodes, and in as many racks as possible. Replicas are spread evenly over the nodes, and so are the
// first ones, which are the preferred leaders. The emptiest nodes come first.
func Assign(sites []Site, ranges, replicas int) ([][]vtop.NodeName, error) {
	if replicas < 1 || ranges < 1 {
		return nil, fmt.Errorf("%s with %s: both must be at least 1", phrase.Counted(ranges, "range"),
			phrase.Counted(replicas, "replica"))
	}
	if replicas > len(sites) {
		return nil, &TooFewNodesError{Need: replicas, Have: len(sites)}
	}
	ring := rackAlternating(sites)
	out := make([][]vtop.NodeName, ranges)
	for i := range out {
		out[i] = place(ring, i, replicas)
	}
	return out, nil
}

// rackAlternating orders the sites so that neighbours are in different racks where possible.
func rackAlternating(sites []Site) []Site {
	byRack := map[string][]Site{}
	for _, s := range sites {
		byRack[s.Rack] = append(byRack[s.Rack], s)
	}
	var racks []string
	for rack, in := range byRack {
		slices.SortFunc(in, func(a, b Site) int {
			return cmp.Or(compareLoad(a, b), cmp.Compare(a.Name, b.Name))
		})
		racks = append(racks, rack)
	}
	slices.SortFunc(racks, func(a, b string) int {
		return cmp.Or(compareLoad(byRack[a][0], byRack[b][0]), cmp.Compare(a, b))
	})
	ring := make([]Site, 0, len(sites))
	for depth := 0; len(ring) < len(sites); depth++ {
		for _, rack := range racks {
			if depth < len(byRack[rack]) {
				ring = append(ring, byRack[rack][depth])
			}
		}
	}
	return ring
}

// compareLoad sorts the site with fewer replicas first, and then the site that fewer ranges prefer as leader.
// Otherwise many topics with one range each would all prefer the same node.
func compareLoad(a, b Site) int {
	return cmp.Or(cmp.Compare(a.Replicas, b.Replicas), cmp.Compare(a.First, b.First))
}

// place chooses the nodes for range i. The first is at position i of the ring, and the others follow it. They are
// shifted by one more position each time round, so that the same two nodes don't share all their ranges. A rack
// is used again only if no unused rack is left.
func place(ring []Site, i, replicas int) []vtop.NodeName {
	n := len(ring)
	first := ring[i%n]
	chosen := []vtop.NodeName{first.Name}
	racks := map[string]int{first.Rack: 1}
	shift := 0
	if n > 1 {
		shift = (i / n) % (n - 1)
	}
	for limit := 1; len(chosen) < replicas; limit++ {
		for step := 0; step < n-1 && len(chosen) < replicas; step++ {
			s := ring[(i+1+(step+shift)%(n-1))%n]
			if racks[s.Rack] >= limit || slices.Contains(chosen, s.Name) {
				continue
			}
			racks[s.Rack]++
			chosen = append(chosen, s.Name)
		}
	}
	return chosen
}
