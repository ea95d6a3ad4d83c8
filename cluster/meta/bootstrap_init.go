package meta

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/loglimit"
)

// An empty node cannot know whether it is new, or has lost its disk. So unless Config.BootstrapExpect says that the
// data may be thrown away, it coordinates a bootstrap only when an operator asks it to.
//
// A request is good for one round of bootstrapStep, and nothing of it is stored. An attempt that does not succeed in
// its round is given up, so no cluster appears after the operator has stopped asking.

// initRequest is one request of vtopctl cluster init.
type initRequest struct {
	// nodes has the storage ids that the operator has seen, by the names of the nodes.
	nodes map[vtop.NodeName]string
	// refused: there are signs of an existing cluster, so asking again does not help.
	refused bool
	// created: the round has decided.
	created bool
	// done is closed after the round. status is the node's status at that time.
	done   chan struct{}
	status string
}

// refuse marks the request, if the round has one.
func (r *initRequest) refuse() {
	if r != nil {
		r.refused = true
	}
}

// Init tries once to create a cluster of this node and those at the addresses of Config.Join. A member that is in
// nodes must have that storage id. Once its round has begun, Init waits for the result even if ctx ends.
func (m *Meta) Init(ctx context.Context, nodes map[vtop.NodeName]string) initResult {
	req := &initRequest{nodes: nodes, done: make(chan struct{})}
	m.retryNow.Send()
	select {
	case m.bootstrapper.inits <- req:
		<-req.done
		return initResult{Cluster: m.cluster.get().Cluster, Created: req.created, Reason: req.status, Final: req.refused}
	case <-m.bootstrapper.found:
	case <-ctx.Done():
	}
	return initResult{Cluster: m.cluster.get().Cluster, Reason: m.Status()}
}

type initResult struct {
	// Cluster is the id of the node's cluster. Created is true if this call has created it.
	Cluster string
	Created bool
	// Reason says why no cluster exists. It is Final if an existing cluster is in the way.
	Reason string
	Final  bool
}

// round runs bootstrapStep with the request that is waiting, if there is one.
func (bs *bootstrapper) round(log *loglimit.Repeats) error {
	var req *initRequest
	select {
	case req = <-bs.inits:
		defer func() { req.status = *bs.status.Load(); close(req.done) }()
	default:
	}
	return bs.bootstrapStep(bs.addrs.identifyAll(bs.ctx), req, log)
}

// waitForInit gives up the node's own attempt, and says why the node does not bootstrap a cluster.
func (bs *bootstrapper) waitForInit(st clusterState, answers []answer, log *loglimit.Repeats) error {
	if members, _, reason := bs.emptyNodes(answers); reason == "" {
		bs.meet(members)
	}
	bs.waitFor(log, "this node is empty, and waits for vtopctl cluster init or for a cluster to join",
		"asked", addressesOf(answers), "remedy", "for a new cluster, run vtopctl cluster init; if this node has had data, "+
			"stop it and mount its disk; to join a cluster, add a running node of it to --join")
	return bs.giveUp(st)
}

// whyOtherDisks returns "" unless a member has another disk than the request expects.
func (r *initRequest) whyOtherDisks(members []member) string {
	for _, f := range members {
		if want, named := r.nodes[f.Name]; named && want != f.Storage {
			return fmt.Sprintf("node %q at %s has the storage %s, want %s", f.Name, f.Peer, f.Storage, want)
		}
	}
	return ""
}
