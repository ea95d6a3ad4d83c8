package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Kinds of problems. Scripts rely on these names.
const (
	kindNoRaftLeader    = "no_raft_leader"
	kindNetworkCut      = "network_cut"
	kindFullDisk        = "disk_full"
	kindDiskStalled     = "disk_stalled"
	kindNodeDown        = "node_down"
	kindNodePending     = "node_pending"
	kindNodeUnfit       = "node_unfit"
	kindReplicaLost     = "replica_lost"
	kindNoMajority      = "range_no_majority"
	kindUnavailable     = "range_unavailable"
	kindMetadataDiffers = "metadata_differs"
	kindNoCoordinator   = "no_coordinator"
	kindUnderReplicated = "under_replicated"
	kindRepairStuck     = "repair_stuck"
)

// getStatus also works before the node is ready, unlike the other calls. It then returns only local
// information.
func (a *Admin) getStatus(ctx context.Context, _ adminapi.None) (*adminapi.Status, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	state := n.State()
	c := state.Cluster()
	leader, _ := n.RaftLeader()
	s := &adminapi.Status{
		Generation: c.Generation, FeatureLevel: uint32(c.Level), Version: n.Version(), Node: string(n.Self()),
		Ready: true, RaftLeader: string(leader), RaftTerm: n.RaftTerm(), AppliedIndex: state.Index(), Health: "ok",
		Problems: []adminapi.Problem{}, Nodes: []adminapi.Node{}, PendingNodes: []adminapi.PendingNode{},
		LostReplicas: []adminapi.LostReplica{}, StalledDisks: []adminapi.StalledDisk{}, Recoveries: recoveries(state),
		Causes: []adminapi.Cause{},
	}
	if id, ok := n.Meta().ClusterID(); ok {
		s.ClusterID = id.String()
	}
	if err := n.Ready(); err != nil {
		s.Ready, s.Reason, s.Health = false, strings.TrimPrefix(err.Error(), vtop.ErrNotReady.Error()+": "), "unavailable"
		s.Problems = append(s.Problems, a.fullVoters(ctx, startingNode{n})...)
		s.Summary = notReadySummary(startingNode{n}, s)
		return s, nil
	}
	p := a.look(ctx, n, adminapi.LocalRequest{Leases: true, Readers: true})
	if topics := p.damagedTopics(); topics != "" {
		p = a.look(ctx, n, adminapi.LocalRequest{Leases: true, Readers: true, Topics: topics})
	}
	p.describe(s, n.Meta().Copies())
	return s, nil
}

// describe fills in the status: first every single problem, then their root causes, then the summary.
func (p *picture) describe(s *adminapi.Status, copies []meta.Copy) {
	s.Nodes, s.Access = p.nodes(), aclStatus(p.state.Access())
	s.Upgrade = p.upgradeNote()
	p.checkRaft(s)
	p.checkNodes(s)
	p.checkNetwork(s)
	p.checkClaims(s)
	p.checkGossip(s)
	outages := p.checkRanges(s)
	if !p.mayBeOutdated() {
		p.checkCopies(s)
		p.checkSlots(s)
	}
	p.checkRepairs(s)
	p.checkRebalances(s)
	p.checkForecasts(s)
	p.addReported(s)
	s.Problems = append(s.Problems, limitProblems(p.state)...)
	for _, c := range copies {
		s.Problems = append(s.Problems, p.copyProblem(c))
	}
	sortProblems(s.Problems)
	found := p.rootCauses(s.Problems, outages)
	for _, c := range found {
		s.Causes = append(s.Causes, c.Cause)
	}
	s.Summary = p.summary(s, outages, found)
	switch {
	case len(outages) > 0:
		s.Health = "unavailable"
	case len(s.Problems) > 0:
		s.Health = "degraded"
	}
}

// addReported adds the problems that came with the responses of the nodes.
func (p *picture) addReported(s *adminapi.Status) {
	for _, name := range slices.Sorted(maps.Keys(p.locals)) {
		for _, problem := range p.locals[name].Problems {
			problem.Subject, problem.Node = fmt.Sprintf("%s on %s", problem.Subject, name), string(name)
			s.Problems = append(s.Problems, problem)
		}
	}
	s.Problems = append(s.Problems, p.refusals...)
	if p.raftLeader != nil {
		s.Problems = append(s.Problems, p.raftLeader.ClusterProblems...)
	}
}

func (p *picture) checkRaft(s *adminapi.Status) {
	if s.RaftLeader != "" {
		return
	}
	reason, action := p.whyNoRaftLeader()
	problem := adminapi.Problem{Kind: kindNoRaftLeader, Subject: "metadata", Message: reason, Hint: action}
	if p.nodeWithRaftLeader() == "" {
		problem.Message += ": leases cannot be renewed or moved"
		if action != seeRecover {
			problem.Hint += ". If most voters have lost their disks, " + seeRecover
		}
	}
	s.Problems = append(s.Problems, problem)
}

func recoveries(st *fsm.State) []adminapi.Recovery {
	out := []adminapi.Recovery{}
	for _, r := range st.Recoveries() {
		out = append(out, adminapi.Recovery{
			Generation: r.Generation.String(), Node: string(r.Node), Lost: nodeNames(r.Lost), At: time.UnixMilli(r.At),
			Truncated: r.Truncated, Unavailable: r.Unavailable,
		})
	}
	return out
}

// copyProblem describes a process that runs on a copy of a node's disk.
func (p *picture) copyProblem(c meta.Copy) adminapi.Problem {
	out := adminapi.Problem{
		Kind: "copied_disk", Subject: string(c.Name), Node: string(c.Name),
		Message: fmt.Sprintf("a copy of its data directory was started at %s and is refused; the node itself runs at %s",
			c.Copy, c.Original),
		Hint: "stop the copy; to add a node, start it with an empty data directory and another --node-id",
	}
	if !p.present(c.Name) {
		out.Message = fmt.Sprintf("a copy of its data directory runs at %s and is refused; the node itself ran at "+
			"%s and no longer responds", c.Copy, c.Original)
		out.Hint = "start the original node. If its disk is permanently lost, the log of the copy explains how " +
			"the copy can replace it"
	}
	return out
}

func (p *picture) checkNodes(s *adminapi.Status) {
	for _, n := range s.Nodes {
		if n.State == fsm.NodeGone.String() {
			continue
		}
		s.Counts.Nodes++
		if n.Alive {
			s.Counts.NodesAlive++
		}
		name := vtop.NodeName(n.Name)
		v, judged := p.verdict(name)
		local, other := p.locals[name], p.others[name]
		problem := adminapi.Problem{Subject: n.Name, Node: n.Name, Message: v.Reason}
		switch {
		case judged && (v.DiskStalledMS > 1000 || v.DiskFailing):
			problem.Kind = kindDiskStalled
			if problem.Message == "" {
				problem.Message = fmt.Sprintf("storage stalled for %dms", v.DiskStalledMS)
			}
			problem.Hint = "check the disk and the kernel log; the node gets no leases until its disk responds"
			s.StalledDisks = append(s.StalledDisks,
				adminapi.StalledDisk{Node: n.Name, StalledMS: v.DiskStalledMS, Reason: problem.Message})
		case p.fullDisk(name) != nil:
			problem = fullDiskProblem(n.Name, p.fullDisk(name))
		case n.Starting, !n.Alive && p.claimed(name): // checkClaims has one problem for the node and the claim
			continue
		case judged && v.NoSpace:
			problem.Kind, problem.Hint = kindFullDisk, fullDiskHint
		case !n.Alive && other != "":
			problem.Kind, problem.Message = kindNodeUnfit, other
			problem.Hint = "check the vtopd log on that machine"
		case !n.Alive && (local != nil || n.Condition == adminapi.NodeCutOff):
			problem.Kind = kindNodeUnfit
			problem.Message = cmp.Or(problem.Message, "not responding")
			problem.Hint = fmt.Sprintf("vtopd is running there: check its log, and whether the other nodes reach it at "+
				"%s (--peer-advertise)", n.PeerAddr)
		case !n.Alive:
			problem.Kind, problem.Message = kindNodeDown, cmp.Or(problem.Message, "not responding")
			problem.Hint = "start vtopd there; the replicas catch up automatically"
			if n.Condition == adminapi.NodeUnreachable {
				problem.Hint = "check whether the network is cut, the machine is off, or vtopd hangs"
			}
		default:
			continue
		}
		s.Problems = append(s.Problems, problem)
	}
}

func (p *picture) checkClaims(s *adminapi.Status) {
	for n := range p.state.Nodes() {
		claim := n.Pending
		if claim == nil {
			continue
		}
		pending := adminapi.PendingNode{
			Name: string(n.Name), StorageID: claim.Storage.String(), HolderStorageID: n.Storage.String(),
			PeerAddr: claim.Addresses.Peer,
		}
		since := time.UnixMilli(claim.ClaimedAt).UTC().Format(time.RFC3339)
		if p.present(n.Name) {
			pending.Reason = fmt.Sprintf("the node is running; another vtopd at %s has claimed its name with a "+
				"different data directory since %s, and is refused", pending.PeerAddr, since)
			pending.Hint = "stop the other vtopd, or give it a --node-id of its own"
		} else {
			p.explainClaim(n.Name, since, &pending)
		}
		s.PendingNodes = append(s.PendingNodes, pending)
		s.Problems = append(s.Problems,
			adminapi.Problem{Kind: kindNodePending, Subject: pending.Name, Node: pending.Name,
				Message: pending.Reason, Hint: pending.Hint})
	}
}

// explainClaim describes a claim on the name of a node that is down.
func (p *picture) explainClaim(node vtop.NodeName, since string, out *adminapi.PendingNode) {
	out.Reason = fmt.Sprintf("its registered disk is offline; vtopd at %s has a different disk, has been "+
		"waiting since %s to replace it, and gets no replicas until then", out.PeerAddr, since)
	out.Hint = fmt.Sprintf("if the registered disk is permanently lost, run vtopctl node replace %s %s or wait "+
		"for --heal-after; otherwise start the node with that disk", node, node)
	if copies, offline := p.lastCopiesWhileOffline(node); len(copies) > 0 {
		out.Reason += "; the registered disk may have the last copy of some records in " + describeCopies(copies)
		out.Hint = fmt.Sprintf("start %s with its registered disk if that is still possible; otherwise see "+
			"vtopctl node replace %s %s --dry-run", node, node, node)
		if len(offline) > 0 {
			out.Hint = fmt.Sprintf("bring %s back, or %s", allOf(offline), out.Hint)
		}
	}
}

// present reports whether a node is alive, or has just started and soon will be.
func (p *picture) present(name vtop.NodeName) bool {
	return p.alive(name) || p.condition(name) == adminapi.NodeStarting
}

// claimed reports whether another data directory claims the name of a node.
func (p *picture) claimed(name vtop.NodeName) bool {
	n, ok := p.state.Node(name)
	return ok && n.Pending != nil
}

// maxListed limits the unavailable ranges that get their own problems. Counts and causes cover all ranges.
const maxListed = 1000

// checkRanges counts the ranges by state, reports their problems, and returns the outages.
func (p *picture) checkRanges(s *adminapi.Status) []*outage {
	var outages []*outage
	for t := range p.state.Topics() {
		s.Counts.Topics++
		for r := range p.state.RangesOfTopic(t.ID) {
			s.Counts.Ranges++
			p.checkLost(s, t, r)
			p.checkReadable(s, r)
			o := p.outageOf(r)
			switch {
			case o == nil:
				s.Counts.RangesServing++
				continue
			case o.unknown:
				s.Counts.RangesUnknown++
			case o.transient:
				s.Counts.RangesPromoting++
			default:
				if s.Counts.RangesUnavailable++; s.Counts.RangesUnavailable <= maxListed {
					s.Problems = append(s.Problems, p.rangeProblems(r, o)...)
				}
			}
			outages = append(outages, o)
		}
	}
	if more := s.Counts.RangesUnavailable - maxListed; more > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kindUnavailable, Subject: counted(more, "more range"),
			Message: "not listed here", Hint: "see vtopctl lease list --unavailable"})
	}
	s.Counts.RangesUnavailable += s.Counts.RangesUnknown
	outages = groupOutages(outages)
	for _, o := range outages {
		if o.unknown {
			s.Problems = append(s.Problems, adminapi.Problem{Kind: kindUnavailable, Subject: counted(len(o.ranges), "range"),
				Message: o.String(), Hint: o.action})
		}
	}
	return outages
}

func (p *picture) rangeProblems(r *fsm.Range, o *outage) (out []adminapi.Problem) {
	name := p.state.RangeName(r.ID)
	if o.noMajority {
		voters := len(r.Voters())
		usable := voters/2 + 1 - p.rangeShortfall(r).count
		out = append(out, adminapi.Problem{
			Kind: kindNoMajority, Subject: name,
			Message: fmt.Sprintf("takes no writes with %d of its %d voters: %s", usable, voters, o.reason()),
			Hint: fmt.Sprintf("%s; if the disks are permanently lost, run vtopctl range recover %s --from NODE --dry-run",
				o.action, name),
		})
	}
	if state, reason := p.stateOf(r, p.leader(r)); state == "unavailable" || !o.noMajority {
		out = append(out, adminapi.Problem{Kind: kindUnavailable, Subject: name, Message: cmp.Or(reason, o.reason()),
			Hint: "see vtopctl lease show " + name})
	}
	return out
}

func (p *picture) checkLost(s *adminapi.Status, t *fsm.Topic, r *fsm.Range) {
	for _, rep := range r.Replicas {
		if rep.Lost == "" {
			continue
		}
		name, node := p.state.RangeName(r.ID), string(rep.Node)
		s.LostReplicas = append(s.LostReplicas,
			adminapi.LostReplica{Topic: t.Name, Range: r.ID.Index, Node: node, ReplicaID: uint64(rep.ID), Reason: rep.Lost})
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kindReplicaLost, Subject: name + " on " + node, Node: node, Message: rep.Lost,
			Hint: fmt.Sprintf("the replica no longer votes, and is rebuilt automatically if its node is alive; otherwise run "+
				"vtopctl repair %s --node OTHER --replace %s", name, node),
		})
	}
}

// checkCopies reports under-replicated ranges. A replica on a node that is just starting counts as present.
func (p *picture) checkCopies(s *adminapi.Status) {
	short, fewest, has, want := 0, "", 0, 0
	for r := range p.state.Ranges() {
		copies := 0
		for _, v := range r.Voters() {
			if v.CanVote() && p.present(v.Node) {
				copies++
			}
		}
		if copies >= int(r.Factor) {
			continue
		}
		if short++; short == 1 || copies < has {
			fewest, has, want = p.state.RangeName(r.ID), copies, int(r.Factor)
		}
	}
	if short > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kindUnderReplicated, Subject: "replicas",
			Message: fmt.Sprintf("%d of %d ranges are under-replicated; at worst, %s has %d of %d replicas", short,
				s.Counts.Ranges, fewest, has, want),
			Hint: "start the nodes that are down, or add nodes; missing replicas are then rebuilt automatically (see " +
				"vtopctl heal status)",
		})
	}
}

// checkSlots reports the coordinator slots that no live node holds, and how many groups are affected.
func (p *picture) checkSlots(s *adminapi.Status) {
	slots, groups := 0, 0
	for c := range p.state.Coordinators() {
		n, ok := p.state.Node(c.Holder)
		if ok && c.HeldBy(n.Name, n.Incarnation) && p.alive(n.Name) {
			continue
		}
		slots++
		groups += count(p.state.GroupsOf(c.Slot))
	}
	if slots > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kindNoCoordinator, Subject: "consumer groups",
			Message: fmt.Sprintf("%d of %d group coordinator slots have no live node; consumer groups affected: %d", slots,
				fsm.GroupSlots, groups),
			Hint: "check that there is a Raft leader and a live, active node with free space; the slots are then " +
				"assigned within seconds",
		})
	}
}

// checkRepairs reports repairs that make no progress. It also reports paused healing, which is easy to forget.
func (p *picture) checkRepairs(s *adminapi.Status) {
	for _, r := range p.running(func(*fsm.RepairJob) bool { return true }) {
		if r.Waiting != "" {
			s.Problems = append(s.Problems, adminapi.Problem{
				Kind: kindRepairStuck, Subject: fmt.Sprintf("repair %d of %s on %s", r.ID, r.Range, r.Destination),
				Node: r.Destination, Message: r.Waiting,
				Hint: fmt.Sprintf("see vtopctl repair status %d, or stop it with vtopctl repair cancel %d", r.ID, r.ID),
			})
		}
	}
	if h := p.state.Heal(); h.Paused {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: "heal_paused", Subject: "healing",
			Message: fmt.Sprintf("paused since %s: %s", time.UnixMilli(h.At).UTC().Format(time.RFC3339), h.Why),
			Hint:    "vtopctl heal resume",
		})
	}
}
