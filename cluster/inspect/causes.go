package inspect

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// urgency orders the kinds of problems so that causes come before their symptoms. Other kinds follow them.
var urgency = []string{
	kindFullDisk, kindNoRaftLeader, kindCertRefused, kindNetworkCut, kindDiskStalled, kindNodeDown, kindNodePending,
	kindNodeUnfit, kindReplicaLost, kindQuarantined, kindFailed, kindNoMajority, kindUnavailable, kindUnreadable,
	kindSetAside,
	kindDamaged, kindMetadataDiffers, kindCertExpired, kindNoCoordinator, kindUnderReplicated,
}

func rank(kind string) int {
	if i := slices.Index(urgency, kind); i >= 0 {
		return i
	}
	return len(urgency)
}

func sortProblems(problems []adminapi.Problem) {
	slices.SortStableFunc(problems, func(a, b adminapi.Problem) int { return rank(a.Kind) - rank(b.Kind) })
}

// cause is a root cause while symptoms are folded under it.
type cause struct {
	adminapi.Cause
	// nodes are those that it impairs. Symptoms on these nodes are attributed to it.
	nodes []vtop.NodeName
	// brief and action are for the first line of the status. Both are optional.
	brief, action string
}

// causes are ordered by urgency.
type causes []*cause

// fold lists a symptom under the first cause that impairs one of the nodes. A symptom that no cause explains becomes a
// cause itself.
func (cs *causes) fold(symptom *cause, nodes []vtop.NodeName) {
	for _, c := range *cs {
		if slices.ContainsFunc(nodes, func(n vtop.NodeName) bool { return slices.Contains(c.nodes, n) }) {
			c.Symptoms = append(c.Symptoms, symptom.Message)
			return
		}
	}
	*cs = append(*cs, symptom)
}

// rootCauses condenses the sorted problems and the outages into a short list.
func (p *picture) rootCauses(problems []adminapi.Problem, outages []*outage) (out causes) {
	var symptoms [][]adminapi.Problem
	for _, group := range p.groupProblems(withoutUnreadableSymptoms(problems)) {
		switch first := group[0]; first.Kind {
		case kindNoMajority, kindUnavailable: // the outages cover them
		case kindUnderReplicated, kindNoCoordinator, kindRepairStuck:
			symptoms = append(symptoms, group)
		case kindNodeUnfit:
			if p.condition(vtop.NodeName(first.Node)) != adminapi.NodeCutOff { // otherwise network_cut covers it
				out = append(out, p.causeOf(group))
			}
		default:
			out = append(out, p.causeOf(group))
		}
	}
	for _, o := range outages {
		out.fold(&cause{Cause: adminapi.Cause{Kind: kindUnavailable, Message: o.String(), Hint: o.action}}, o.nodes)
	}
	for _, group := range symptoms {
		out.fold(p.causeOf(group), p.nodesBehind(group[0]))
	}
	slices.SortStableFunc(out, func(a, b *cause) int { return rank(a.Kind) - rank(b.Kind) })
	return out
}

// groupProblems groups the problems that one line can describe, and keeps their order.
func (p *picture) groupProblems(problems []adminapi.Problem) (groups [][]adminapi.Problem) {
	index := map[[2]string]int{}
	for _, problem := range problems {
		key := [2]string{problem.Kind, problem.Node}
		switch problem.Kind {
		case kindNodeDown:
			key[1] = p.condition(vtop.NodeName(problem.Node))
		case kindCertEnding: // certificates that were issued together expire together
			key[1] = ""
		case kindRebalancing, kindUnreadExpiring: // each group needs its own action
			key[1] = problem.Message
		}
		if _, ok := index[key]; !ok {
			index[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], problem)
	}
	return groups
}

// nodesBehind returns the nodes whose problems would explain a symptom.
func (p *picture) nodesBehind(symptom adminapi.Problem) (out []vtop.NodeName) {
	switch symptom.Kind {
	case kindUnderReplicated:
		for r := range p.state.Ranges() {
			for _, v := range r.Voters() {
				if !slices.Contains(out, v.Node) && (!v.CanVote() || !p.present(v.Node)) {
					out = append(out, v.Node)
				}
			}
		}
		return out
	case kindNoCoordinator:
		return slices.DeleteFunc(members(p.state), p.alive)
	}
	return []vtop.NodeName{vtop.NodeName(symptom.Node)}
}

// causeOf describes a group of problems of one kind.
func (p *picture) causeOf(group []adminapi.Problem) *cause {
	first, node := group[0], vtop.NodeName(group[0].Node)
	c := &cause{Cause: adminapi.Cause{Kind: first.Kind, Message: first.Subject + ": " + first.Message, Hint: first.Hint}}
	if len(group) > 1 {
		c.Message += fmt.Sprintf(" (and %d more like this)", len(group)-1)
	}
	switch first.Kind {
	case kindNoRaftLeader:
		c.Message, c.nodes = first.Message, append(members(p.state), "") // it also explains ranges without a holder
	case kindNetworkCut:
		c.Message, c.nodes = "the network is cut: "+first.Message, p.cutNodes()
		c.brief = fmt.Sprintf("%s cannot reach %s", c.nodes[0], anyOf(p.reachOf(c.nodes[0]).missedBy))
		c.action = "repair the network between the nodes"
	case kindNodeDown:
		p.explainAbsent(c, group)
	case kindReplicaLost:
		p.explainLost(c, group)
	case kindFullDisk:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("the disk of %s is full", node)
		c.Message, c.action = c.brief+": "+first.Message, "delete topics or add space"
		if p.unstarted[node] != nil {
			c.action = "free disk space there"
		}
	case kindDiskStalled:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("the disk of %s does not complete writes", node)
		c.action = "check the disk and the kernel log"
	case kindNodePending:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("%s was started with an unknown data directory", node)
		c.action = "see below"
	case kindNodeUnfit, kindCertRefused, kindQuarantined, kindFailed:
		c.nodes = []vtop.NodeName{node}
	case kindUnderReplicated, kindNoCoordinator, kindRebalancing, kindUnreadExpiring:
		c.Message = first.Message
	case kindRepairStuck:
		if len(group) > 1 {
			c.Message = fmt.Sprintf("%d repairs on %s are waiting; the first: %s", len(group), node, first.Message)
		}
	}
	return c
}

// explainAbsent describes nodes that are all down, or all unreachable.
func (p *picture) explainAbsent(c *cause, group []adminapi.Problem) {
	for _, problem := range group {
		c.nodes = append(c.nodes, vtop.NodeName(problem.Node))
	}
	condition := p.condition(c.nodes[0])
	c.brief = fmt.Sprintf("%s %s %s", allOf(nodeNames(c.nodes)), plural(len(group), "is", "are"), condition)
	c.action = p.remedy(shortfall{len(c.nodes), c.nodes})
	c.Message = c.brief + ": vtopd is not running"
	if condition == adminapi.NodeUnreachable {
		c.Message = fmt.Sprintf("%s from %s, which reaches %s", c.brief, p.node.Self(), p.reachedFromHere())
	}
}

func (p *picture) reachedFromHere() string {
	reached := slices.DeleteFunc(members(p.state), func(n vtop.NodeName) bool {
		return n == p.node.Self() || p.locals[n] == nil
	})
	if len(reached) == 0 {
		return "no other node"
	}
	return someOf(nodeNames(reached))
}

// filesGone matches the reasons for a lost replica that mean that none of its files is left. It only affects wording.
var filesGone = regexp.MustCompile(`directory.* (is missing|is gone)`)

// explainLost describes the lost replicas of one node, and how far their rebuild is.
func (p *picture) explainLost(c *cause, group []adminapi.Problem) {
	first, node := group[0], vtop.NodeName(group[0].Node)
	what := "files are gone or incomplete"
	if filesGone.MatchString(first.Message) {
		what = "files are gone"
	}
	b := p.rebuildOn(node)
	rebuilding := fmt.Sprintf("rebuilding, %d done", b.done)
	progress := rebuilding
	c.Hint, c.action = "nothing; vtopctl repair list shows the progress", "no action is needed"
	switch {
	case b.blocked > 0:
		progress = fmt.Sprintf("%d cannot be rebuilt without a majority", b.blocked)
		c.Hint, c.action = "vtopctl lease list --unavailable shows what these ranges need", ""
	case !p.present(node):
		progress, c.action = "the rebuild waits for the node", fmt.Sprintf("bring %s back", node)
		c.Hint = fmt.Sprintf("%s, or run vtopctl node replace %s OTHER", c.action, node)
	case p.state.Heal().Paused && b.running == 0:
		progress, c.action = "healing is paused", "run vtopctl heal resume"
		c.Hint = c.action
	}
	if progress != rebuilding && b.done > 0 {
		b.total -= b.done
		progress += fmt.Sprintf(" (%d more already rebuilt)", b.done)
	}
	c.Message = fmt.Sprintf("%s on %s: %s; %s", counted(b.total, "range"), node, what, progress)
	c.nodes, c.brief = []vtop.NodeName{node}, c.Message
	c.Symptoms = []string{plural(len(group), "", "for example, ") + first.Subject + ": " + first.Message}
}

// rebuildProgress counts the ranges whose replica on one node was lost.
type rebuildProgress struct{ total, done, running, blocked int }

// rebuildOn counts a range as done if its replica was rebuilt since the node last started. The metadata keeps only
// fsm.MaxEndedRepairs finished repairs; older ones drop out of both done and total.
func (p *picture) rebuildOn(name vtop.NodeName) (out rebuildProgress) {
	node, known := p.state.Node(name)
	last := map[vtop.Range]*fsm.RepairJob{}
	for j := range p.state.Repairs() {
		if known && j.Destination == name && j.Replace == name && (j.Active() || j.UpdatedAt >= node.RegisteredAt) {
			last[j.Range] = j
		}
	}
	for r := range p.state.RangesOf(name) {
		j := last[r.ID]
		lost := slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == name && rep.Lost != "" })
		if !lost && j == nil {
			continue
		}
		out.total++
		switch {
		case lost && p.rangeShortfall(r).count > 0:
			out.blocked++
		case j != nil && j.Active():
			out.running++
		case !lost:
			out.done++
		}
	}
	return out
}

// summary is the first line of the status: whether anything is unavailable, what exactly, and the one thing to do.
func (p *picture) summary(s *adminapi.Status, outages []*outage, found causes) string {
	blocked := s.Counts.Ranges - s.Counts.RangesServing
	impact := fmt.Sprintf("%d ranges take no writes", blocked)
	if blocked == 1 {
		impact = outages[0].ranges[0] + " takes no writes"
	}
	isolation, isolated := p.isolation()
	switch {
	case s.RaftLeader == "" && (p.mayBeOutdated() ||
		raftShortfall(p.node, func(n vtop.NodeName) bool { return p.unreachable[n] }).count <= 0):
		// Other nodes have a Raft leader, or may have one on their side of the network. The leases may have moved.
		reason, action := p.whyNoRaftLeader()
		return withAction("Availability is unknown: "+reason, action)
	case isolated && len(outages) > 0:
		if isolation.node != p.node.Self() {
			return fmt.Sprintf("Availability is unknown: the Raft leader %s. Repair the network between the nodes", isolation)
		}
		return withAction("Availability is unknown: "+isolation.String(), askElsewhere)
	case s.RaftLeader == "":
		if blocked == 0 {
			impact = fmt.Sprintf("Writes stop within %s", p.node.LeaseTime())
		}
		reason, action := p.whyNoRaftLeader()
		return withAction(impact+": "+reason, action)
	case len(outages) > 0 && outages[0].unknown:
		o := outages[0]
		return withAction(fmt.Sprintf("Availability of %s is unknown: %s", counted(len(o.ranges), "range"), o.reason()),
			o.action)
	case len(outages) == 1:
		return withAction(impact+": "+outages[0].reason(), outages[0].action)
	case len(outages) > 1:
		o, n := outages[0], len(outages[0].ranges)
		return withAction(fmt.Sprintf("%s: %d of them %s %s", impact, n, plural(n, "needs", "need"), o.needs), o.action)
	}
	for _, problem := range s.Problems {
		if problem.Kind == kindUnreadable {
			return fmt.Sprintf("Consumers of %s are stuck at a damaged segment: see below", problem.Subject)
		}
	}
	const available = "All ranges take writes. "
	switch {
	case len(found) == 0:
		return available + "No problems"
	case found[0].action != "":
		return withAction(available+"Degraded: "+found[0].brief, found[0].action)
	}
	return available + "Degraded: see the " + plural(len(found), "problem", "problems") + " below"
}

// notReadySummary is the first line on a node that has not caught up, and so knows nothing about the ranges (I12).
func notReadySummary(n operable, s *adminapi.Status) string {
	if s.ClusterID == "" {
		return fmt.Sprintf("Availability is unknown: %s is in no cluster yet", n.Self())
	}
	short := raftShortfall(n, func(name vtop.NodeName) bool { return name == n.Self() })
	if s.RaftLeader == "" && short.count > 0 && len(short.from) > 0 {
		full := slices.DeleteFunc(slices.Clone(short.from), func(name vtop.NodeName) bool {
			return !slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool { return p.Node == string(name) })
		})
		if need := short.count - (len(short.from) - len(full)); need > 0 {
			return fmt.Sprintf("Availability is unknown: %s is waiting for a Raft majority. Free disk space on %s",
				n.Self(), shortfall{need, full})
		}
		return fmt.Sprintf("Availability is unknown: %s is waiting for a Raft majority. Check that it can reach vtopd on %s",
			n.Self(), short)
	}
	return fmt.Sprintf("%s is not ready: %s", n.Self(), s.Reason)
}
