package inspect

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var descStuck = desc("operations_stuck",
	"Ranges for which an operation cannot go on; for repair, jobs; for restore, 1. Only the Raft leader counts them.",
	"operation")

// operationLabels has the label of each kind of problem that is a stuck operation.
var operationLabels = map[string]string{
	kind.DrainStuck: "drain", kind.HealStuck: "heal", kind.MoveStuck: "move", kind.FactorStuck: "replication_factor",
	kind.RepairStuck: "repair", kind.RestoreWaiting: "restore",
}

// collectOperations applies the checks of the status to what the Raft leader knows. It calls no other node.
func (c *Collector) collectOperations(out scrape) {
	counts := map[string]int{}
	if n := c.node; n.Ready() == nil && n.Meta().IsLeader() {
		sv := survey.New(n)
		sv.RaftLeader, sv.Stuck = &adminapi.Local{Healing: &adminapi.LocalHealing{Limit: n.Healing().Limit}}, n.Stuck()
		sv.RaftLeader.MovesDrainedVotes = true
		sv.Locals = map[vtop.NodeName]*adminapi.Local{n.Self(): sv.RaftLeader}
		for node := range sv.State.Nodes() {
			sv.RaftLeader.Verdicts = append(sv.RaftLeader.Verdicts, verdictOf(n, node.Name))
		}
		counts = diagnosis.Diagnosis{Survey: sv}.StuckOperations()
		if job := sv.State.Restore(); job.Running() && job.Waiting != "" {
			counts[kind.RestoreWaiting] = 1
		}
	}
	for problem, label := range operationLabels {
		out <- prometheus.MustNewConstMetric(descStuck, prometheus.GaugeValue, float64(counts[problem]), label)
	}
}
