package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// missedBeatsMS is the silence above which a node that is not alive counts as cut off. A node that is not alive for
// another reason, such as a stalled disk, still sends several heartbeats a second.
const missedBeatsMS = 1000

// reach says from where a node is reachable on the peer network. Every node sends heartbeats to every Raft voter, so
// the voters are the witnesses.
type reach struct {
	// receivedBy are the voters that receive the node's heartbeats.
	receivedBy []string
	// missedBy are the voters that don't, although the node is known to be running.
	missedBy []string
}

// reachOf compares what the Raft voters report about a node.
func (p *picture) reachOf(name vtop.NodeName) reach {
	if out, ok := p.reaches[name]; ok {
		return out
	}
	var out reach
	for _, voter := range raftVoters(p.node) {
		witness := p.locals[voter]
		if voter == name || witness == nil || witness.Reason != "" {
			continue
		}
		for _, v := range witness.Verdicts {
			switch {
			case v.Node != string(name):
			case v.Alive && v.Incarnation != 0 && v.SilentMS <= missedBeatsMS:
				out.receivedBy = append(out.receivedBy, string(voter))
			case p.starting(name) && v.SilentMS >= p.uptimes[name].Milliseconds(): // its first heartbeat is still due
			case !v.Alive && v.SilentMS > missedBeatsMS:
				out.missedBy = append(out.missedBy, string(voter))
			}
		}
	}
	if own := p.locals[name]; len(out.receivedBy) == 0 && (own == nil || own.Reason != "") {
		out.missedBy = nil
	}
	p.reaches[name] = out
	return out
}

// cutBetween reports whether heartbeats between two running nodes are lost in either direction.
func (p *picture) cutBetween(a, b vtop.NodeName) bool {
	return slices.Contains(p.reachOf(a).missedBy, string(b)) || slices.Contains(p.reachOf(b).missedBy, string(a))
}

// isolation describes a node that is cut off from a majority of the Raft voters, which may all be running.
type isolation struct {
	node vtop.NodeName
	from []vtop.NodeName
}

func (i isolation) String() string {
	return fmt.Sprintf("%s is cut off from %s", i.node, allOf(nodeNames(i.from)))
}

// isolation reports whether the responding node or the Raft leader is isolated. The picture rests on the metadata of
// the first and the verdicts of the second, so it then cannot show that a range takes no writes (I12).
func (p *picture) isolation() (isolation, bool) {
	if p.isolated == nil {
		p.isolated = &isolation{}
		self, voters := p.node.Self(), raftVoters(p.node)
		witnesses := []vtop.NodeName{self}
		if p.raftLeader != nil {
			witnesses = append(witnesses, vtop.NodeName(p.raftLeader.Node))
		}
		for _, node := range witnesses {
			from := slices.DeleteFunc(slices.Clone(voters), func(voter vtop.NodeName) bool {
				return voter == node || !p.cutBetween(node, voter) && (node != self || !p.unreachable[voter])
			})
			if len(voters) > 1 && len(from) > len(voters)/2 {
				p.isolated = &isolation{node, from}
			}
		}
	}
	return *p.isolated, p.isolated.node != ""
}

// mayBeOutdated reports whether the cluster may work although the picture shows that it does not.
func (p *picture) mayBeOutdated() bool {
	_, isolated := p.isolation()
	return isolated || p.nodeWithRaftLeader() != ""
}

// cutNodes returns the running nodes that some Raft voter receives no heartbeats from, the most isolated node first.
func (p *picture) cutNodes() []vtop.NodeName {
	missed := func(name vtop.NodeName) int { return len(p.reachOf(name).missedBy) }
	out := slices.DeleteFunc(members(p.state), func(name vtop.NodeName) bool { return missed(name) == 0 })
	slices.SortStableFunc(out, func(a, b vtop.NodeName) int { return missed(b) - missed(a) })
	return out
}

// checkNetwork reports which nodes reach which, if the network between running nodes is cut.
func (p *picture) checkNetwork(s *adminapi.Status) {
	cut := p.cutNodes()
	if len(cut) == 0 {
		return
	}
	var parts []string
	for _, name := range cut {
		r := p.reachOf(name)
		if len(r.receivedBy) == 0 {
			parts = append(parts, fmt.Sprintf("%s is running but cannot reach %s", name, anyOf(r.missedBy)))
		} else {
			parts = append(parts, fmt.Sprintf("%s reaches %s but not %s", name, allOf(r.receivedBy), anyOf(r.missedBy)))
		}
	}
	worst, _ := p.state.Node(cut[0])
	s.Problems = append(s.Problems, adminapi.Problem{
		Kind: kindNetworkCut, Subject: "network", Message: strings.Join(parts, "; "),
		Hint: fmt.Sprintf("check firewalls, routes and --peer-advertise; the peer address of %s is %s", worst.Name,
			worst.Addresses.Peer),
	})
}

// condition returns the one word that best describes a node.
func (p *picture) condition(name vtop.NodeName) string {
	switch {
	case p.alive(name):
		return adminapi.NodeUp
	case len(p.reachOf(name).missedBy) > 0:
		return adminapi.NodeCutOff
	case p.starting(name):
		return adminapi.NodeStarting
	case p.locals[name] != nil || p.others[name] != "" || p.claimed(name):
		return adminapi.NodeUnfit
	case p.unreachable[name]:
		return adminapi.NodeUnreachable
	}
	return adminapi.NodeDown
}

func raftVoters(n operable) (out []vtop.NodeName) {
	for _, s := range n.RaftServers() {
		if s.Voter {
			out = append(out, s.Name)
		}
	}
	slices.Sort(out)
	return out
}
