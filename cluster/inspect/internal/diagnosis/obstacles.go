package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/internal/repairwait"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// obstacleKind is a condition under which the controller (cluster/controller/targets.go) or the leader of a range
// (protocol.Plan) does not take the next step.
type obstacleKind int

const (
	noObstacle obstacleKind = iota
	noMajority
	noLeader
	noHome
	nodeDown
	nodeFull
	healPaused
	repairStuck
	repairFailed
	repairsBlocked
)

// obstacle holds up an operation on a range. node is set for nodeDown and nodeFull.
type obstacle struct {
	kind obstacleKind
	node vtop.NodeName
}

// nodeFacts is what operations need to know about a node. A node that is starting counts as present.
type nodeFacts struct{ active, draining, present, full, gone bool }

func (n nodeFacts) takesReplicas() bool { return n.active && n.present && !n.full }

// obstacleFinder finds what holds operations up. It looks at each node only once, so that a range costs little.
type obstacleFinder struct {
	Diagnosis
	nodes map[vtop.NodeName]nodeFacts
	// members are the nodes that were not removed, and homes those that take replicas.
	members, homes []vtop.NodeName
	// last has the newest repair that has added a replica to each range, or has tried to.
	last map[vtop.Range]*fsm.RepairJob
	// blocked is set if stuck repairs take up the limit for automatic ones.
	blocked bool
}

func (d Diagnosis) newObstacleFinder() *obstacleFinder {
	o := &obstacleFinder{Diagnosis: d, nodes: map[vtop.NodeName]nodeFacts{}, last: map[vtop.Range]*fsm.RepairJob{},
		members: lookup.Members(d.State)}
	for n := range d.State.Nodes() {
		verdict, _ := d.Verdict(n.Name)
		facts := nodeFacts{active: n.State == fsm.NodeActive, draining: n.State == fsm.NodeDraining,
			present: d.Present(n.Name), full: d.Full(n.Name)}
		facts.gone = n.State == fsm.NodeGone || !facts.present && verdict.SilentMS >= d.Node.HealAfter().Milliseconds()
		if o.nodes[n.Name] = facts; facts.takesReplicas() {
			o.homes = append(o.homes, n.Name)
		}
	}
	stuck := 0
	for j := range d.State.Repairs() {
		if j.Holes {
			continue
		}
		if o.last[j.Range] = j; j.Origin != fsm.OriginOperator && d.whyRepairStuck(j) != "" {
			stuck++
		}
	}
	if d.RaftLeader != nil && d.RaftLeader.Healing != nil {
		o.blocked = stuck > 0 && stuck >= d.RaftLeader.Healing.Limit
	}
	return o
}

// whyRepairStuck returns why a job cannot go on, or "" if it runs, waits for its turn or has ended.
func (d Diagnosis) whyRepairStuck(j *fsm.RepairJob) string {
	switch {
	case !j.Active():
	case !d.Alive(j.Destination):
		return survey.DescribeRepair(j, d.Alive).Waiting
	case d.roomFor(j).count > 0:
		return fmt.Sprintf("%s, because full disks keep a majority from storing the leader's last records", j.Waiting)
	case repairwait.Stuck(j.Waiting):
		return j.Waiting
	case j.Step < fsm.RepairPromoting && d.Full(j.Destination):
		return fmt.Sprintf("the disk of its destination %s is full", j.Destination)
	}
	return ""
}

// roomFor returns the full followers that must get room before the voters of a stuck job's range can change again.
func (d Diagnosis) roomFor(j *fsm.RepairJob) (out shortfall) {
	r, ok := d.State.Range(j.Range)
	if !ok || j.Step != fsm.RepairPromoting || !repairwait.Stuck(j.Waiting) || !r.Started || r.Settled() {
		return out
	}
	voters := r.Voters()
	for _, v := range voters {
		if v.Node != r.Lease.Holder && d.Full(v.Node) {
			out.from = append(out.from, v.Node)
		}
	}
	slices.Sort(out.from)
	out.count = len(voters)/2 + 1 - (len(voters) - len(out.from))
	return out
}

// makeRoom returns the action for a result of roomFor.
func (d Diagnosis) makeRoom(s shortfall) string {
	other := "add a node, to which another replica then moves"
	switch {
	case !feature.Enabled(feature.CoveredChanges, d.State.Cluster().Level):
		other = "upgrade all nodes and run vtopctl upgrade finalize, after which moves need no such majority"
	case d.State.Balance().Paused:
		other = "run vtopctl balance resume, so that another replica can move too"
	}
	return fmt.Sprintf("free disk space on %s, or %s", s, other)
}

// roomNotes repeats the action for the first move that waits for room, because the status lists only the full disk.
func (d Diagnosis) roomNotes() []string {
	for j := range d.State.Repairs() {
		if s := d.roomFor(j); s.count > 0 {
			return []string{fmt.Sprintf("The move of %s to %s waits until a majority has room for its last records: %s",
				j.Name, j.Destination, d.makeRoom(s))}
		}
	}
	return nil
}

// repairOf returns a repair that adds a replica to the range, or nil. It prefers one that is stuck.
func (o *obstacleFinder) repairOf(r *fsm.Range) (job *fsm.RepairJob, stuck bool) {
	for j := range o.State.ActiveRepairs(r.ID) {
		if !j.Holes && !stuck {
			job, stuck = j, o.whyRepairStuck(j) != ""
		}
	}
	return job, stuck
}

// find returns what holds up an operation on a range.
func (o *obstacleFinder) find(r *fsm.Range, op operation) obstacle {
	job, stuck := o.repairOf(r)
	switch {
	case job != nil && (!stuck || op.kind != kind.DrainStuck):
		return obstacle{} // the repair is the operation, and has a problem of its own if it is stuck
	case o.lacking(r).count > 0:
		return obstacle{kind: noMajority}
	case !r.Started && o.Stuck[r.ID] != "":
		return obstacle{kind: noLeader}
	case job != nil && job.Step == fsm.RepairPromoting && o.keepsOldReplica(r).kind != noObstacle:
		return o.keepsOldReplica(r)
	case job != nil:
		return obstacle{kind: repairStuck}
	case o.needsHome(r, op) && !slices.ContainsFunc(o.homes, func(n vtop.NodeName) bool {
		return !slices.Contains(r.Target, n)
	}):
		return obstacle{kind: noHome}
	}
	missing := slices.IndexFunc(r.Target, func(n vtop.NodeName) bool { _, votes := r.VoterOn(n); return !votes })
	heals := missing >= 0 || o.needsHome(r, op) && (op.kind != kind.DrainStuck || o.nodes[op.node].gone)
	switch {
	case heals && o.State.Heal().Paused:
		return obstacle{kind: healPaused}
	case (heals || o.needsHome(r, op)) && o.blocked:
		return obstacle{kind: repairsBlocked}
	case missing >= 0 && !o.nodes[r.Target[missing]].present && !o.nodes[r.Target[missing]].gone:
		return obstacle{nodeDown, r.Target[missing]}
	case (heals || o.needsHome(r, op)) && o.lastAttemptFailed(r, op):
		return obstacle{kind: repairFailed}
	}
	return o.keepsOldReplica(r)
}

// lastAttemptFailed reports whether the controller pauses before it tries the operation again. A cancelled repair may
// be from an earlier drain, so it counts only if the range is not waiting for its turn.
func (o *obstacleFinder) lastAttemptFailed(r *fsm.Range, op operation) bool {
	j := o.last[r.ID]
	return j != nil && j.Origin != fsm.OriginOperator && j.Replace == op.node &&
		(j.Step == fsm.RepairFailed || j.Step == fsm.RepairCancelled && o.State.ActiveRepairCount() == 0)
}

// needsHome reports whether the next step of an operation is to find another node for the range's target.
func (o *obstacleFinder) needsHome(r *fsm.Range, op operation) bool {
	if op.kind == kind.FactorStuck {
		return len(r.Target) < int(r.Factor)
	}
	n := o.nodes[op.node]
	return (n.draining || n.gone) && slices.Contains(r.Target, op.node) && len(r.Target) <= int(r.Factor)
}

// keepsOldReplica returns why a live voter outside the target stays. Every node of the target must have a live voter
// first, and one of them must have room for the lease.
func (o *obstacleFinder) keepsOldReplica(r *fsm.Range) obstacle {
	if !slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool {
		return rep.CanVote() && o.nodes[rep.Node].present && !slices.Contains(r.Target, rep.Node)
	}) {
		return obstacle{}
	}
	room := false
	for _, name := range r.Target {
		if !o.nodes[name].present {
			return obstacle{nodeDown, name}
		}
		room = room || !o.nodes[name].full
	}
	if !room {
		return obstacle{nodeFull, r.Target[0]}
	}
	return obstacle{}
}

// lacking returns the nodes that a range needs before its replicas can change.
func (o *obstacleFinder) lacking(r *fsm.Range) shortfall {
	return shortfallOf(r, func(v fsm.Replica) bool { return o.nodes[v.Node].present })
}

// explain returns why the first range of a blockage is held up, and the next step.
func (o *obstacleFinder) explain(b *blockage) (reason, action string) {
	r, name, node := b.first, o.State.RangeName(b.first.ID), b.obstacle.node
	switch b.obstacle.kind {
	case noMajority:
		reason = name + " has no majority of its voters"
		if short := o.lacking(r); short.count <= len(short.from) {
			return reason, o.remedy(short)
		}
		return reason, "see vtopctl heal status and vtopctl range recover --help"
	case noLeader:
		return fmt.Sprintf("%s has no leader (%s)", name, o.Stuck[r.ID]), "see vtopctl lease show " + name
	case noHome:
		return o.explainNoHome(r, b.node)
	case nodeDown:
		return fmt.Sprintf("%s is assigned to %s, which is %s", name, node, o.Condition(node)),
			o.remedy(shortfall{1, []vtop.NodeName{node}})
	case nodeFull:
		return fmt.Sprintf("all nodes that %s is assigned to have a full disk", name), "free disk space on " + string(node)
	case healPaused:
		return "healing is paused", "run vtopctl heal resume"
	case repairStuck:
		j, _ := o.repairOf(r)
		reason = fmt.Sprintf("repair %d on %s waits: %s", j.ID, j.Destination, o.whyRepairStuck(j))
		if s := o.roomFor(j); s.count > 0 {
			return reason, o.makeRoom(s)
		}
		return reason, fmt.Sprintf("resolve that, or run vtopctl repair cancel %d to let the cluster choose again", j.ID)
	case repairFailed:
		j := o.last[r.ID]
		if j.Step == fsm.RepairCancelled {
			return fmt.Sprintf("repair %d on %s was cancelled, and is tried again within ten minutes", j.ID, j.Destination),
				"wait, or choose the node with vtopctl repair and --replace"
		}
		return fmt.Sprintf("repair %d on %s has failed, and is tried again later: %s", j.ID, j.Destination, j.Cause),
			fmt.Sprintf("resolve that; vtopctl repair status %d has the details", j.ID)
	}
	return "stuck repairs take up the limit for automatic ones", "resolve or cancel them: see vtopctl repair list"
}

// explainNoHome says of each node other than leaving why it cannot take a replica of a range.
func (o *obstacleFinder) explainNoHome(r *fsm.Range, leaving vtop.NodeName) (reason, action string) {
	var have, absent, full, draining []vtop.NodeName
	for _, name := range o.members {
		switch n := o.nodes[name]; {
		case name == leaving:
		case slices.Contains(r.Target, name):
			have = append(have, name)
		case n.draining:
			draining = append(draining, name)
		case !n.present:
			absent = append(absent, name)
		default:
			full = append(full, name)
		}
	}
	var facts, actions []string
	add := func(nodes []vtop.NodeName, one, many, action string) {
		if names := lookup.NodeNames(nodes); len(names) > 0 {
			facts = append(facts, phrase.SomeOf(names)+" "+phrase.Plural(len(names), one, many))
			if action != "" {
				actions = append(actions, action+" "+phrase.AnyOf(names))
			}
		}
	}
	add(have, "already has one", "already have one", "")
	add(absent, "is not alive", "are not alive", "bring back")
	add(full, "has a full disk", "have full disks", "free disk space on")
	add(draining, "is draining", "are draining", "cancel the drain of")
	if len(facts) == 0 {
		facts = []string{"the cluster has no other node"}
	}
	actions = append(actions, "add a node")
	if topic, ok := o.State.Topic(r.ID.Topic); ok && len(have) > 0 {
		actions = append(actions, fmt.Sprintf("keep fewer replicas with vtopctl topic alter %s --replicas %d", topic.Name,
			len(have)))
	}
	return fmt.Sprintf("no node can take a replica of %s (%s)", o.State.RangeName(r.ID), strings.Join(facts, "; ")),
		strings.Join(actions, ", or ")
}
