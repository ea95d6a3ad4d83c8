package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// This file has the faults that last for a while in a running node: slow-disk and cut-off.

const (
	// slowDiskProblem is the kind of problem with which the status names a slow disk.
	slowDiskProblem = "slow_disk"
	// statusInterval is the time between two queries of the status, each of which asks all nodes.
	statusInterval = 500 * time.Millisecond
)

// chooseEitherLeader alternates between the Raft leader, which comes first, and other nodes that lead a range. If it
// finds no node of one kind, it takes one of the other.
func chooseEitherLeader(what string) func(*clusterView, int, []target) (target, error) {
	return func(w *clusterView, n int, chosen []target) (target, error) {
		var raft, others []target
		usable := func(node adminapi.Node) bool { return node.AllowsDrills && !isChosen(chosen, node.Name) }
		for _, node := range w.nodes {
			if node.RaftRole == "leader" && usable(node) {
				raft = append(raft, target{node: node, rng: -1, what: fmt.Sprintf(what+", the Raft leader", node.Name)})
			}
		}
		for i := range w.leases {
			l := w.lease(n/2 + i)
			if node := w.node(l.Holder); node.RaftRole != "leader" && usable(node) {
				others = append(others, target{node: node, rng: l.Range,
					what: fmt.Sprintf(what+", which leads %s/%d", node.Name, l.Topic, l.Range)})
			}
		}
		all := slices.Concat(raft, others)
		if n%2 == 1 {
			all = slices.Concat(others, raft)
		}
		if len(all) == 0 {
			return target{}, fmt.Errorf("%w: neither the Raft leader nor the leader of a range allows this drill",
				errNoTarget)
		}
		return all[0], nil
	}
}

// ended returns nil once the fault's time is over, and the cluster is in contact with the node. It does not wait for
// leases to return to the node, which takes a minute or more after a slow disk.
func ended(ctx context.Context, r *runner, t *target) error {
	if left := time.Until(t.until); left > 0 {
		return fmt.Errorf("the fault on %s lasts for another %s", t.node.Name, left.Round(time.Millisecond))
	}
	return awake(ctx, r, t)
}

// awaitNamed polls the status while the disk of t is slow. It sets f.NamedMS, and returns once the status names the
// node.
func (r *runner) awaitNamed(ctx context.Context, t *target, f *Fault) {
	ctx, cancel := context.WithDeadline(ctx, t.until)
	defer cancel()
	names := func(p adminapi.Problem) bool { return p.Kind == slowDiskProblem && p.Node == t.node.Name }
	f.NamedMS = -1
	for wait.Sleep(ctx, statusInterval) == nil {
		if s, err := r.admin.Status(ctx); err == nil && slices.ContainsFunc(s.Problems, names) {
			f.NamedMS = time.Since(r.report.Started).Milliseconds() - f.AtMS
			r.event("the status names the slow disk of %s after %s", t.node.Name, span(f.NamedMS))
			return
		}
	}
}

// named says whether the status named the node of a fault. It is empty unless the fault is a slow disk.
func named(f Fault) string {
	switch {
	case f.NamedMS < 0:
		return "not named in the status"
	case f.NamedMS > 0:
		return "named in the status after " + span(f.NamedMS)
	}
	return ""
}

// refuses reports whether err is a node's answer that it will never inject this fault, and then leaves the node out.
func (r *runner) refuses(node adminapi.Node, err error) bool {
	refusal, ok := errors.AsType[*adminapi.Error](err)
	if !ok || r.kind.length == 0 || !hasCode(err, adminapi.CodeInvalid, adminapi.CodeNotAllowed) {
		return false
	}
	why := refusal.Message
	if strings.HasPrefix(why, fmt.Sprintf("fault %q: want", r.cfg.Kind)) {
		why = fmt.Sprintf("its vtopd (%s) does not know the fault %s: upgrade it", dash(node.Version), r.cfg.Kind)
	}
	r.refused = append(r.refused, node.Name)
	r.refusal = adminapi.Errorf(adminapi.CodeNotAllowed, "node %s refused the drill: %s", node.Name, why)
	r.note("no faults are injected into %s: %s", node.Name, why)
	return true
}
