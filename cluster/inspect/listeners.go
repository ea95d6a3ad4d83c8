package inspect

import (
	"fmt"

	"github.com/vtop-log/vtop/cluster"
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
