package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// portResults has the failures of the probes of one listener, by the node that was probed and then by the node that
// probed it. The failure is empty after a success.
type portResults map[vtop.NodeName]map[vtop.NodeName]string

func (r portResults) reached(to vtop.NodeName) bool {
	return slices.Contains(slices.Collect(maps.Values(r[to])), "")
}

// oneWay reports whether a node reaches one of the nodes that have probed it.
func (r portResults) oneWay(node vtop.NodeName) bool {
	for other := range r[node] {
		if failure, probed := r[other][node]; probed && failure == "" {
			return true
		}
	}
	return false
}

// UnreachableKafkaPorts reports the advertised addresses of live nodes that no other node can connect to.
//
// Firewalls may keep nodes from the addresses of clients: all of them, those of one listener, or those of another zone.
// So an address counts only if it is the exception:
//
//  1. Its node reaches the same listener of a node that fails to reach it.
//  2. At least half of the nodes are reached on that listener.
func (d Diagnosis) UnreachableKafkaPorts() (out []adminapi.Problem) {
	byListener := d.portResults()
	for _, listener := range slices.Sorted(maps.Keys(byListener)) {
		results := byListener[listener]
		unreached := slices.DeleteFunc(slices.Sorted(maps.Keys(results)), results.reached)
		for _, name := range unreached {
			node, known := d.State.Node(name)
			if known && listener < len(node.KafkaAddresses()) && results.oneWay(name) && 2*len(unreached) <= len(results) {
				out = append(out, portProblem(name, node.KafkaAddresses()[listener], results[name]))
			}
		}
	}
	return out
}

// portResults leaves out the nodes that are not alive, or have made no probes because their own ports are not open yet.
func (d Diagnosis) portResults() map[int]portResults {
	out := map[int]portResults{}
	for from, local := range d.Locals {
		for _, probe := range local.KafkaProbes {
			to := vtop.NodeName(probe.Node)
			if theirs := d.Locals[to]; theirs == nil || len(theirs.KafkaProbes) == 0 || !d.Alive(to) || probe.Listener < 0 {
				continue
			}
			if out[probe.Listener] == nil {
				out[probe.Listener] = portResults{}
			}
			if out[probe.Listener][to] == nil {
				out[probe.Listener][to] = map[vtop.NodeName]string{}
			}
			out[probe.Listener][to][from] = probe.Failure
		}
	}
	return out
}

func portProblem(node vtop.NodeName, address string, failures map[vtop.NodeName]string) adminapi.Problem {
	from := slices.Sorted(maps.Keys(failures))
	names := make([]string, len(from))
	for i, name := range from {
		names[i] = string(name)
	}
	return adminapi.Problem{
		Kind: kind.KafkaUnreachable, Subject: fmt.Sprintf("%s on %s", address, node), Node: string(node),
		Message: fmt.Sprintf("%s cannot connect to this Kafka address (%s), although the addresses of other nodes work; "+
			"clients that fail too cannot use the ranges and groups that %s leads", phrase.AllOf(names), failures[from[0]],
			node),
		Hint: fmt.Sprintf("open the port, or correct --kafka-advertise and --kafka-addr of %[1]s. Until then, stop %[1]s, "+
			"so that its leases move; vtopctl node safe-to-stop %[1]s checks that first", node),
	}
}
