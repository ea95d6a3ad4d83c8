package inspect

import (
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/portprobe"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// WatchKafkaPort makes /readyz fail while open returns false.
func (a *Admin) WatchKafkaPort(open func() bool) { a.kafkaOpen.Store(&open) }

func (a *Admin) kafkaPortClosed() bool {
	open := a.kafkaOpen.Load()
	return open != nil && !(*open)()
}

// listenerProblems reports a listener of this node that is closed, or that other nodes have and this one lacks.
func listenerProblems(n *cluster.Node, state *fsm.State) []adminapi.Problem {
	if err := n.ListenersRefused(); err != nil {
		return []adminapi.Problem{{
			Kind: kind.ListenerClosed, Subject: "Kafka port", Message: "only the first listener is open: " + err.Error(),
			Hint: "run 'vtopctl upgrade status'",
		}}
	}
	self, ok := state.Node(n.Self())
	if !ok {
		return nil
	}
	return missingListeners(self, state)
}

func missingListeners(self *fsm.Node, state *fsm.State) []adminapi.Problem {
	have := len(self.KafkaAddresses())
	for other := range state.Nodes() {
		if want := len(other.KafkaAddresses()); want > have && other.State != fsm.NodeGone {
			return []adminapi.Problem{{
				Kind: kind.ListenersDiffer, Subject: "Kafka port",
				Message: fmt.Sprintf("this node has %s, but %s has %d: clients of listener %d cannot use the ranges and "+
					"groups that this node leads", phrase.Counted(have, "listener"), other.Name, want, have+1),
				Hint: "give every node the same number of addresses in --kafka-addr, in the same order",
			}}
		}
	}
	return nil
}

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
