package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// getStatus also works before the node is ready, unlike the other calls. It then returns only local
// information.
func (a *Admin) getStatus(ctx context.Context, _ adminapi.None) (*adminapi.Status, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	state := n.State()
	c := state.Cluster()
	leader, _ := n.RaftLeader()
	s := &adminapi.Status{
		Generation: c.Generation, FeatureLevel: uint32(c.Level), Version: n.Version(), Node: string(n.Self()),
		Ready: true, RaftLeader: string(leader), RaftTerm: n.RaftTerm(), AppliedIndex: state.Index(), Health: "ok",
		Problems: []adminapi.Problem{}, Nodes: []adminapi.Node{}, PendingNodes: []adminapi.PendingNode{},
		LostReplicas: []adminapi.LostReplica{}, StalledDisks: []adminapi.StalledDisk{},
		Recoveries: diagnosis.Recoveries(state),
		Causes:     []adminapi.Cause{},
	}
	if id, ok := n.Meta().ClusterID(); ok {
		s.ClusterID = id.String()
	}
	if err := n.WhyNotReady(); err != nil {
		s.Ready, s.Reason, s.Health = false, err.Error(), "unavailable"
		s.Problems = append(s.Problems, a.fullVoters(ctx, startingNode{n})...)
		s.Summary = diagnosis.NotReadySummary(startingNode{n}, s)
		s.Problems = append(s.Problems, diagnosis.OtherClusterProblems(n.ForeignNodes())...)
		diagnosis.WarnOfOtherCluster(s)
		return s, nil
	}
	_, open := state.TransactionCount()
	req := adminapi.LocalRequest{Leases: true, Readers: true, Producers: open > 0, SetAside: true, KafkaProbes: true}
	p := a.diagnose(ctx, n, req)
	if req.Topics = p.DamagedTopics(); req.Topics != "" {
		p = a.diagnose(ctx, n, req)
	}
	s.Problems = append(s.Problems, a.unreachableKafkaPorts(ctx, p)...)
	n.Backups.AddStatus(s)
	backups := state.Backups()
	passwordsOf(p.Survey).addStatus(s, n.Backups.WhyOff() == nil && backups.Complete.ID != 0,
		keyless(backups, backups.Complete.Index))
	restore.AddStatus(n.State(), s)
	s.Tiering = tierNotes(n)
	p.FillStatus(s, n.Meta().Copies())
	return s, nil
}
