package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// FillStatus fills in the status: first every single problem, then their root causes, then the summary.
func (d Diagnosis) FillStatus(s *adminapi.Status, copies []meta.Copy) {
	s.Nodes, s.Access = d.Nodes(), AclStatus(d.State.Access())
	s.Upgrade, s.Notes = d.upgradeNote(), d.notes()
	d.addSetAside(s)
	d.CheckRaft(s)
	d.CheckNodes(s)
	d.CheckNetwork(s)
	d.CheckClaims(s)
	d.CheckGossip(s)
	outages := d.CheckRanges(s)
	if !d.MayBeOutdated() {
		d.CheckCopies(s)
		d.CheckSlots(s)
		d.CheckOperations(s)
	}
	d.CheckRepairs(s)
	d.CheckRebalances(s)
	d.CheckForecasts(s)
	d.CheckTransactions(s, time.Now())
	d.addReported(s)
	s.Problems = append(s.Problems, limitProblems(d.State)...)
	for _, c := range copies {
		s.Problems = append(s.Problems, d.copyProblem(c))
	}
	SortProblems(s.Problems)
	found := d.rootCauses(s.Problems, outages)
	for _, c := range found {
		s.Causes = append(s.Causes, c.Cause)
	}
	s.Summary = d.summary(s, outages, found)
	WarnOfOtherCluster(s)
	switch {
	case len(outages) > 0:
		s.Health = "unavailable"
	case len(s.Problems) > 0:
		s.Health = "degraded"
	}
}

// addReported adds the problems that came with the responses of the nodes.
func (d Diagnosis) addReported(s *adminapi.Status) {
	for _, name := range slices.Sorted(maps.Keys(d.Locals)) {
		for _, problem := range d.Locals[name].Problems {
			if kind.OfReplica(problem.Kind) {
				problem.Range = problem.Subject
			}
			problem.Subject, problem.Node = fmt.Sprintf("%s on %s", problem.Subject, name), string(name)
			s.Problems = append(s.Problems, problem)
		}
	}
	s.Problems = append(s.Problems, d.RefusedCertificates...)
	if d.RaftLeader != nil {
		s.Problems = append(s.Problems, d.RaftLeader.ClusterProblems...)
	}
}

func Recoveries(st *fsm.State) []adminapi.Recovery {
	out := []adminapi.Recovery{}
	for _, r := range st.Recoveries() {
		out = append(out, adminapi.Recovery{
			Generation: r.Generation.String(), Node: string(r.Node), Lost: lookup.NodeNames(r.Lost), At: time.UnixMilli(r.At),
			Truncated: r.Truncated, Unavailable: r.Unavailable,
		})
	}
	return out
}

func AclStatus(access *fsm.Access) *adminapi.ACLStatus {
	return &adminapi.ACLStatus{Mode: access.Mode().String(), ACLs: access.ACLs().Len(),
		Users: lookup.Count(access.Users())}
}

// Diagnosis explains one survey.
type Diagnosis struct{ *survey.Survey }
