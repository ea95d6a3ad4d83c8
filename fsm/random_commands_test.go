package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// Random commands for the random tests. Most are valid in the present state, some are not.

// chooser picks a number in [0, n): from rapid, or from a seeded source.
type chooser func(n int) int

func pick[T any](choose chooser, from []T) T { return from[choose(len(from))] }

// randomCommand returns a command that is usually accepted, and sometimes based on an old state.
func randomCommand(s *State, choose chooser) Command {
	if s.cluster.ID.IsZero() {
		return &BootstrapCluster{ID: uuid(1), Level: LevelFirst}
	}
	names := []vtop.NodeName{"n1", "n2", "n3", "n4", "n5"}
	if s.NodeCount() < 3 {
		return randomRegistration(s, choose, names)
	}
	ranges := slices.Collect(s.Ranges())
	if len(ranges) == 0 || choose(25) == 0 {
		return randomTopicCommand(s, choose, names)
	}
	if choose(5) == 0 {
		return randomGroupCommand(s, choose)
	}
	if choose(80) == 0 {
		return &AlterGroupConfig{Group: fmt.Sprint(choose(3)), Set: map[string]string{fmt.Sprint(choose(2)): "1"},
			Delete: []string{fmt.Sprint(choose(2))}}
	}
	if choose(40) == 0 {
		return &AlterClientQuotas{Items: []QuotaChange{{Entity: ofClient(fmt.Sprint(choose(3))), SetFetch: true,
			Fetch: int64(choose(3))}}}
	}
	if choose(40) == 0 {
		return randomAccessCommand(choose)
	}
	if choose(12) == 0 {
		return randomNodeCommand(s, choose, names)
	}
	if choose(4) == 0 {
		return randomRepairCommand(s, pick(choose, ranges), choose)
	}
	r := pick(choose, ranges)
	if last, ok := s.LastSegment(r.ID); ok && r.Compaction.Recovered && choose(10) == 0 {
		return &AdoptSegment{Range: r.ID, Replica: pick(choose, r.Replicas).ID, Base: last.Base, End: last.End, Bytes: 1,
			Root: [32]byte{9}, Generation: uint32(choose(4))}
	}
	return randomRangeCommand(s, r, choose)
}

func randomRegistration(s *State, choose chooser, names []vtop.NodeName) Command {
	name := pick(choose, names)
	c := &RegisterNode{Name: name, Identity: identityOf(name, 0, vtop.Incarnation(1+choose(3))),
		HolderAlive: choose(4) == 0}
	if n, ok := s.Node(name); ok {
		c.Identity = n.Identity
		c.Expected = n.Incarnation - vtop.Incarnation(choose(2))
		switch choose(6) {
		case 0: // repeat
		case 1: // a copy, or late
			c.Incarnation -= vtop.Incarnation(choose(int(n.Incarnation)))
			c.BootNonce = uuid(uint64(choose(1 << 20)))
		case 2: // another disk
			c.Identity = identityOf(name, uint64(1+choose(8)), 1)
			if n.Pending != nil && choose(2) == 0 {
				c.ClaimantGone = n.Pending.Storage
			}
		default:
			c.Incarnation++
			c.BootNonce = identityOf(name, 0, c.Incarnation).BootNonce
		}
	}
	if choose(5) == 0 {
		c.ReplicasLost = "wiped"
	}
	return c
}

func randomNodeCommand(s *State, choose chooser, names []vtop.NodeName) Command {
	n, kind := pick(choose, slices.Collect(s.Nodes())), choose(6)
	if n.Pending != nil && kind == 3 { // claims are rare, and a short walk must decide some
		kind = 1
	}
	switch kind {
	case 0:
		return &UpdateNode{Name: n.Name, State: NodeState(1 + choose(3))}
	case 1:
		if n.Pending != nil && choose(2) == 0 {
			return &DropClaim{Name: n.Name, Storage: n.Pending.Storage}
		}
		if n.Pending != nil {
			return &AdmitPending{Name: n.Name, Storage: n.Pending.Storage, Reason: "test"}
		}
	case 2:
		return &AllocateProducerIDs{Node: n.Name, Incarnation: n.Incarnation, Count: int32(1 + choose(10))}
	}
	return randomRegistration(s, choose, names)
}

func randomTopicCommand(s *State, choose chooser, names []vtop.NodeName) Command {
	places := make([][]vtop.NodeName, 1+choose(2))
	for i := range places {
		at := choose(len(names))
		for j := range 1 + choose(3) {
			places[i] = append(places[i], names[(at+j)%len(names)])
		}
	}
	topics := slices.Collect(s.Topics())
	if len(topics) > 0 {
		topic := pick(choose, topics)
		switch choose(5) {
		case 0:
			return &DeleteTopic{ID: topic.ID}
		case 1:
			return &CreateRanges{Topic: topic.ID, Expected: topic.Ranges - int32(choose(2)*int(topic.Ranges-1)), Ranges: places}
		case 2:
			return &AlterTopicConfig{Topic: topic.ID, Set: map[string]string{"k": fmt.Sprint(choose(3))}, Delete: []string{"x"}}
		}
	}
	return &CreateTopic{ID: uuid(uint64(1 + choose(40))), Name: fmt.Sprintf("topic%d", choose(3)), Ranges: places}
}

func randomRangeCommand(s *State, r *Range, choose chooser) Command {
	e := r.LastEpoch - vtop.Epoch(choose(8)/7) // sometimes the previous one
	if e < 1 || r.Lease.Holder == "" || choose(10) == 0 {
		return randomGrant(s, r, choose)
	}
	if !r.Started && choose(4) != 0 {
		return &StartEpochs{Items: []EpochStart{{Range: r.ID, Epoch: e,
			Start: r.Floor + vtop.Offset(choose(20)-2)*vtop.Offset(choose(2))}}}
	}
	config := max(1, r.ConfigVersion-uint64(choose(10)/9))
	switch choose(10) {
	case 9:
		if in := slices.Collect(s.Catalogue(r.ID)); len(in) > 0 && choose(4) != 0 {
			return compactionOf(r, in[choose(len(in)):]...)
		}
		return &LimitSealTimes{Range: r.ID, Epoch: e, Latest: 1 + int64(choose(1000))}
	case 0:
		return &ReleaseLeases{Items: []Release{{Range: r.ID, Epoch: e}}}
	case 1, 2, 3:
		floor := r.Floor + vtop.Offset(choose(10))
		end := max(floor, r.LogEnd) + vtop.Offset(choose(10))
		quorum := max(end-vtop.Offset(choose(6)), 0)
		report := FloorReport{Range: r.ID, Epoch: e, Config: config, Floor: floor, QuorumPosition: quorum, LogEnd: end}
		for _, rep := range r.Replicas {
			report.Acked = append(report.Acked, ReplicaEnd{rep.ID, end - min(end, vtop.Offset(choose(10)))})
		}
		return &ReportFloors{Items: []FloorReport{report}}
	case 4:
		start := max(0, r.LogStart+vtop.Offset(choose(15)-2))
		move := &MoveLogStart{Range: r.ID, Epoch: e, Start: start, Retention: choose(3) != 0}
		if move.Retention && choose(4) == 0 {
			move.Overtakes = "no progress"
		}
		return move
	case 5:
		base := max(0, max(r.CatalogueEnd, r.LogStart*vtop.Offset(choose(2)))+vtop.Offset(choose(10)/8-choose(10)/9))
		return &RegisterSegment{
			Range: r.ID, Epoch: e, Config: config, Base: base, End: base + 1 + vtop.Offset(choose(15)),
			Bytes: 1 + int64(choose(100)), Root: [32]byte{byte(1 + choose(200))},
			SealedAt: int64(choose(1000)),
		}
	case 6:
		rep := pick(choose, r.Replicas)
		n, _ := s.Node(rep.Node)
		return &MarkReplicasLost{
			Node: n.Name, Storage: n.Storage, Incarnation: n.Incarnation, Items: []LostReplica{{r.ID, rep.ID}}, Reason: "damage",
		}
	}
	c := &ChangeReplicas{Range: r.ID, Epoch: e, Config: config, Change: ReplicaChange(1 + choose(4)), SettleMark: r.LogEnd}
	if c.Change == AddLearner {
		c.Node = pick(choose, slices.Collect(s.Nodes())).Name
	} else {
		c.ReplicaID = pick(choose, r.Replicas).ID
	}
	return c
}

func randomGrant(s *State, r *Range, choose chooser) Command {
	n, _ := s.Node(pick(choose, r.Replicas).Node)
	g := Grant{Range: r.ID, Holder: n.Name, Incarnation: n.Incarnation, Expected: r.LastEpoch - vtop.Epoch(choose(8)/7),
		Reason: "test"}
	g.Expected = max(0, g.Expected)
	if choose(10) == 0 {
		g.Minimum = r.LastEpoch + vtop.Epoch(choose(5))
	}
	return &GrantLeases{Items: []Grant{g}}
}

func randomRepairCommand(s *State, r *Range, choose chooser) Command {
	nodes := slices.Collect(s.Nodes())
	jobs := slices.Collect(s.Repairs())
	switch n := choose(24); {
	case n == 0:
		if choose(2) == 0 {
			return &SetBalance{Paused: choose(3) == 0, Why: "test"}
		}
		return &SetHeal{Paused: choose(3) == 0, Why: "test"}
	case n == 1:
		return &RemoveNode{Name: pick(choose, nodes).Name}
	case n == 2:
		from := max(0, r.LogStart+vtop.Offset(choose(20)-2))
		return &RecoverRange{
			Range: r.ID, Keep: pick(choose, r.Replicas).ID, Config: r.ConfigVersion, Epoch: r.LastEpoch, From: from,
			To: max(from, r.Floor), Reason: "test",
		}
	case n == 3 && len(jobs) > 0:
		return &CancelRepairs{IDs: []RepairID{pick(choose, jobs).ID}, Reason: "test"}
	case n < 18 && s.ActiveRepairCount() > 0:
		active := slices.DeleteFunc(jobs, func(j *RepairJob) bool { return !j.Active() })
		return randomUpdate(s, pick(choose, active), choose)
	}
	transfer := Transfer{Origin: RepairOrigin(1 + choose(int(OriginBalance)))}
	if choose(5) == 0 {
		return &FillHoles{Items: []NodeRange{{r.ID, pick(choose, r.Replicas).Node}}, Transfer: transfer}
	}
	return &SetTargets{Items: []RangeTarget{randomTarget(r, nodes, transfer, choose)}}
}

// randomTarget replaces, adds or removes one node of a target, or reverses the order.
func randomTarget(r *Range, nodes []*Node, transfer Transfer, choose chooser) RangeTarget {
	e := RangeTarget{Range: r.ID, Nodes: slices.Clone(r.Target), Factor: int32(choose(5)), Transfer: transfer}
	if choose(2) == 0 {
		e.Expected = r.Target
	}
	node, at := pick(choose, nodes).Name, choose(len(e.Nodes))
	switch n := choose(5); {
	case n == 0 && len(e.Nodes) > 1:
		e.Nodes = slices.Delete(e.Nodes, at, at+1)
	case n == 1:
		e.Nodes = append(e.Nodes[at:], e.Nodes[:at]...)
	case slices.Contains(e.Nodes, node): // the same again
	case n == 2:
		e.Nodes = append(e.Nodes, node)
	default:
		e.Nodes[at] = node
	}
	return e
}

func randomUpdate(s *State, j *RepairJob, choose chooser) Command {
	n, _ := s.Node(j.Destination)
	u := RepairUpdate{ID: j.ID, StepVersion: max(1, j.StepVersion-uint64(choose(10)/9)), Progress: j.RepairProgress}
	u.Step = min(j.Step+RepairStep(choose(2)), RepairFailed)
	p := &u.Progress
	p.BytesDone++
	switch choose(12) {
	case 0:
		u.Step, p.LastError = RepairSealing, "test"
	case 1:
		u.Step, p.Outcome, p.Cause = RepairFailed, OutcomeFailed, "test"
	case 2:
		u.Step, p.Outcome, p.Cause, p.Gap = RepairDone, OutcomeGap, "test", 3
	}
	if u.Step == RepairDone && p.Outcome == OutcomeNone {
		p.Outcome, p.Voter, p.Floor, p.LogEnd = OutcomeHealthy, true, 5, 6
	}
	return &UpdateRepairs{Node: n.Name, Incarnation: n.Incarnation, Items: []RepairUpdate{u}}
}
