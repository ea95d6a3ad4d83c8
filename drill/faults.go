package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// target is the node, range or replica that a fault is injected into.
type target struct {
	node adminapi.Node
	// rng is the affected range, or -1.
	rng int32
	// to is the node that a lease or replica moves to.
	to string
	// replica is the id of the node's replica before the fault.
	replica uint64
	job     uint64
	what    string
	// until is the earliest end of a pause, a slow disk or a cut. A node that responds before then has not been
	// paused yet.
	until time.Time
	// missed is when the node was first seen running without its wiped replica.
	missed time.Time
	// leases are those of the topic before the fault.
	leases []adminapi.Lease
}

// clusterView is the state of the cluster before a fault.
type clusterView struct {
	nodes  []adminapi.Node
	leases []adminapi.Lease
}

// errNoTarget means that no fault can be injected at the moment.
var errNoTarget = errors.New("no target for a fault")

// kind is one kind of drill.
type kind struct {
	name string
	// about is a short description for the help text.
	about string
	// noun and verb describe the faults in the verdict, as in "6 leaders killed".
	noun, verb string
	// takesNode is set if the fault takes a node down. The node must allow drills and must be safe to stop.
	takesNode bool
	// silent is set if the node stops answering and closes no connection. The drill then also runs the default client.
	silent bool
	// length is the default length of a fault during which the node keeps running, and 0 for other faults. It is about
	// twice the time that the cluster and its clients need to get around the node.
	length time.Duration
	// choose selects the target of fault n, counted from 0. chosen lists the targets of simultaneous faults.
	choose func(w *clusterView, n int, chosen []target) (target, error)
	// inject injects the fault.
	inject func(ctx context.Context, r *runner, t *target) error
	// over returns nil when the fault itself has ended. The replicas may not be healthy yet.
	over func(ctx context.Context, r *runner, t *target) error
}

var kinds = []kind{
	{name: "leader-transfer", noun: "lease", verb: "transferred",
		about:  "move leases from node to node",
		choose: chooseTransfer, inject: transfer, over: transferred},
	{name: "leader-kill", noun: "leader", verb: "killed",
		about:     "kill the node that leads a range (SIGKILL)",
		takesNode: true, choose: chooseLeader("kill -9 of %s, which leads %s/%d"), inject: onNode(adminapi.DrillKill),
		over: returned},
	{name: "leader-pause", noun: "leader", verb: "paused",
		about:     "pause the node that leads a range (SIGSTOP)",
		takesNode: true, choose: chooseLeader("pause of %s, which leads %s/%d"), inject: onNode(adminapi.DrillPause),
		over: awake, silent: true},
	{name: "node-restart", noun: "node", verb: "restarted",
		about:     "restart one node after the other (SIGTERM)",
		takesNode: true, choose: chooseNode, inject: onNode(adminapi.DrillRestart), over: returned},
	{name: "repair", noun: "replica", verb: "rebuilt",
		about:  "rebuild replicas on another node by copying their segments",
		choose: chooseRepair, inject: submit, over: repaired},
	{name: "wipe-replica", noun: "replica", verb: "wiped",
		about:     "delete the files of a replica and kill its node",
		takesNode: true, choose: chooseFollower, inject: onNode(adminapi.DrillWipe), over: rebuilt},
	{name: adminapi.DrillSlowDisk, noun: "disk", verb: "slowed down",
		about:     "make each sync of a node take longer, first on the Raft leader",
		takesNode: true, length: 30 * time.Second, choose: chooseEitherLeader("slow disk on %s"),
		inject: onNode(adminapi.DrillSlowDisk), over: ended},
	{name: adminapi.DrillCutOff, noun: "node", verb: "cut off",
		about:     "silence the traffic between a node and its peers, while clients still reach it",
		takesNode: true, length: 15 * time.Second, choose: chooseEitherLeader("cut-off of %s"),
		inject: onNode(adminapi.DrillCutOff), over: ended, silent: true},
}

// Kinds returns the names of all drills.
func Kinds() []string {
	var out []string
	for _, f := range kinds {
		out = append(out, f.name)
	}
	return out
}

// About returns a short description of a drill.
func About(name string) string { return kindOf(name).about }

// NeedsAllowDrills reports whether nodes must have been started with --allow-drills for a drill.
func NeedsAllowDrills(name string) bool { return kindOf(name).takesNode }

func kindOf(name string) kind {
	for _, f := range kinds {
		if f.name == name {
			return f
		}
	}
	return kind{}
}

func (w *clusterView) node(name string) adminapi.Node {
	for _, n := range w.nodes {
		if n.Name == name {
			return n
		}
	}
	return adminapi.Node{Name: name}
}

// lease returns the lease of the range to try first for fault n.
func (w *clusterView) lease(n int) *adminapi.Lease { return &w.leases[n%len(w.leases)] }

func isChosen(chosen []target, node string) bool {
	return slices.ContainsFunc(chosen, func(t target) bool { return t.node.Name == node })
}

// chooseTransfer selects the ranges in turn. The lease moves to the next voter that is following.
func chooseTransfer(w *clusterView, n int, chosen []target) (target, error) {
	for i := range w.leases {
		l := w.lease(n + i)
		if slices.ContainsFunc(chosen, func(t target) bool { return t.rng == l.Range }) {
			continue
		}
		at := slices.IndexFunc(l.Replicas, func(r adminapi.Replica) bool { return r.Node == l.Holder })
		for step := 1; step < len(l.Replicas); step++ {
			r := l.Replicas[(at+step)%len(l.Replicas)]
			if r.Role == "voter" && r.State == "following" && r.Node != l.Holder {
				return target{node: w.node(l.Holder), rng: l.Range, to: r.Node,
					what: fmt.Sprintf("transfer of the lease of %s/%d from %s to %s", l.Topic, l.Range, l.Holder, r.Node)}, nil
			}
		}
	}
	return target{}, fmt.Errorf("%w: no range has a voter that is following its leader", errNoTarget)
}

// chooseLeader selects the leader of each range in turn. It skips nodes that don't allow drills.
func chooseLeader(what string) func(*clusterView, int, []target) (target, error) {
	return func(w *clusterView, n int, chosen []target) (target, error) {
		for i := range w.leases {
			l := w.lease(n + i)
			if node := w.node(l.Holder); node.AllowsDrills && !isChosen(chosen, node.Name) {
				return target{node: node, rng: l.Range, what: fmt.Sprintf(what, node.Name, l.Topic, l.Range)}, nil
			}
		}
		return target{}, fmt.Errorf("%w: no range is led by a node that allows drills", errNoTarget)
	}
}

func chooseNode(w *clusterView, n int, chosen []target) (target, error) {
	for i := range w.nodes {
		node := w.nodes[(n+i)%len(w.nodes)]
		if node.AllowsDrills && node.Alive && node.State != "gone" && !isChosen(chosen, node.Name) {
			return target{node: node, rng: -1, what: "restart of " + node.Name}, nil
		}
	}
	return target{}, fmt.Errorf("%w: no running node allows drills", errNoTarget)
}

// follower returns a voter of l that is following and satisfies want. Successive values of n rotate through them.
func follower(l *adminapi.Lease, n int, want func(adminapi.Replica) bool) (adminapi.Replica, bool) {
	var all []adminapi.Replica
	for _, r := range l.Replicas {
		if r.Node != l.Holder && r.Role == "voter" && r.State == "following" && want(r) {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return adminapi.Replica{}, false
	}
	return all[n%len(all)], true
}

// chooseFollower selects a follower to wipe. The other replicas, a majority, keep the data.
func chooseFollower(w *clusterView, n int, chosen []target) (target, error) {
	for i := range w.leases {
		l := w.lease(n + i)
		if len(l.Replicas) < 3 {
			continue
		}
		r, ok := follower(l, n/len(w.leases),
			func(r adminapi.Replica) bool { return w.node(r.Node).AllowsDrills && !isChosen(chosen, r.Node) })
		if ok {
			return target{node: w.node(r.Node), rng: l.Range, replica: r.ReplicaID,
				what: fmt.Sprintf("wipe of the replica of %s/%d on %s", l.Topic, l.Range, r.Node)}, nil
		}
	}
	return target{}, fmt.Errorf("%w: no range of three replicas has a follower on a node that allows drills", errNoTarget)
}

// chooseRepair selects a follower's replica, and a node without a replica to rebuild it on.
func chooseRepair(w *clusterView, n int, chosen []target) (target, error) {
	for i := range w.leases {
		l := w.lease(n + i)
		if slices.ContainsFunc(chosen, func(t target) bool { return t.rng == l.Range }) {
			continue
		}
		var spare []string
		for _, node := range w.nodes {
			has := slices.ContainsFunc(l.Replicas, func(r adminapi.Replica) bool { return r.Node == node.Name })
			if node.Alive && node.State == "active" && !has {
				spare = append(spare, node.Name)
			}
		}
		r, ok := follower(l, n/len(w.leases), func(adminapi.Replica) bool { return true })
		if !ok || len(spare) == 0 {
			continue
		}
		to := spare[n%len(spare)]
		return target{node: w.node(r.Node), rng: l.Range, to: to, replica: r.ReplicaID,
			what: fmt.Sprintf("move of the replica of %s/%d from %s to %s", l.Topic, l.Range, r.Node, to)}, nil
	}
	return target{}, fmt.Errorf("%w: every node has a replica of every range, and a repair drill needs a node without one",
		errNoTarget)
}

func transfer(ctx context.Context, r *runner, t *target) error {
	_, err := r.admin.TransferLease(ctx, r.topic, t.rng, t.to)
	return err
}

// transferred returns nil once the range has any leader, because the cluster may move the lease again.
func transferred(ctx context.Context, r *runner, t *target) error {
	l, err := r.lease(ctx, t.rng)
	if err == nil && l.State != "serving" {
		err = fmt.Errorf("%s/%d is %s: %s", r.topic, t.rng, l.State, l.Reason)
	}
	return err
}

func onNode(what string) func(context.Context, *runner, *target) error {
	return func(ctx context.Context, r *runner, t *target) error {
		req := adminapi.DrillRequest{Node: t.node.Name, Fault: what}
		switch what {
		case adminapi.DrillPause, adminapi.DrillCutOff:
			req.PauseMS = r.cfg.Pause.Milliseconds()
		case adminapi.DrillSlowDisk:
			req.PauseMS, req.SyncDelayMS = r.cfg.Pause.Milliseconds(), r.cfg.SyncDelay.Milliseconds()
		case adminapi.DrillWipe:
			req.Topic, req.Range = r.topic, t.rng
		}
		asked := time.Now()
		res, err := r.admin.Drill(ctx, t.node, req)
		t.until = asked.Add(time.Duration(req.PauseMS) * time.Millisecond)
		if err == nil {
			t.until = time.Now().Add(time.Duration(req.PauseMS+res.InMS) * time.Millisecond)
		}
		return err
	}
}

// returned returns nil once the node has restarted and is in contact with the cluster.
func returned(ctx context.Context, r *runner, t *target) error {
	n, err := r.node(ctx, t.node.Name)
	switch {
	case err != nil:
		return err
	case n.Incarnation <= t.node.Incarnation:
		return fmt.Errorf("%s has not come back (expected to be restarted by: %s)", n.Name, dash(t.node.ReturnsBy))
	case !n.Alive || !n.AllowsDrills:
		return fmt.Errorf("%s has restarted but does not respond yet", n.Name)
	}
	return nil
}

// awake returns nil once the pause is over and the node itself responds. Alive is not enough, because a paused node
// may still count as alive.
func awake(ctx context.Context, r *runner, t *target) error {
	if left := time.Until(t.until); left > 0 {
		return fmt.Errorf("%s is paused for another %s", t.node.Name, left.Round(time.Millisecond))
	}
	n, err := r.node(ctx, t.node.Name)
	if err == nil && (!n.Alive || !n.AllowsDrills) {
		err = fmt.Errorf("%s does not respond yet", n.Name)
	}
	return err
}

// rebuildAfter is how long the drill waits for the automatic repair of a lost replica before it requests one.
// Automatic repair may be paused.
const rebuildAfter = 20 * time.Second

// rebuilt returns nil once the node has a new replica that is a voter.
func rebuilt(ctx context.Context, r *runner, t *target) error {
	if err := returned(ctx, r, t); err != nil {
		return err
	}
	l, err := r.lease(ctx, t.rng)
	if err != nil {
		return err
	}
	for _, rep := range l.Replicas {
		if rep.Node == t.node.Name && rep.ReplicaID > t.replica && rep.Role == "voter" {
			return nil
		}
	}
	switch {
	case t.missed.IsZero():
		t.missed = time.Now()
	case t.job == 0 && time.Since(t.missed) > rebuildAfter:
		jobs, err := r.admin.SubmitRepairs(ctx,
			adminapi.RepairRequest{Topic: r.topic, Range: t.rng, Destination: t.node.Name})
		if err == nil && len(jobs) == 1 && jobs[0].ID != 0 {
			t.job = jobs[0].ID
			r.note("the replica of %s/%d on %s was not rebuilt automatically within %s, so the drill requested a repair",
				r.topic, t.rng, t.node.Name, rebuildAfter)
		}
	}
	return fmt.Errorf("%s has no new voting replica of %s/%d", t.node.Name, r.topic, t.rng)
}

func submit(ctx context.Context, r *runner, t *target) error {
	jobs, err := r.admin.SubmitRepairs(ctx,
		adminapi.RepairRequest{Topic: r.topic, Range: t.rng, Destination: t.to, Replaces: t.node.Name, SealTail: true})
	switch {
	case err != nil:
		return err
	case len(jobs) != 1 || jobs[0].ID == 0:
		return fmt.Errorf("the repair did not start: %+v", jobs)
	}
	t.job = jobs[0].ID
	return nil
}

// repaired returns nil once the job has produced a complete replica, or was cancelled.
func repaired(ctx context.Context, r *runner, t *target) error {
	j, err := r.admin.Repair(ctx, t.job)
	if err != nil {
		return err
	}
	switch {
	case !j.Ended():
		return fmt.Errorf("repair %d is %s", j.ID, strings.TrimSpace(j.Step+" "+j.Waiting))
	case j.Outcome == adminapi.OutcomeCancelled:
		return nil
	case j.Outcome != adminapi.OutcomeHealthy || !j.Voter || j.Gap != 0:
		return &permanentError{fmt.Errorf("repair %d ended with outcome %s: %s", j.ID, dash(j.Outcome), dash(j.Cause))}
	}
	return nil
}

// permanentError is an error that retrying cannot fix.
type permanentError struct{ error }

func (f *permanentError) Unwrap() error { return f.error }
