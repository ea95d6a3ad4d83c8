package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/foreign"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// OtherClusterProblems returns a problem for each other cluster that a node has met.
func OtherClusterProblems(met []foreign.Node) (out []adminapi.Problem) {
	nodes := map[string][]string{}
	for _, n := range met {
		nodes[n.Cluster] = append(nodes[n.Cluster], n.Name+" at "+n.Host)
	}
	for _, cluster := range slices.Sorted(maps.Keys(nodes)) {
		names := nodes[cluster]
		out = append(out, adminapi.Problem{
			Kind: kind.OtherCluster, Subject: "peer port",
			Message: fmt.Sprintf("%s %s to another cluster, %s. Both clusters claim one address, so clients may use either",
				phrase.SomeOf(names), phrase.Plural(len(names), "belongs", "belong"), cluster),
			Hint: "if one of them was bootstrapped by mistake, stop its nodes and keep their disks; otherwise correct " +
				"--join, or remove the node whose address was reused. See 'Two clusters are running' in " +
				"docs/troubleshooting.md",
		})
	}
	return out
}

// WarnOfOtherCluster starts the summary with a second cluster, if one is among the problems. The rest of the summary
// is true only for this cluster, which may be the wrong one.
func WarnOfOtherCluster(s *adminapi.Status) {
	if slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool { return p.Kind == kind.OtherCluster }) {
		s.Summary = "Two clusters are running: see below. " + s.Summary
	}
}

// bootstrapNote names the nodes with --throwaway, if they could bootstrap a cluster without all the others. It is
// silent during an upgrade, because earlier releases have no such flag.
func (d Diagnosis) bootstrapNote() string {
	if d.upgradeNote() != "" {
		return ""
	}
	members := lookup.Members(d.State)
	var able []string
	for _, name := range members {
		if l := d.Locals[name]; l != nil && l.BootstrapExpect > 0 && l.BootstrapExpect < len(members) {
			able = append(able, string(name))
		}
	}
	if len(able) == 0 {
		return ""
	}
	return fmt.Sprintf("Remove --throwaway from %s, or emptied nodes can bootstrap a second cluster",
		phrase.SomeOf(able))
}
