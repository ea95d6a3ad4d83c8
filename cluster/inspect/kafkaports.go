package inspect

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/portprobe"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// startKafkaProbes probes the Kafka addresses of other nodes if req asks for that. results waits for the probes. A node
// whose own ports are not open yet, or that is stopping, makes none, so that it is not taken for blocked.
func (a *Admin) startKafkaProbes(ctx context.Context, n *cluster.Node,
	req adminapi.LocalRequest) (results func() []adminapi.LocalKafkaProbe) {
	if !req.KafkaProbes || n.Ready() != nil || a.kafkaPortClosed() || n.Verdict(n.Self()).Health.Leaving {
		return func() []adminapi.LocalKafkaProbe { return nil }
	}
	members := slices.DeleteFunc(slices.Collect(n.State().Nodes()), func(m *fsm.Node) bool {
		return m.State == fsm.NodeGone
	})
	done := make(chan []adminapi.LocalKafkaProbe, 1)
	go func() { done <- portprobe.Run(ctx, members, n.Self()) }()
	return func() []adminapi.LocalKafkaProbe { return <-done }
}

// unreachableKafkaPorts returns the problems of first that a second survey confirms. In one survey, packets may have
// been lost, or a node may have been opening or closing its port.
func (a *Admin) unreachableKafkaPorts(ctx context.Context, first diagnosis.Diagnosis) []adminapi.Problem {
	suspects := first.UnreachableKafkaPorts()
	if len(suspects) == 0 {
		return nil
	}
	again := a.diagnose(ctx, first.Node, adminapi.LocalRequest{KafkaProbes: true}).UnreachableKafkaPorts()
	return slices.DeleteFunc(again, func(p adminapi.Problem) bool {
		return !slices.ContainsFunc(suspects, func(s adminapi.Problem) bool { return s.Subject == p.Subject })
	})
}
