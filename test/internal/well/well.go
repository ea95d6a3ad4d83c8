// Package well decides whether a cluster has got well after its faults: every range takes writes, no operation is left,
// and each disk holds about what the metadata gives it.
//
// Check is a pure function. The simulation and test/harness collect its input, and repeat it until it finds nothing.
package well

import (
	"fmt"
	"slices"
)

// Cluster is what the metadata and the disks of the running nodes show at one moment.
type Cluster struct {
	Ranges []Range
	// Repairs describes the active repair jobs.
	Repairs []string
	Nodes   []Node
}

// Range is one range in the metadata.
type Range struct {
	// Name is for people, and Dir is the name of its directories.
	Name, Dir string
	// NoWrites is the reason why the range takes no writes, or "".
	NoWrites string
	// Voters are the nodes with a voter that is not lost. Others are those with a learner or a lost replica.
	Target, Voters, Others []string
	// SealedBytes is the size of the segments in the catalogue, which ends at the offset SealedEnd.
	SealedBytes, SealedEnd int64
	// LostRecords: an operator has accepted the loss of committed records.
	LostRecords bool
}

// Node is the directory store/ of a running node.
type Node struct {
	Name string
	Disk
	// Keeps are the names in aside/ that may stay for a reason that only the test knows, as patterns of path.Match.
	Keeps []string
}

// Check returns one line for each thing that is not well.
func Check(c Cluster) (findings []string) {
	byDir := make(map[string]Range, len(c.Ranges))
	for _, r := range c.Ranges {
		byDir[r.Dir] = r
		findings = append(findings, r.check()...)
	}
	for _, job := range c.Repairs {
		findings = append(findings, "a repair has not ended: "+job)
	}
	for _, n := range c.Nodes {
		findings = append(findings, n.check(byDir)...)
	}
	return findings
}

func (r Range) check() (findings []string) {
	if r.NoWrites != "" {
		findings = append(findings, fmt.Sprintf("%s takes no writes: %s", r.Name, r.NoWrites))
	}
	if len(r.Others) > 0 {
		findings = append(findings, fmt.Sprintf("%s has a learner or a lost replica on %v", r.Name, r.Others))
	}
	if !slices.Equal(slices.Sorted(slices.Values(r.Voters)), slices.Sorted(slices.Values(r.Target))) {
		findings = append(findings, fmt.Sprintf("%s has voters on %v, but its target is %v", r.Name, r.Voters, r.Target))
	}
	return findings
}
