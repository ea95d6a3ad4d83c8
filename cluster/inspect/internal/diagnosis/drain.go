package diagnosis

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/internal/arriving"
	"github.com/vtop-log/vtop/cluster/internal/votes"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// whyUnmovable returns a reason for each replica of a node that no other node can take.
func (d Diagnosis) whyUnmovable(node vtop.NodeName) []adminapi.Reason {
	out := []adminapi.Reason{}
	sites, racks := d.Sites()
	full := d.exceptFull()
	cancelled := map[vtop.Range]bool{}
	if n, _ := d.State.Node(node); n.State == fsm.NodeActive {
		for _, j := range d.CancelledByDrain(node) {
			cancelled[j.Range] = true
		}
	}
	for _, r := range append(slices.Collect(d.State.RangesOf(node)), arriving.Ranges(d.State, node)...) {
		if !slices.Contains(r.Target, node) || len(r.Target) > int(r.Factor) || cancelled[r.ID] {
			continue // the replica is removed without a replacement
		}
		if _, why := placement.Home(sites, racks, r.Target, node); why != "" {
			out = append(out, adminapi.Reason{
				Subject: d.State.RangeName(r.ID), Message: why + full,
				Hint: "add a node, start a node that is down, or delete the topic if it is not needed",
			})
		}
	}
	return out
}

// Drained reports whether a node is draining and empty, so that an operator may be about to stop it.
func (d Diagnosis) Drained(node vtop.NodeName) bool {
	n, ok := d.State.Node(node)
	return ok && votes.Drained(d.State, n)
}

// CancelledByDrain returns the repairs to a node that its drain cancels: those that add a replica at an operator's
// request, or move one from a running voter. The others restore a missing copy, so they go on until the controller has
// found another node.
func (d Diagnosis) CancelledByDrain(node vtop.NodeName) (jobs []*fsm.RepairJob) {
	for j := range d.State.RepairsTo(node) {
		r, ok := d.State.Range(j.Range)
		if !ok || j.Holes {
			continue
		}
		_, arrived := r.VoterOn(node)
		if _, votes := r.VoterOn(j.Replace); !arrived && (j.RaisedFactor || votes && d.Alive(j.Replace)) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

func (d Diagnosis) GetDrain(_ context.Context, req adminapi.NodeRequest) (*adminapi.DrainResult, error) {
	n, err := lookup.NodeNamed(d.State, req.Node)
	if err != nil {
		return nil, err
	}
	name := n.Name
	out := &adminapi.DrainResult{Node: req.Node, State: n.State.String(), Repairs: []uint64{}, Stuck: d.whyUnmovable(name)}
	out.LeasesLeft = lookup.Count(d.State.LeasesOf(name))
	for r := range d.State.RangesOf(name) {
		out.ReplicasLeft++
		for j := range d.State.ActiveRepairs(r.ID) {
			if j.Replace == name {
				out.Repairs = append(out.Repairs, uint64(j.ID))
			}
		}
	}
	if n.State != fsm.NodeGone {
		out.ReplicasLeft += arriving.Count(d.State, name)
	}
	out.Done = n.State != fsm.NodeActive && out.LeasesLeft == 0 && out.ReplicasLeft == 0
	d.addVote(n, out)
	return out, nil
}

// LastCopiesWhileOffline returns the last copies on a node if the offline nodes never return, and the offline nodes
// that have voters of those ranges.
func (d Diagnosis) LastCopiesWhileOffline(node vtop.NodeName) (copies []adminapi.LastCopy, needed []string) {
	offline := slices.DeleteFunc(lookup.Members(d.State), func(n vtop.NodeName) bool {
		return n == node || d.Alive(n) || d.Present(n) && !d.Claimed(n)
	})
	for _, c := range d.State.LastCopies(node, offline...) {
		r, _ := d.State.Range(c.Range)
		for _, v := range r.Voters() {
			if v.CanVote() && slices.Contains(offline, v.Node) {
				needed = append(needed, string(v.Node))
			}
		}
	}
	slices.Sort(needed)
	return d.LastCopies(node, offline...), slices.Compact(needed)
}

func (d Diagnosis) LastCopies(node vtop.NodeName, offline ...vtop.NodeName) (out []adminapi.LastCopy) {
	for _, c := range d.State.LastCopies(node, offline...) {
		out = append(out, adminapi.LastCopy{Range: d.State.RangeName(c.Range), From: int64(c.From), To: int64(c.To)})
	}
	return out
}

// DescribeCopies names the ranges with their offsets.
func DescribeCopies(copies []adminapi.LastCopy) string {
	const most = 20
	var names []string
	for _, c := range copies[:min(len(copies), most)] {
		names = append(names, fmt.Sprintf("%s [%d, %d)", c.Range, c.From, c.To))
	}
	if more := len(copies) - most; more > 0 {
		names = append(names, phrase.Counted(more, "more range"))
	}
	return strings.Join(names, ", ")
}

// The values of adminapi.DrainResult.RaftVote.
const (
	voteMoving = "moving"
	voteKept   = "kept"
)

// addVote adds the Raft vote of a node without replicas to its drain. The drain is not done while the vote is moving,
// or if Raft needs it.
func (d Diagnosis) addVote(n *fsm.Node, out *adminapi.DrainResult) {
	if !votes.Drained(d.State, n) {
		return
	}
	voters := survey.RaftVoters(d.Node)
	if !slices.Contains(voters, n.Name) {
		return
	}
	oldLeader := d.RaftLeader != nil && !d.RaftLeader.MovesDrainedVotes
	removing := slices.ContainsFunc(voters, func(name vtop.NodeName) bool { // the voters are about to change
		v, registered := d.State.Node(name)
		return registered && v.State == fsm.NodeGone
	})
	if !oldLeader && (removing || d.groupOf(n.Name, voters).Next() != votes.Keep) {
		out.RaftVote, out.Done = voteMoving, false
		return
	}
	out.RaftVote = voteKept
	if why, needed := d.whyVoteIsNeeded(n.Name, voters); needed {
		out.Stuck, out.Done = append(out.Stuck, why), false
	}
}

// stuckVotes returns a problem for each drained node whose vote cannot move, although Raft needs it.
func (d Diagnosis) stuckVotes() (out []adminapi.Problem) {
	for n := range d.State.Nodes() {
		var drain adminapi.DrainResult
		d.addVote(n, &drain)
		for _, why := range drain.Stuck {
			op := operation{kind.DrainStuck, n.Name}
			out = append(out, adminapi.Problem{Kind: op.kind, Subject: op.String(), Node: string(n.Name),
				Message: "cannot go on: " + why.Message, Hint: why.Hint + "; " + op.wayOut()})
		}
	}
	return out
}

func (d Diagnosis) groupOf(drained vtop.NodeName, voters []vtop.NodeName) votes.Group {
	g := votes.Group{Voters: len(voters), LiveOthers: d.liveVotersBut(drained), Active: d.ActiveNodes()}
	for n := range d.State.Nodes() {
		if n.State == fsm.NodeActive && d.Alive(n.Name) && !slices.Contains(voters, n.Name) {
			g.Spares++
		}
	}
	return g
}

// liveVotersBut counts the Raft voters that are alive and not among the given nodes.
func (d Diagnosis) liveVotersBut(without ...vtop.NodeName) (live int) {
	members := lookup.Members(d.State)
	for _, name := range survey.RaftVoters(d.Node) {
		if slices.Contains(members, name) && d.Alive(name) && !slices.Contains(without, name) {
			live++
		}
	}
	return live
}

// whyVoteIsNeeded explains it if Raft would lose its majority without the drained voters. All of them count, because an
// operator stops each one whose drain is done.
func (d Diagnosis) whyVoteIsNeeded(node vtop.NodeName, voters []vtop.NodeName) (why adminapi.Reason, needed bool) {
	drained := slices.DeleteFunc(slices.Clone(voters), func(name vtop.NodeName) bool {
		n, ok := d.State.Node(name)
		return !ok || !votes.Drained(d.State, n)
	})
	live, need := d.liveVotersBut(drained...), len(voters)/2+1
	why = adminapi.Reason{
		Subject: "metadata",
		Message: fmt.Sprintf("the Raft vote of %s cannot move to another node. Raft needs %d of its %s, but without %s "+
			"only %d would run", node, need, phrase.Counted(len(voters), "voter"), phrase.AllOf(lookup.NodeNames(drained)),
			live),
		Hint: "add a node, or start a node that is down",
	}
	if i := slices.IndexFunc(drained, func(n vtop.NodeName) bool { return !d.RaftNeeds(n) }); i >= 0 && len(drained) > 1 {
		why.Hint += fmt.Sprintf("; to shrink the cluster, run vtopctl node remove %s while the others still run", drained[i])
	}
	return why, live < need
}

// RaftNeeds reports whether Raft would lose its majority without a node.
func (d Diagnosis) RaftNeeds(node vtop.NodeName) bool {
	voters := survey.RaftVoters(d.Node)
	return slices.Contains(voters, node) && d.Alive(node) && d.liveVotersBut(node) <= len(voters)/2
}
