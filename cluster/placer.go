package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// placer chooses the nodes of new ranges.
type placer struct {
	state func() *fsm.State
	alive func(vtop.NodeName) bool
}

// assign places new ranges. replicas is interpreted as in ReplicasFor.
func (n *Node) assign(ctx context.Context, ranges, replicas int) ([][]vtop.NodeName, error) {
	return n.placer.assign(ctx, ranges, func() int { return n.ReplicasFor(replicas) })
}

// assignWait is how long placement waits for more nodes. Just after bootstrap, some nodes may still be registering.
const assignWait = 3 * time.Second

// assign places ranges on live nodes. The number of replicas may grow while it waits for more nodes.
func (p placer) assign(ctx context.Context, ranges int, replicas func() int) ([][]vtop.NodeName, error) {
	ctx, cancel := context.WithTimeout(ctx, assignWait)
	defer cancel()
	for {
		sites := p.sites(p.state(), false)
		placed, err := placement.Assign(sites, ranges, replicas())
		var few *placement.TooFewNodesError
		if !errors.As(err, &few) {
			return placed, err
		}
		if wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return p.assignToAbsent(ranges, replicas(), err)
		}
	}
}

// assignToAbsent also places replicas on nodes that are down; they catch up when they return. It returns tooFew
// unless every range has a majority of its replicas on live nodes.
func (p placer) assignToAbsent(ranges, replicas int, tooFew error) ([][]vtop.NodeName, error) {
	placed, err := placement.Assign(p.sites(p.state(), true), ranges, replicas)
	if err != nil {
		return nil, tooFew
	}
	for _, nodes := range placed {
		alive := 0
		for _, name := range nodes {
			if p.alive(name) {
				alive++
			}
		}
		if alive <= replicas/2 {
			return nil, tooFew
		}
	}
	return placed, nil
}

// sites returns the active nodes as placement candidates. Unless absent is set, it omits nodes that appear to be
// down.
func (p placer) sites(state *fsm.State, absent bool) []placement.Site {
	first := map[vtop.NodeName]int{}
	for r := range state.Ranges() {
		first[r.Target[0]]++
	}
	var out []placement.Site
	for node := range state.Nodes() {
		if node.State != fsm.NodeActive || !absent && !p.alive(node.Name) {
			continue
		}
		count := 0
		for range state.RangesOf(node.Name) {
			count++
		}
		out = append(out, placement.Site{Name: node.Name, Rack: node.Rack, Replicas: count, First: first[node.Name]})
	}
	return out
}
