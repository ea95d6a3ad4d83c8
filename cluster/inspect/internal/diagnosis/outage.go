package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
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
		return phrase.AnyOf(lookup.NodeNames(s.from))
	case len(s.from):
		return phrase.AllOf(lookup.NodeNames(s.from))
	}
	return fmt.Sprintf("%d of %s", s.count, phrase.AllOf(lookup.NodeNames(s.from)))
}

// raftShortfall returns what Raft lacks for a majority if only the voters for which present is true count.
func raftShortfall(n survey.Node, present func(vtop.NodeName) bool) shortfall {
	voters := survey.RaftVoters(n)
	absent := slices.DeleteFunc(slices.Clone(voters), present)
	return shortfall{count: len(voters)/2 + 1 - (len(voters) - len(absent)), from: absent}
}

// remedy returns the simplest action that brings back enough of the missing nodes.
func (d Diagnosis) remedy(s shortfall) string {
	by := map[string][]vtop.NodeName{}
	for _, name := range s.from {
		by[d.Condition(name)] = append(by[d.Condition(name)], name)
	}
	down, starting := by[adminapi.NodeDown], by[adminapi.NodeStarting]
	switch left := s.count - len(starting); {
	case left <= 0:
		return "wait for " + phrase.AllOf(lookup.NodeNames(starting)) + " to catch up"
	case left == 1 && len(down) > 1 && len(down) == len(s.from):
		return "start one of them"
	case len(down) >= left:
		return "start " + shortfall{left, down}.String()
	case len(down) > 0:
		others := slices.DeleteFunc(slices.Clone(s.from), func(name vtop.NodeName) bool {
			return slices.Contains(down, name) || slices.Contains(starting, name)
		})
		return fmt.Sprintf("start %s, and bring back %s", shortfall{len(down), down}, shortfall{left - len(down), others})
	case len(by[adminapi.NodeUnreachable]) > 0:
		return "check the network and " + phrase.Plural(len(s.from), "that machine", "those machines")
	}
	for _, name := range s.from {
		switch {
		case d.NoSpace(name):
			return "free disk space on " + d.fullAmong(s).String()
		case len(d.ReachOf(name).MissedBy) > 0:
			return "repair the network between the nodes"
		case d.Claimed(name):
			return fmt.Sprintf("start %s with its registered disk", name)
		}
	}
	return "check the vtopd log on " + phrase.AllOf(lookup.NodeNames(s.from))
}

// outage says why ranges take no writes.
type outage struct {
	// needs completes the sentence "the range needs …".
	needs string
	// action is the one thing to do.
	action string
	// nodes are the nodes whose problems cause the outage.
	nodes []vtop.NodeName
	// lacks is set if the outage ends once some nodes are back.
	lacks shortfall
	// noMajority is set if too few voters are usable; transient if a failover is in progress; unknown if the
	// ranges probably take writes, but their holder has not confirmed it (I12).
	noMajority, transient, unknown bool
	// ranges are the names of the affected ranges.
	ranges []string
}

const takeOver, checkAgain = "a new leader to take over", "check again in a few seconds"

// outageOf returns why a range takes no writes, or nil if it takes them.
func (d Diagnosis) outageOf(r *fsm.Range) *outage {
	o := d.apparentOutage(r)
	if o == nil || !d.MayBeOutdated() {
		return o
	}
	return &outage{needs: "a check from a node that is not cut off", action: askElsewhere, nodes: lookup.Members(d.State),
		unknown: true, ranges: o.ranges}
}

const askElsewhere = "check the network, and ask another node with --endpoint"

// apparentOutage is outageOf for a survey that can be trusted.
func (d Diagnosis) apparentOutage(r *fsm.Range) *outage {
	holder := r.Lease.Holder
	state, _ := d.StateOf(r, d.LeaderReport(r))
	short := d.rangeShortfall(r)
	survivor, oneOfTwo := survivorOfTwo(r)
	o := &outage{nodes: []vtop.NodeName{holder}}
	switch {
	case oneOfTwo && !d.Alive(survivor):
		short = shortfall{1, []vtop.NodeName{survivor}}
		o.needs, o.action, o.nodes, o.noMajority = short.String(), d.remedy(short), short.from, true
		o.lacks = short
	case short.count > len(short.from):
		o.needs, o.action = "recovery, because too many replicas are lost", "see vtopctl range recover --help"
		if oneOfTwo {
			o.needs, o.action = "the remaining replica to take over", "if this persists, see vtopctl heal status"
			if d.State.Heal().Paused {
				o.action = "run vtopctl heal resume"
			}
		}
		o.noMajority, o.nodes = true, nil
		for _, v := range r.Voters() {
			if !v.CanVote() {
				o.nodes = append(o.nodes, v.Node)
			}
		}
	case short.count > 0 && len(d.fullAmong(short).from) == len(short.from):
		o.needs, o.action, o.nodes = "disk space on "+short.String(), d.freeSpace(short), short.from
	case short.count <= 0 && d.NoSpace(holder) && state == "serving":
		o.needs, o.action = "disk space", d.pruneFirst(fmt.Sprintf("delete topics or add space on %s", holder), holder)
	case short.count > 0 && d.connecting(r) >= short.count:
		o.needs, o.action, o.transient = takeOver, checkAgain, true
	case short.count > 0:
		o.needs, o.action, o.nodes, o.noMajority = short.String(), d.remedy(short), short.from, true
		o.lacks = short
		if i := slices.IndexFunc(short.from, d.Alive); i >= 0 && d.Damage(holder, r) != "" {
			o.needs += fmt.Sprintf(" (%s is running, but the leader has a damaged segment)", short.from[i])
		}
	case state == "serving":
		return nil
	case r.Started && d.Unreachable[holder] && d.Alive(holder) && d.Stuck[r.ID] == "":
		o.needs, o.unknown = fmt.Sprintf("%s, which is alive but did not answer this query in time", holder), true
		o.action = fmt.Sprintf("check again, or check the load and the admin address of %s", holder)
	case state == "unavailable":
		o.needs, o.action = "a leader", "see why with vtopctl lease show "+d.State.RangeName(r.ID)
	default:
		o.needs, o.action, o.transient = takeOver, checkAgain, true
	}
	o.ranges = []string{d.State.RangeName(r.ID)}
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

// rangeShortfall returns what a range lacks for a majority that acknowledges.
func (d Diagnosis) rangeShortfall(r *fsm.Range) shortfall {
	return shortfallOf(r, func(v fsm.Replica) bool { return d.acknowledges(r, v) })
}

// shortfallOf returns what a range lacks for a majority of usable voters. A lost voter counts for the size of the
// majority, but starting its node does not help (I10).
func shortfallOf(r *fsm.Range, usable func(fsm.Replica) bool) shortfall {
	voters := r.Voters()
	out := shortfall{count: len(voters)/2 + 1}
	for _, v := range voters {
		switch {
		case !v.CanVote():
		case usable(v):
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
func (d Diagnosis) acknowledges(r *fsm.Range, v fsm.Replica) bool {
	if !d.Alive(v.Node) || d.NoSpace(v.Node) {
		return false
	}
	leader := d.LeaderReport(r)
	if leader == nil {
		return true
	}
	f, reported := survey.Follower(leader, v)
	return !d.CutBetween(r.Lease.Holder, v.Node) && (!reported || f.State == "following")
}

// connecting counts the reachable voters that have not answered the range's leader yet, and have caused no error. A new
// leader of thousands of ranges may wait seconds for them.
func (d Diagnosis) connecting(r *fsm.Range) (count int) {
	for _, v := range r.Voters() {
		f, reported := survey.Follower(d.LeaderReport(r), v)
		if reported && f.State != "following" && f.Reason == "" && v.CanVote() && d.Alive(v.Node) && !d.NoSpace(v.Node) &&
			!d.CutBetween(r.Lease.Holder, v.Node) {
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
		return cmp.Or(cmp.Compare(lookup.Truth(a.transient), lookup.Truth(b.transient)), len(b.ranges)-len(a.ranges))
	})
	return out
}

// reason returns "it needs n2 or n4" or "they need n2 or n4".
func (o *outage) reason() string {
	return phrase.Plural(len(o.ranges), "it needs ", "they need ") + o.needs
}

// String names the first ranges, and what they need.
func (o *outage) String() string {
	if o.unknown {
		return fmt.Sprintf("the state of %s is unknown: %s", phrase.SomeOf(o.ranges), o.reason())
	}
	return fmt.Sprintf("%s %s no writes: %s", phrase.SomeOf(o.ranges), phrase.Plural(len(o.ranges), "takes", "take"),
		o.reason())
}

const seeRecover = "see vtopd recover --help"

// raftLacks returns the voters that this node needs for a Raft majority. Starting one without Raft data does not help.
func (d Diagnosis) raftLacks() shortfall {
	lost := d.VotersWithoutRaftData()
	isLost := func(name vtop.NodeName) bool { return slices.Contains(lost, name) }
	short := raftShortfall(d.Node, func(name vtop.NodeName) bool {
		return d.Locals[name] != nil && !d.CutBetween(d.Node.Self(), name) && !isLost(name)
	})
	short.from = slices.DeleteFunc(short.from, isLost)
	return short
}

// whyNoRaftLeader explains why no Raft leader is known, and returns the one thing to do.
func (d Diagnosis) whyNoRaftLeader() (reason, action string) {
	if other := d.NodeWithRaftLeader(); other != "" {
		return fmt.Sprintf("%s is cut off from the Raft leader", d.Node.Self()), fmt.Sprintf("ask %s with --endpoint", other)
	}
	lost, short := d.VotersWithoutRaftData(), d.raftLacks()
	if impossible := short.count > len(short.from); impossible && len(lost) > 0 {
		return fmt.Sprintf("Raft has no majority, because %s lost %s Raft data", phrase.AllOf(lookup.NodeNames(lost)),
			phrase.Plural(len(lost), "its", "their")), seeRecover
	}
	if short.count > 0 && len(short.from) > 0 {
		// Voters that may be running can have a majority without this node.
		if slices.ContainsFunc(short.from, func(n vtop.NodeName) bool { return d.Unreachable[n] || d.Locals[n] != nil }) {
			return fmt.Sprintf("%s reaches no Raft majority without %s", d.Node.Self(), short), d.remedy(short)
		}
		return fmt.Sprintf("Raft has no majority without %s", short), d.remedy(short)
	}
	lacking := raftShortfall(d.Node, func(n vtop.NodeName) bool {
		return d.Present(n) && !d.NoSpace(n) && !slices.Contains(lost, n) && !d.CutBetween(d.Node.Self(), n)
	})
	lacking.from = slices.DeleteFunc(lacking.from, func(n vtop.NodeName) bool { return !d.NoSpace(n) })
	if lacking.count = min(lacking.count, len(lacking.from)); lacking.count > 0 {
		return "Raft has no leader", "free disk space on " + lacking.String()
	}
	return "Raft is electing a leader", checkAgain
}
