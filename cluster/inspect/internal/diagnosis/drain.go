package diagnosis

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// whyUnmovable returns a reason for each replica of a node that no other node can take.
func (d Diagnosis) whyUnmovable(node vtop.NodeName) []adminapi.Reason {
	out := []adminapi.Reason{}
	sites, racks := d.Sites()
	full := d.exceptFull()
	for r := range d.State.RangesOf(node) {
		if !slices.Contains(r.Target, node) || len(r.Target) > int(r.Factor) {
			continue // the replica is removed without a replacement
		}
		if _, why := placement.Home(sites, racks, r.Target, node); why != "" {
			out = append(out, adminapi.Reason{
				Subject: d.State.RangeName(r.ID), Message: why + full,
				Hint: "add a node, start a node that is down, or delete the topic if it is not needed",
			})
		}
	}
	return out
}

func (d Diagnosis) GetDrain(_ context.Context, req adminapi.NodeRequest) (*adminapi.DrainResult, error) {
	n, err := lookup.NodeNamed(d.State, req.Node)
	if err != nil {
		return nil, err
	}
	name := n.Name
	out := &adminapi.DrainResult{Node: req.Node, State: n.State.String(), Repairs: []uint64{}, Stuck: d.whyUnmovable(name)}
	out.LeasesLeft = lookup.Count(d.State.LeasesOf(name))
	for r := range d.State.RangesOf(name) {
		out.ReplicasLeft++
		for j := range d.State.ActiveRepairs(r.ID) {
			if j.Replace == name {
				out.Repairs = append(out.Repairs, uint64(j.ID))
			}
		}
	}
	out.Done = n.State != fsm.NodeActive && out.LeasesLeft == 0 && out.ReplicasLeft == 0
	d.addVote(n, out)
	return out, nil
}

// LastCopiesWhileOffline returns the last copies on a node if the offline nodes never return, and the offline nodes
// that have voters of those ranges.
func (d Diagnosis) LastCopiesWhileOffline(node vtop.NodeName) (copies []adminapi.LastCopy, needed []string) {
	offline := slices.DeleteFunc(lookup.Members(d.State), func(n vtop.NodeName) bool {
		return n == node || d.Alive(n) || d.Present(n) && !d.Claimed(n)
	})
	for _, c := range d.State.LastCopies(node, offline...) {
		r, _ := d.State.Range(c.Range)
		for _, v := range r.Voters() {
			if v.CanVote() && slices.Contains(offline, v.Node) {
				needed = append(needed, string(v.Node))
			}
		}
	}
	slices.Sort(needed)
	return d.LastCopies(node, offline...), slices.Compact(needed)
}

func (d Diagnosis) LastCopies(node vtop.NodeName, offline ...vtop.NodeName) (out []adminapi.LastCopy) {
	for _, c := range d.State.LastCopies(node, offline...) {
		out = append(out, adminapi.LastCopy{Range: d.State.RangeName(c.Range), From: int64(c.From), To: int64(c.To)})
	}
	return out
}

// DescribeCopies names the ranges with their offsets.
func DescribeCopies(copies []adminapi.LastCopy) string {
	const most = 20
	var names []string
	for _, c := range copies[:min(len(copies), most)] {
		names = append(names, fmt.Sprintf("%s [%d, %d)", c.Range, c.From, c.To))
	}
	if more := len(copies) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more ranges", more))
	}
	return strings.Join(names, ", ")
}
