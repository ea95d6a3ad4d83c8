package inspect

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// shortfall is what a group of voters lacks for a majority: count of the nodes in from.
type shortfall struct {
	count int
	from  []vtop.NodeName
}

// String returns "n2 or n4", "n2 and n4" or "2 of n2, n3 and n4".
func (s shortfall) String() string {
	switch s.count {
	case 1:
		return anyOf(nodeNames(s.from))
	case len(s.from):
		return allOf(nodeNames(s.from))
	}
	return fmt.Sprintf("%d of %s", s.count, allOf(nodeNames(s.from)))
}

// raftShortfall returns what Raft lacks for a majority if only the voters for which present is true count.
func raftShortfall(n operable, present func(vtop.NodeName) bool) shortfall {
	voters := raftVoters(n)
	absent := slices.DeleteFunc(slices.Clone(voters), present)
	return shortfall{count: len(voters)/2 + 1 - (len(voters) - len(absent)), from: absent}
}

// remedy returns the simplest action that brings back enough of the missing nodes.
func (p *picture) remedy(s shortfall) string {
	by := map[string][]vtop.NodeName{}
	for _, name := range s.from {
		by[p.condition(name)] = append(by[p.condition(name)], name)
	}
	down, starting := by[adminapi.NodeDown], by[adminapi.NodeStarting]
	switch left := s.count - len(starting); {
	case left <= 0:
		return "wait for " + allOf(nodeNames(starting)) + " to catch up"
	case left == 1 && len(down) > 1 && len(down) == len(s.from):
		return "start one of them"
	case len(down) > 0:
		return "start " + shortfall{min(left, len(down)), down}.String()
	case len(by[adminapi.NodeUnreachable]) > 0:
		return "check the network and " + plural(len(s.from), "that machine", "those machines")
	}
	for _, name := range s.from {
		switch {
		case p.noSpace(name):
			return "free disk space on " + p.fullAmong(s).String()
		case len(p.reachOf(name).missedBy) > 0:
			return "repair the network between the nodes"
		case p.claimed(name):
			return fmt.Sprintf("start %s with its registered disk", name)
		}
	}
	return "check the vtopd log on " + allOf(nodeNames(s.from))
}

// outage says why ranges take no writes.
type outage struct {
	// needs completes the sentence "the range needs …".
	needs string
	// action is the one thing to do.
	action string
	// nodes are the nodes whose problems cause the outage.
	nodes []vtop.NodeName
	// noMajority is set if too few voters are usable; transient if a failover is in progress; unknown if the
	// ranges probably take writes, but their holder has not confirmed it (I12).
	noMajority, transient, unknown bool
	// ranges are the names of the affected ranges.
	ranges []string
}

const takeOver, checkAgain = "a new leader to take over", "check again in a few seconds"

// outageOf returns why a range takes no writes, or nil if it takes them.
func (p *picture) outageOf(r *fsm.Range) *outage {
	o := p.apparentOutage(r)
	if o == nil || !p.mayBeOutdated() {
		return o
	}
	return &outage{needs: "a check from a node that is not cut off", action: askElsewhere, nodes: members(p.state),
		unknown: true, ranges: o.ranges}
}

const askElsewhere = "check the network, and ask another node with --endpoint"

// apparentOutage is outageOf for a picture that can be trusted.
func (p *picture) apparentOutage(r *fsm.Range) *outage {
	holder := r.Lease.Holder
	state, _ := p.stateOf(r, p.leader(r))
	short := p.rangeShortfall(r)
	survivor, oneOfTwo := survivorOfTwo(r)
	o := &outage{nodes: []vtop.NodeName{holder}}
	switch {
	case oneOfTwo && !p.alive(survivor):
		short = shortfall{1, []vtop.NodeName{survivor}}
		o.needs, o.action, o.nodes, o.noMajority = short.String(), p.remedy(short), short.from, true
	case short.count > len(short.from):
		o.needs, o.action = "recovery, because too many replicas are lost", "see vtopctl range recover --help"
		if oneOfTwo {
			o.needs, o.action = "the remaining replica to take over", "if this persists, see vtopctl heal status"
			if p.state.Heal().Paused {
				o.action = "run vtopctl heal resume"
			}
		}
		o.noMajority, o.nodes = true, nil
		for _, v := range r.Voters() {
			if !v.CanVote() {
				o.nodes = append(o.nodes, v.Node)
			}
		}
	case short.count > 0 && len(p.fullAmong(short).from) == len(short.from):
		o.needs, o.action, o.nodes = "disk space on "+short.String(), p.freeSpace(short), short.from
	case short.count <= 0 && p.noSpace(holder) && state == "serving":
		o.needs, o.action = "disk space", fmt.Sprintf("delete topics or add space on %s", holder)
	case short.count > 0 && p.connecting(r) >= short.count:
		o.needs, o.action, o.transient = takeOver, checkAgain, true
	case short.count > 0:
		o.needs, o.action, o.nodes, o.noMajority = short.String(), p.remedy(short), short.from, true
		if i := slices.IndexFunc(short.from, p.alive); i >= 0 && p.damage(holder, r) != "" {
			o.needs += fmt.Sprintf(" (%s is running, but the leader has a damaged segment)", short.from[i])
		}
	case state == "serving":
		return nil
	case r.Started && p.unreachable[holder] && p.alive(holder) && p.stuck[r.ID] == "":
		o.needs, o.unknown = fmt.Sprintf("%s, which is alive but did not answer this query in time", holder), true
		o.action = fmt.Sprintf("check again, or check the load and the admin address of %s", holder)
	case state == "unavailable":
		o.needs, o.action = "a leader", "see why with vtopctl lease show "+p.state.RangeName(r.ID)
	default:
		o.needs, o.action, o.transient = takeOver, checkAgain, true
	}
	o.ranges = []string{p.state.RangeName(r.ID)}
	return o
}

// survivorOfTwo returns the node of the remaining voter if one of two is lost. That voter has every acknowledged
// record, so healing continues the range from it without an operator.
func survivorOfTwo(r *fsm.Range) (vtop.NodeName, bool) {
	voters := r.Voters()
	if len(voters) != 2 || r.AbleVoters() != 1 {
		return "", false
	}
	return voters[slices.IndexFunc(voters, fsm.Replica.CanVote)].Node, true
}

// rangeShortfall returns what a range lacks for a majority. A lost voter counts for the size of the majority, but
// starting its node does not help (I10).
func (p *picture) rangeShortfall(r *fsm.Range) shortfall {
	voters := r.Voters()
	out := shortfall{count: len(voters)/2 + 1}
	for _, v := range voters {
		switch {
		case !v.CanVote():
		case p.acknowledges(r, v):
			out.count--
		default:
			out.from = append(out.from, v.Node)
		}
	}
	slices.Sort(out.from)
	return out
}

// acknowledges reports whether a voter can acknowledge records. It is not enough that its node is alive: the leader of
// the range must be able to replicate to it.
func (p *picture) acknowledges(r *fsm.Range, v fsm.Replica) bool {
	if !p.alive(v.Node) || p.noSpace(v.Node) {
		return false
	}
	leader := p.leader(r)
	if leader == nil {
		return true
	}
	f, reported := follower(leader, v)
	return !p.cutBetween(r.Lease.Holder, v.Node) && (!reported || f.State == "following")
}

// connecting counts the reachable voters that have not answered the range's leader yet, and have caused no error. A new
// leader of thousands of ranges may wait seconds for them.
func (p *picture) connecting(r *fsm.Range) (count int) {
	for _, v := range r.Voters() {
		f, reported := follower(p.leader(r), v)
		if reported && f.State != "following" && f.Reason == "" && v.CanVote() && p.alive(v.Node) && !p.noSpace(v.Node) &&
			!p.cutBetween(r.Lease.Holder, v.Node) {
			count++
		}
	}
	return count
}

// groupOutages merges the outages that need the same thing. Those that need an operator come first, largest first.
func groupOutages(all []*outage) (out []*outage) {
	byNeed := map[string]*outage{}
	for _, o := range all {
		if first := byNeed[o.needs]; first != nil {
			first.ranges = append(first.ranges, o.ranges...)
			continue
		}
		byNeed[o.needs] = o
		out = append(out, o)
	}
	slices.SortStableFunc(out, func(a, b *outage) int {
		return cmp.Or(cmp.Compare(truth(a.transient), truth(b.transient)), len(b.ranges)-len(a.ranges))
	})
	return out
}

// reason returns "it needs n2 or n4" or "they need n2 or n4".
func (o *outage) reason() string { return plural(len(o.ranges), "it needs ", "they need ") + o.needs }

// String names the first ranges, and what they need.
func (o *outage) String() string {
	if o.unknown {
		return fmt.Sprintf("the state of %s is unknown: %s", someOf(o.ranges), o.reason())
	}
	return fmt.Sprintf("%s %s no writes: %s", someOf(o.ranges), plural(len(o.ranges), "takes", "take"), o.reason())
}

const seeRecover = "see vtopd recover --help"

// whyNoRaftLeader explains why no Raft leader is known, and returns the one thing to do.
func (p *picture) whyNoRaftLeader() (reason, action string) {
	if other := p.nodeWithRaftLeader(); other != "" {
		return fmt.Sprintf("%s is cut off from the Raft leader", p.node.Self()), fmt.Sprintf("ask %s with --endpoint", other)
	}
	lost := p.votersWithoutRaftData()
	isLost := func(name vtop.NodeName) bool { return slices.Contains(lost, name) }
	short := raftShortfall(p.node, func(name vtop.NodeName) bool {
		return p.locals[name] != nil && !p.cutBetween(p.node.Self(), name) && !isLost(name)
	})
	short.from = slices.DeleteFunc(short.from, isLost)
	if impossible := short.count > len(short.from); impossible && len(lost) > 0 {
		return fmt.Sprintf("Raft has no majority, because %s lost %s Raft data", allOf(nodeNames(lost)),
			plural(len(lost), "its", "their")), seeRecover
	}
	if short.count > 0 && len(short.from) > 0 {
		// Voters that may be running can have a majority without this node.
		if slices.ContainsFunc(short.from, func(n vtop.NodeName) bool { return p.unreachable[n] || p.locals[n] != nil }) {
			return fmt.Sprintf("%s reaches no Raft majority without %s", p.node.Self(), short), p.remedy(short)
		}
		return fmt.Sprintf("Raft has no majority without %s", short), p.remedy(short)
	}
	if full := raftShortfall(p.node, func(n vtop.NodeName) bool { return !p.noSpace(n) }); len(full.from) > 0 {
		full.count = max(full.count, 1)
		return "Raft has no leader", "free disk space on " + full.String()
	}
	return "Raft is electing a leader", checkAgain
}

// votersWithoutRaftData returns the Raft voters whose nodes now run another Raft server. They can't vote until a leader
// has added that server (I10).
func (p *picture) votersWithoutRaftData() (lost []vtop.NodeName) {
	for _, s := range p.node.RaftServers() {
		if l := p.locals[s.Name]; s.Voter && l != nil && l.RaftServerID != "" && l.RaftServerID != s.ServerID {
			lost = append(lost, s.Name)
		}
	}
	slices.Sort(lost)
	return lost
}

// nodeWithRaftLeader returns the Raft leader, or else a node in contact with it, if this node knows no leader.
// Otherwise it returns "".
func (p *picture) nodeWithRaftLeader() vtop.NodeName {
	if _, known := p.node.RaftLeader(); known { // an election has ended during the survey
		return ""
	}
	if p.raftLeader != nil {
		return vtop.NodeName(p.raftLeader.Node)
	}
	for n := range p.state.Nodes() {
		if l := p.locals[n.Name]; l != nil && l.RaftLeaderContact {
			return n.Name
		}
	}
	return ""
}
