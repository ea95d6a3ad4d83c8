package diagnosis

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (d Diagnosis) CheckRaft(s *adminapi.Status) {
	if s.RaftLeader != "" {
		return
	}
	reason, action := d.whyNoRaftLeader()
	problem := adminapi.Problem{Kind: kind.NoRaftLeader, Subject: "metadata", Message: reason, Hint: action}
	if d.NodeWithRaftLeader() == "" {
		problem.Message += ": leases cannot be renewed or moved"
		if action != seeRecover {
			problem.Hint += ". If most voters have lost their disks, " + seeRecover
		}
	}
	s.Problems = append(s.Problems, problem)
}

// copyProblem describes a process that runs on a copy of a node's disk.
func (d Diagnosis) copyProblem(c meta.Copy) adminapi.Problem {
	out := adminapi.Problem{
		Kind: kind.CopiedDisk, Subject: string(c.Name), Node: string(c.Name),
		Message: fmt.Sprintf("a copy of its data directory was started at %s and is refused; the node itself runs at %s",
			c.Copy, c.Original),
		Hint: "stop the copy; to add a node, start it with an empty data directory and another --node-id",
	}
	if !d.Present(c.Name) {
		out.Message = fmt.Sprintf("a copy of its data directory runs at %s and is refused; the node itself ran at "+
			"%s and no longer responds", c.Copy, c.Original)
		out.Hint = "start the original node. If its disk is permanently lost, the log of the copy explains how " +
			"the copy can replace it"
	}
	return out
}

func (d Diagnosis) CheckNodes(s *adminapi.Status) {
	for _, n := range s.Nodes {
		if n.State == fsm.NodeGone.String() {
			continue
		}
		s.Counts.Nodes++
		if n.Alive {
			s.Counts.NodesAlive++
		}
		name := vtop.NodeName(n.Name)
		v, judged := d.Verdict(name)
		v.Disk.Long = v.Disk.Long || d.ownLongSync(name) > 0
		local, other := d.Locals[name], d.OtherProcesses[name]
		problem := adminapi.Problem{Subject: n.Name, Node: n.Name, Message: v.Reason}
		switch {
		case v.Disk.Slow && (v.Alive || local != nil && !diskStalled(v)) && !v.NoSpace && d.FullDisk(name) == nil:
			problem = d.slowDiskProblem(name, v)
		case judged && diskStalled(v):
			problem.Kind = kind.DiskStalled
			if problem.Message == "" {
				problem.Message = fmt.Sprintf("storage stalled for %dms", v.DiskStalledMS)
			}
			problem.Hint = "check the disk and the kernel log; the node gets no leases until its disk responds"
			s.StalledDisks = append(s.StalledDisks,
				adminapi.StalledDisk{Node: n.Name, StalledMS: v.DiskStalledMS, Reason: problem.Message})
		case d.FullDisk(name) != nil:
			problem = FullDiskProblem(n.Name, d.FullDisk(name))
		case n.Starting, !n.Alive && d.Claimed(name): // checkClaims has one problem for the node and the claim
			continue
		case judged && v.NoSpace:
			problem.Kind, problem.Hint = kind.FullDisk, fullDiskHint
		case n.Alive && d.slowByItsOwnWord(name):
			problem.Kind, problem.Hint = kind.SlowDisk, slowDiskHint
			problem.Message = fmt.Sprintf("a sync takes %s. Leases don't leave a slow disk at this feature level",
				d.ownLongSync(name))
		case !n.Alive && other != "":
			problem.Kind, problem.Message = kind.NodeUnfit, other
			problem.Hint = "check the vtopd log on that machine"
		case d.Lagging(name):
			problem.Kind = kind.NodeUnfit
			problem.Hint = "its heartbeats arrive, but it did not answer this query in time: check the load of its machine, " +
				"its log, and whether the other nodes reach its ports"
		case !n.Alive && (local != nil || n.Condition == adminapi.NodeCutOff):
			problem.Kind = kind.NodeUnfit
			problem.Message = cmp.Or(problem.Message, "not responding")
			problem.Hint = fmt.Sprintf("vtopd is running there: check its log, and whether the other nodes reach it at "+
				"%s (--peer-advertise)", n.PeerAddr)
		case !n.Alive:
			problem.Kind, problem.Message = kind.NodeDown, cmp.Or(problem.Message, "not responding")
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

func (d Diagnosis) CheckClaims(s *adminapi.Status) {
	for n := range d.State.Nodes() {
		claim := n.Pending
		if claim == nil {
			continue
		}
		pending := adminapi.PendingNode{
			Name: string(n.Name), StorageID: claim.Storage.String(), HolderStorageID: n.Storage.String(),
			PeerAddr: claim.Addresses.Peer,
		}
		since := time.UnixMilli(claim.ClaimedAt).UTC().Format(time.RFC3339)
		if d.Present(n.Name) {
			pending.Reason = fmt.Sprintf("the node is running; another vtopd at %s has claimed its name with a "+
				"different data directory since %s, and is refused", pending.PeerAddr, since)
			pending.Hint = "stop the other vtopd, or give it a --node-id of its own"
		} else {
			d.explainClaim(n.Name, since, &pending)
		}
		s.PendingNodes = append(s.PendingNodes, pending)
		s.Problems = append(s.Problems,
			adminapi.Problem{Kind: kind.NodePending, Subject: pending.Name, Node: pending.Name,
				Message: pending.Reason, Hint: pending.Hint})
	}
}

// explainClaim describes a claim on the name of a node that is down.
func (d Diagnosis) explainClaim(node vtop.NodeName, since string, out *adminapi.PendingNode) {
	out.Reason = fmt.Sprintf("its registered disk is offline; vtopd at %s has a different disk, has been "+
		"waiting since %s to replace it, and gets no replicas until then", out.PeerAddr, since)
	out.Hint = fmt.Sprintf("if the registered disk is permanently lost, run vtopctl node replace %s %s or wait "+
		"for --heal-after; otherwise start the node with that disk", node, node)
	if copies, offline := d.LastCopiesWhileOffline(node); len(copies) > 0 {
		out.Reason += "; the registered disk may have the last copy of some records in " + DescribeCopies(copies)
		out.Hint = fmt.Sprintf("start %s with its registered disk if that is still possible; otherwise see "+
			"vtopctl node replace %s %s --dry-run", node, node, node)
		if len(offline) > 0 {
			out.Hint = fmt.Sprintf("bring %s back, or %s", phrase.AllOf(offline), out.Hint)
		}
	}
}

// CheckNetwork reports which nodes reach which, if the network between running nodes is cut.
func (d Diagnosis) CheckNetwork(s *adminapi.Status) {
	cut := d.CutNodes()
	if len(cut) == 0 {
		return
	}
	var parts []string
	for _, name := range cut {
		r := d.ReachOf(name)
		if len(r.ReceivedBy) == 0 {
			parts = append(parts, fmt.Sprintf("%s is running but cannot reach %s", name, phrase.AnyOf(r.MissedBy)))
		} else {
			parts = append(parts, fmt.Sprintf("%s reaches %s but not %s", name, phrase.AllOf(r.ReceivedBy),
				phrase.AnyOf(r.MissedBy)))
		}
	}
	worst, _ := d.State.Node(cut[0])
	hint := fmt.Sprintf("check firewalls, routes and --peer-advertise; the peer address of %s is %s", worst.Name,
		worst.Addresses.Peer)
	if missed, ok := d.State.Node(vtop.NodeName(d.ReachOf(worst.Name).MissedBy[0])); ok {
		hint += fmt.Sprintf(", and that of %s is %s", missed.Name, missed.Addresses.Peer)
	}
	s.Problems = append(s.Problems,
		adminapi.Problem{Kind: kind.NetworkCut, Subject: "network", Message: strings.Join(parts, "; "), Hint: hint})
}
