package protocol

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestPlan_Order(t *testing.T) {
	const (
		stays = iota
		leaves
		down // and in the target
		gone // and not in the target
		lost
		full       // and in the target
		fullLeaves // and not in the target
	)
	members := func(conditions ...int) (out []Member) {
		for i, c := range conditions {
			out = append(out, Member{
				Replica: vtop.ReplicaID(i + 1), InTarget: c != leaves && c != gone && c != fullLeaves, Lost: c == lost,
				Live: c == stays || c == leaves, Full: c == full || c == fullLeaves,
			})
		}
		return out
	}
	learner := []Member{{Replica: 8, InTarget: true, Live: true}}
	for _, c := range []struct {
		name     string
		voters   []Member
		learners []Member
		target   int
		want     Change
	}{
		{"the voters are on the target", members(stays, stays, stays), nil, 3, Change{}},
		{"a missing voter is added", members(stays, stays), learner, 3, Change{AddVoter, 8}},
		{"a learner that is behind waits", members(stays, stays), []Member{{Replica: 9, InTarget: true, Live: true}}, 3,
			Change{}},
		{"a learner that doesn't follow waits", members(stays, stays), []Member{{Replica: 8, InTarget: true}}, 3, Change{}},
		{"a learner outside the target is removed", members(stays, stays), []Member{{Replica: 8, Live: true}}, 2,
			Change{RemoveLearner, 8}},
		{"a lost learner is removed", members(stays, stays), []Member{{Replica: 8, InTarget: true, Lost: true}}, 3,
			Change{RemoveLearner, 8}},
		{"a live voter that leaves: its successor is added first", members(stays, leaves, stays), learner, 3,
			Change{AddVoter, 8}},
		{"a live voter that leaves is removed last", members(stays, leaves, stays, stays), nil, 3, Change{RemoveVoter, 2}},
		{"a live voter stays while a node of the target is down", members(stays, leaves, stays, down), nil, 3, Change{}},
		{"a dead voter that leaves: its successor is added first", members(stays, gone, stays), learner, 3,
			Change{AddVoter, 8}},
		{"a dead voter stays while nothing takes its place", members(stays, gone, stays), nil, 3, Change{}},
		{"a dead voter beyond the target is removed", members(stays, gone, leaves, stays), nil, 3, Change{RemoveVoter, 2}},
		{"a lost voter is removed before its successor is added", members(stays, lost, stays), learner, 3,
			Change{RemoveVoter, 2}},
		{"a lost voter stays while nothing takes its place", members(stays, lost, stays), nil, 3, Change{}},
		{"a dead voter beyond the target is removed, though it leaves a lost one", members(stays, gone, stays, lost), nil, 3,
			Change{RemoveVoter, 2}},
		{"the leader doesn't remove itself", members(leaves, stays, stays, stays), nil, 3, Change{}},
		{"nothing is removed if a minority would be live", members(stays, gone, down, down), learner, 3, Change{}},
		{"a learner is added next to full voters", members(stays, full, fullLeaves), learner, 3, Change{AddVoter, 8}},
		{"a full voter that leaves is removed", members(stays, fullLeaves, full, stays), nil, 3, Change{RemoveVoter, 2}},
		{"a live voter leaves although the target has a full one", members(stays, leaves, full, stays), nil, 3,
			Change{RemoveVoter, 2}},
		{"a full learner waits", members(stays, stays), []Member{{Replica: 8, InTarget: true, Full: true}}, 3, Change{}},
		{"a target of fewer nodes", members(stays, leaves, leaves), nil, 1, Change{RemoveVoter, 2}},
	} {
		marks := Marks{{1, 10}, {2, 10}, {3, 10}, {4, 10}, {8, 10}, {9, 7}}
		plan := Plan{Self: 1, Voters: c.voters, Learners: c.learners, Target: c.target, Marks: marks, HighWatermark: 10}
		if got, ok := plan.Next(); got != c.want || ok != (c.want != Change{}) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
	behind := Plan{
		Self: 1, Voters: members(stays, leaves, stays, stays), Target: 3, Marks: Marks{{1, 10}, {2, 10}, {3, 7}, {4, 7}},
		HighWatermark: 10,
	}
	if got, ok := behind.Next(); ok {
		t.Errorf("%v would leave the last committed records on a minority of the voters", got)
	}
}

// TestPlan_ReachesTheTarget simulates a range whose target changes while its replicas move. Nodes stop, start and
// lose replicas meanwhile. No step of the plan may cost the range its majority or a live copy, and no committed
// record may be lost. After the faults end and enough nodes are up, exactly the nodes of the target must become
// voters.
func TestPlan_ReachesTheTarget(t *testing.T) {
	for seed := range 3000 * scale() {
		f := newFleet(seed)
		for range 60 {
			f.disturb()
			f.proceed()
		}
		f.calm()
		for round := 0; f.failure == "" && !f.onTarget(); round++ {
			if f.proceed(); round > 200 {
				f.failure = "the voters don't reach the target"
			}
		}
		if f.failure != "" {
			t.Fatalf("seed %d: %s\n%s", seed, f.failure, strings.Join(f.trace, "\n"))
		}
	}
}

// fleet is one range on six nodes, with everything that Plan depends on. Messages and metadata are never late
// here: the explorer covers other orders, with every change of voters that Leading.Begin admits.
type fleet struct {
	rnd       *rand.Rand
	up        [6]bool
	target    []int
	replicas  []fleetReplica
	lastID    vtop.ReplicaID
	version   uint64
	epoch     vtop.Epoch
	settled   Settlement
	end       vtop.Offset // of the leader's log
	committed vtop.Offset
	leading   *Leading // nil while no replica leads
	failure   string
	trace     []string
}

type fleetReplica struct {
	id                vtop.ReplicaID
	node              int
	voter, lost, live bool
	end               vtop.Offset
}

func newFleet(seed uint64) *fleet {
	f := &fleet{rnd: rand.New(rand.NewPCG(seed, 0)), up: [6]bool{true, true, true, true, true, true}}
	f.retarget()
	for _, node := range f.target {
		f.addReplica(node, true)
	}
	return f
}

func (f *fleet) logf(format string, args ...any) {
	f.trace = append(f.trace, fmt.Sprintf(format, args...))
}

func (f *fleet) retarget() {
	f.target = f.rnd.Perm(len(f.up))[:1+f.rnd.IntN(4)]
	f.logf("the target is %v", f.target)
}

func (f *fleet) addReplica(node int, voter bool) {
	f.lastID++
	f.replicas = append(f.replicas, fleetReplica{id: f.lastID, node: node, voter: voter})
	f.version++
	f.settled.Quorum = NoOffset
}

// disturb injects one fault or changes the target.
func (f *fleet) disturb() {
	node := f.rnd.IntN(len(f.up))
	switch f.rnd.IntN(8) {
	case 0:
		f.retarget()
	case 1, 2:
		f.up[node] = false
		f.logf("node %d is down", node)
	case 3, 4:
		f.up[node] = true
		f.logf("node %d is up", node)
	case 5:
		f.lose(node)
	}
}

// lose makes a node lose its replica, if enough other replicas remain. Otherwise an operator would have to
// recover the range.
func (f *fleet) lose(node int) {
	for i := range f.replicas {
		r := &f.replicas[i]
		if r.node != node || r.lost {
			continue
		}
		if r.lost = true; f.majority(func(r fleetReplica) bool { return !r.lost }) {
			r.live, r.end = false, 0
			f.logf("node %d forgets replica %d", node, r.id)
			return
		}
		r.lost = false
	}
}

// majority reports whether more than half of the voters match.
func (f *fleet) majority(fits func(fleetReplica) bool) bool {
	voters, n := 0, 0
	for _, r := range f.replicas {
		if r.voter {
			voters++
			if fits(r) {
				n++
			}
		}
	}
	return n > voters/2
}

func (f *fleet) answers(r fleetReplica) bool { return f.up[r.node] && !r.lost }

// calm starts the nodes of the target, and others until a majority of the voters is up.
func (f *fleet) calm() {
	for _, node := range f.target {
		f.up[node] = true
	}
	for _, node := range f.rnd.Perm(len(f.up)) {
		f.up[node] = f.up[node] || !f.majority(f.answers)
	}
	f.logf("all is calm; nodes that are up: %v", f.up)
}

func (f *fleet) targeted(r fleetReplica) bool { return slices.Contains(f.target, r.node) }

func (f *fleet) onTarget() bool {
	return len(f.replicas) == len(f.target) &&
		!slices.ContainsFunc(f.replicas, func(r fleetReplica) bool { return !r.voter || r.lost || !f.targeted(r) })
}

// proceed does what a cluster does by itself: choose a leader, add learners, replicate, and take one step of the
// plan.
func (f *fleet) proceed() {
	if f.lead(); f.leading == nil {
		return
	}
	for _, node := range f.target {
		has := slices.ContainsFunc(f.replicas, func(r fleetReplica) bool { return r.node == node && !r.lost })
		if !has && f.up[node] && f.rnd.IntN(2) == 0 {
			f.addReplica(node, false)
		}
	}
	f.leading.Applied(f.members())
	f.replicate()
	f.step()
}

func (f *fleet) members() Members {
	m := Members{Version: f.version}
	for _, r := range f.replicas {
		if r.voter {
			m.Voters = m.Voters.With(r.id)
		} else {
			m.Learners = m.Learners.With(r.id)
		}
		if r.lost {
			m.Lost = m.Lost.With(r.id)
		}
	}
	return m
}

// lead keeps the leader if possible. It chooses the replica with the longest log as the new one if the leader is
// gone, or is outside the target while every node of the target has a voter.
func (f *fleet) lead() {
	voters, next, longest := 0, -1, vtop.Offset(0)
	for i, r := range f.replicas {
		if !r.voter || !f.answers(r) {
			continue
		}
		if longest = max(longest, r.end); next < 0 || f.targeted(r) {
			next = i
		}
		if f.targeted(r) {
			voters++
		}
	}
	i := slices.IndexFunc(f.replicas,
		func(r fleetReplica) bool { return f.leading != nil && r.id == f.leading.self && f.answers(r) })
	if i >= 0 && (f.targeted(f.replicas[i]) || voters < len(f.target) || f.rnd.IntN(2) == 0) {
		return
	}
	if f.leading = nil; !f.majority(f.answers) {
		return
	}
	f.epoch++
	f.end, f.settled = longest, Settlement{Mark: longest, Quorum: NoOffset}
	for i := range f.replicas {
		f.replicas[i].live = i == next
		f.replicas[i].end = min(f.replicas[i].end, f.end)
	}
	f.logf("node %d leads epoch %d from offset %d", f.replicas[next].node, f.epoch, f.end)
	var err error
	if f.leading, err = Lead(f.epoch, f.end, f.replicas[next].id, f.members(), f.committed); err != nil {
		f.failure = err.Error()
	}
}

// replicate writes some records, and copies them to most of the replicas that are up.
func (f *fleet) replicate() {
	self := slices.IndexFunc(f.replicas, func(r fleetReplica) bool { return r.id == f.leading.self })
	f.end += vtop.Offset(f.rnd.IntN(3))
	for i := range f.replicas {
		r := &f.replicas[i]
		if !f.answers(*r) {
			r.live = false
		} else if i == self || f.rnd.IntN(4) > 0 {
			r.live, r.end = true, f.end
			f.leading.Acknowledge(f.epoch, r.id, r.end)
		}
	}
	f.committed = max(f.committed, f.leading.HighWatermark())
	if p, ok := f.leading.Position(); ok {
		f.settled.Quorum = p.Quorum
	}
}

// step takes the next step of the plan, and compares the live copies before and after.
func (f *fleet) step() {
	plan := Plan{Self: f.leading.self, Target: len(f.target), Marks: f.leading.Marks(),
		HighWatermark: f.leading.HighWatermark()}
	for _, r := range f.replicas {
		m := Member{Replica: r.id, InTarget: f.targeted(r), Lost: r.lost, Live: r.live}
		if r.voter {
			plan.Voters = append(plan.Voters, m)
		} else {
			plan.Learners = append(plan.Learners, m)
		}
	}
	c, ok := plan.Next()
	if !ok {
		return
	}
	i := slices.IndexFunc(f.replicas, func(r fleetReplica) bool { return r.id == c.Replica })
	replaced := f.replicas[i].lost && plan.ready() != 0
	copies, quorum := f.has()
	if c.Kind != RemoveLearner {
		_, mark, err := f.leading.Begin(c, f.end, f.settled)
		if errors.Is(err, ErrNotSettled) {
			return
		}
		if err != nil {
			f.failure = fmt.Sprintf("%v is refused: %v", c, err)
			return
		}
		f.settled.Mark = mark
	}
	f.logf("%v", c)
	if c.Kind == AddVoter {
		f.replicas[i].voter = true
	} else {
		f.replicas = slices.Delete(f.replicas, i, i+1)
	}
	f.version++
	f.settled.Quorum = NoOffset
	f.leading.Applied(f.members())
	copiesNow, quorumNow := f.has()
	switch voters := f.members().Voters; {
	case copiesNow < min(copies, len(f.target)):
		f.failure = fmt.Sprintf("%v leaves %d live copies of %d", c, copiesNow, copies)
	case c.Kind == RemoveLearner:
	case !f.majority(func(r fleetReplica) bool { return r.live }):
		f.failure = fmt.Sprintf("%v leaves no majority that is live", c)
	case voters.Committed(plan.Marks) < plan.HighWatermark:
		f.failure = fmt.Sprintf("%v leaves committed records to a minority", c)
	case !replaced && quorumNow < min(quorum, len(f.target)/2+1):
		f.failure = fmt.Sprintf("%v leaves new records to %d replicas, not %d", c, quorumNow, quorum)
	case c.Kind == AddVoter && slices.ContainsFunc(plan.Voters, func(m Member) bool { return m.Lost }):
		f.failure = fmt.Sprintf("%v while a lost replica votes: the state machine refuses it", c)
	}
}

// has returns the number of live copies of the range, and how many replicas must have a record before it is
// acknowledged.
func (f *fleet) has() (copies, quorum int) {
	for _, r := range f.replicas {
		if r.live && (r.voter || f.targeted(r)) {
			copies++
		}
	}
	return copies, f.members().Voters.Majority()
}
