package kafka

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// movesOf returns the nodes that gain and lose a replica of a range. It compares the target with the voters, so it
// covers moves started by clients, operators and the cluster. A replica that is rebuilt on the same node is not a
// move.
func movesOf(rg *fsm.Range) (adding, removing []vtop.NodeName) {
	voters := voterNodes(rg)
	for _, n := range rg.Target {
		if !slices.Contains(voters, n) {
			adding = append(adding, n)
		}
	}
	for _, n := range voters {
		if !slices.Contains(rg.Target, n) {
			removing = append(removing, n)
		}
	}
	return adding, removing
}

// stayingNodes returns the target that cancels a reassignment: the current voters, in target order. A node that was
// being replaced takes the position of its replacement.
func stayingNodes(state *fsm.State, rg *fsm.Range) (stay []vtop.NodeName) {
	voters := voterNodes(rg)
	for _, n := range rg.Target {
		if job, coming := state.ActiveRepair(rg.ID, n); coming && !slices.Contains(voters, n) {
			n = job.Replace
		}
		if slices.Contains(voters, n) && !slices.Contains(stay, n) {
			stay = append(stay, n)
		}
	}
	for _, n := range voters {
		if !slices.Contains(stay, n) {
			stay = append(stay, n)
		}
	}
	return stay
}

func voterNodes(rg *fsm.Range) []vtop.NodeName {
	var out []vtop.NodeName
	for _, rep := range rg.Voters() {
		if !slices.Contains(out, rep.Node) {
			out = append(out, rep.Node)
		}
	}
	return out
}

// targetNodes validates the broker ids of an assignment and returns their node names.
func targetNodes(state *fsm.State, brokers []int32) ([]vtop.NodeName, error) {
	if len(brokers) == 0 || len(brokers) > fsm.MaxReplicas {
		return nil, badAssignment("%d replicas: must be 1 to %d", len(brokers), fsm.MaxReplicas)
	}
	var out []vtop.NodeName
	for _, id := range brokers {
		n, ok := state.NodeByBroker(vtop.BrokerID(id))
		switch {
		case id < 0 || !ok || n.State == fsm.NodeGone:
			return nil, badAssignment("broker %d not found", id)
		case slices.Contains(out, n.Name):
			return nil, badAssignment("broker %d is listed more than once", id)
		}
		out = append(out, n.Name)
	}
	return out, nil
}
