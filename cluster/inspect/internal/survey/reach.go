package survey

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// missedBeatsMS is the silence above which a node that is not alive counts as cut off. A node that is not alive for
// another reason, such as a stalled disk, still sends several heartbeats a second.
const missedBeatsMS = 1000

// reach says from where a node is reachable on the peer network. Every node sends heartbeats to every Raft voter, so
// the voters are the witnesses.
type reach struct {
	// ReceivedBy are the voters that receive the node's heartbeats.
	ReceivedBy []string
	// MissedBy are the voters that don't, although the node is known to be running.
	MissedBy []string
}

// ReachOf compares what the Raft voters report about a node.
func (sv *Survey) ReachOf(name vtop.NodeName) reach {
	if out, ok := sv.reaches[name]; ok {
		return out
	}
	var out reach
	for _, voter := range RaftVoters(sv.Node) {
		witness := sv.Locals[voter]
		if voter == name || witness == nil || witness.Reason != "" {
			continue
		}
		for _, v := range witness.Verdicts {
			switch {
			case v.Node != string(name):
			case v.Alive && v.Incarnation != 0 && v.SilentMS <= missedBeatsMS:
				out.ReceivedBy = append(out.ReceivedBy, string(voter))
			case sv.firstBeatIsDue(name, v):
			case !v.Alive && v.SilentMS > missedBeatsMS:
				out.MissedBy = append(out.MissedBy, string(voter))
			}
		}
	}
	if own := sv.Locals[name]; len(out.ReceivedBy) == 0 && (own == nil || own.Reason != "") {
		out.MissedBy = nil
	}
	sv.reaches[name] = out
	return out
}

// usualRegistration is how soon after its start a known node registers. One that took longer has waited for its
// admission.
const usualRegistration = 5 * time.Second

// firstBeatIsDue reports whether a voter cannot be expected to have heard from a node yet. Either the node has just
// started or joined with a new disk, or the voter may have just got its vote, which happens soon after such a join.
func (sv *Survey) firstBeatIsDue(name vtop.NodeName, v adminapi.LocalVerdict) bool {
	if sv.starting(name) && v.SilentMS >= sv.Uptimes[name].Milliseconds() {
		return true
	}
	for n := range sv.State.Nodes() {
		ago := time.Since(time.UnixMilli(n.RegisteredAt)) // by another clock, so it may be negative
		joined := ago.Abs() < StartTime && (n.Incarnation == 1 || sv.Uptimes[n.Name]-ago > usualRegistration)
		if joined && (v.Incarnation == 0 || n.Name == name && v.SilentMS >= ago.Milliseconds()) {
			return true
		}
	}
	return false
}

// CutBetween reports whether heartbeats between two running nodes are lost in either direction.
func (sv *Survey) CutBetween(a, b vtop.NodeName) bool {
	return slices.Contains(sv.ReachOf(a).MissedBy, string(b)) || slices.Contains(sv.ReachOf(b).MissedBy, string(a))
}

// isolation describes a node that is cut off from a majority of the Raft voters, which may all be running.
type isolation struct {
	Node vtop.NodeName
	from []vtop.NodeName
}

func (i isolation) String() string {
	return fmt.Sprintf("%s is cut off from %s", i.Node, phrase.AllOf(lookup.NodeNames(i.from)))
}

// Isolation reports whether the responding node or the Raft leader is isolated. The survey rests on the metadata of
// the first and the verdicts of the second, so it then cannot show that a range takes no writes (I12).
func (sv *Survey) Isolation() (isolation, bool) {
	if sv.isolated == nil {
		sv.isolated = &isolation{}
		self, voters := sv.Node.Self(), RaftVoters(sv.Node)
		witnesses := []vtop.NodeName{self}
		if sv.RaftLeader != nil {
			witnesses = append(witnesses, vtop.NodeName(sv.RaftLeader.Node))
		}
		for _, node := range witnesses {
			from := slices.DeleteFunc(slices.Clone(voters), func(voter vtop.NodeName) bool {
				return voter == node || !sv.CutBetween(node, voter) && (node != self || !sv.Unreachable[voter])
			})
			if len(voters) > 1 && len(from) > len(voters)/2 {
				sv.isolated = &isolation{node, from}
			}
		}
	}
	return *sv.isolated, sv.isolated.Node != ""
}

// MayBeOutdated reports whether the cluster may work although the survey shows that it does not.
func (sv *Survey) MayBeOutdated() bool {
	_, isolated := sv.Isolation()
	return isolated || sv.NodeWithRaftLeader() != ""
}

// CutNodes returns the running nodes that some Raft voter receives no heartbeats from, the most isolated node first.
func (sv *Survey) CutNodes() []vtop.NodeName {
	missed := func(name vtop.NodeName) int { return len(sv.ReachOf(name).MissedBy) }
	out := slices.DeleteFunc(lookup.Members(sv.State), func(name vtop.NodeName) bool { return missed(name) == 0 })
	slices.SortStableFunc(out, func(a, b vtop.NodeName) int { return missed(b) - missed(a) })
	return out
}

// NodeWithRaftLeader returns the Raft leader, or else a node in contact with it, if this node knows no leader.
// Otherwise it returns "".
func (sv *Survey) NodeWithRaftLeader() vtop.NodeName {
	if _, known := sv.Node.RaftLeader(); known { // an election has ended during the survey
		return ""
	}
	if sv.RaftLeader != nil {
		return vtop.NodeName(sv.RaftLeader.Node)
	}
	for n := range sv.State.Nodes() {
		if l := sv.Locals[n.Name]; l != nil && l.RaftLeaderContact {
			return n.Name
		}
	}
	return ""
}

// VotersWithoutRaftData returns the Raft voters whose nodes now run another Raft server. They can't vote until a leader
// has added that server (I10).
func (sv *Survey) VotersWithoutRaftData() (lost []vtop.NodeName) {
	for _, s := range sv.Node.RaftServers() {
		if l := sv.Locals[s.Name]; s.Voter && l != nil && l.RaftServerID != "" && l.RaftServerID != s.ServerID {
			lost = append(lost, s.Name)
		}
	}
	slices.Sort(lost)
	return lost
}
