package diagnosis

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// urgency orders the kinds of problems so that causes come before their symptoms. Other kinds follow them.
var urgency = []string{
	kind.OtherCluster,
	kind.FullDisk, kind.NoRaftLeader, kind.CertRefused, kind.NetworkCut, kind.DiskStalled, kind.NodeDown, kind.NodePending,
	kind.NodeUnfit, kind.ReplicaLost, kind.Quarantined, kind.Failed, kind.NoMajority, kind.Unavailable, kind.Unreadable,
	kind.KafkaUnreachable, kind.SetAside, kind.SlowDisk,
	kind.Damaged, kind.MetadataDiffers, kind.CertExpired, kind.NoCoordinator, kind.DrainStuck, kind.MoveStuck,
	kind.FactorStuck, kind.HealStuck, kind.UnderReplicated, kind.Backlog,
}

func rank(kind string) int {
	if i := slices.Index(urgency, kind); i >= 0 {
		return i
	}
	return len(urgency)
}

func SortProblems(problems []adminapi.Problem) {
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
func (d Diagnosis) rootCauses(problems []adminapi.Problem, outages []*outage) (out causes) {
	var symptoms [][]adminapi.Problem
	for _, group := range d.groupProblems(withoutUnreadableSymptoms(problems)) {
		switch first := group[0]; first.Kind {
		case kind.NoMajority, kind.Unavailable: // the outages cover them
		case kind.UnderReplicated, kind.NoCoordinator, kind.RepairStuck, kind.HealStuck:
			symptoms = append(symptoms, group)
		case kind.Backlog:
			if len(out) > 0 && out[0].Kind == kind.NoRaftLeader { // then requests wait at any load
				symptoms = append(symptoms, group)
			} else {
				out = append(out, d.causeOf(group))
			}
		case kind.NodeUnfit:
			if d.Condition(vtop.NodeName(first.Node)) != adminapi.NodeCutOff { // otherwise network_cut covers it
				out = append(out, d.causeOf(group))
			}
		default:
			out = append(out, d.causeOf(group))
		}
	}
	for _, o := range outages {
		out.fold(&cause{Cause: adminapi.Cause{Kind: kind.Unavailable, Message: o.String(), Hint: o.action}}, o.nodes)
	}
	for _, group := range symptoms {
		out.fold(d.causeOf(group), d.nodesBehind(group[0]))
	}
	slices.SortStableFunc(out, func(a, b *cause) int { return rank(a.Kind) - rank(b.Kind) })
	return out
}

// groupProblems groups the problems that one line can describe, and keeps their order.
func (d Diagnosis) groupProblems(problems []adminapi.Problem) (groups [][]adminapi.Problem) {
	index := map[[2]string]int{}
	for _, problem := range problems {
		key := [2]string{problem.Kind, problem.Node}
		switch problem.Kind {
		case kind.NodeDown:
			key[1] = d.Condition(vtop.NodeName(problem.Node))
		case kind.OtherCluster: // several nodes meet the same cluster
			key[1] = ""
		case kind.ImportStuck: // all nodes read the same source
			key[1] = problem.Hint
		case kind.LettersStuck: // all leaders write to the same topic
			key[1] = problem.Hint
		case kind.GroupType: // each group needs its own action
			key[1] = problem.Subject + problem.Hint
		case kind.MembersWait: // a limit of the cluster stops many groups on all nodes
			key[1] = ""
		case kind.Backlog: // a client loads all nodes in the same way
			key[1] = problem.Hint
		case kind.CertEnding: // certificates that were issued together expire together
			key[1] = ""
		case kind.KafkaUnreachable: // one line for each listener
			key[1] = problem.Subject
		case kind.Rebalancing, kind.UnreadExpiring, kind.TransactionOpen, kind.ImportBehind, kind.ImportEarly:
			// each needs its own action
			key[1] = problem.Message
		case kind.DrainStuck, kind.HealStuck, kind.MoveStuck, kind.FactorStuck: // and so does each obstacle
			key[1] += problem.Message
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
func (d Diagnosis) nodesBehind(symptom adminapi.Problem) (out []vtop.NodeName) {
	switch symptom.Kind {
	case kind.UnderReplicated:
		for r := range d.State.Ranges() {
			for _, v := range r.Voters() {
				if !slices.Contains(out, v.Node) && (!v.CanVote() || !d.Present(v.Node)) {
					out = append(out, v.Node)
				}
			}
		}
		return out
	case kind.NoCoordinator:
		return slices.DeleteFunc(lookup.Members(d.State), d.Alive)
	}
	return []vtop.NodeName{vtop.NodeName(symptom.Node)}
}

// causeOf describes a group of problems of one kind.
func (d Diagnosis) causeOf(group []adminapi.Problem) *cause {
	first, node := group[0], vtop.NodeName(group[0].Node)
	c := &cause{Cause: adminapi.Cause{Kind: first.Kind, Message: first.Subject + ": " + first.Message, Hint: first.Hint}}
	if len(group) > 1 {
		c.Message += fmt.Sprintf(" (and %d more like this)", len(group)-1)
	}
	switch first.Kind {
	case kind.NoRaftLeader:
		c.Message, c.nodes = first.Message, append(lookup.Members(d.State), "") // it also explains ranges without a holder
	case kind.NetworkCut:
		c.Message, c.nodes = "the network is cut: "+first.Message, d.CutNodes()
		c.brief = fmt.Sprintf("%s cannot reach %s", c.nodes[0], phrase.AnyOf(d.ReachOf(c.nodes[0]).MissedBy))
		c.action = "repair the network between the nodes"
	case kind.NodeDown:
		d.explainAbsent(c, group)
	case kind.ReplicaLost:
		d.explainLost(c, group)
	case kind.FullDisk:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("the disk of %s is full", node)
		c.Message, c.action = c.brief+": "+first.Message, d.pruneFirst("delete topics or add space", node)
		if d.Unstarted[node] != nil {
			c.action = "free disk space there"
		}
	case kind.DiskStalled:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("the disk of %s does not complete writes", node)
		c.action = "check the disk and the kernel log"
	case kind.SlowDisk:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("the disk of %s is slow", node)
		c.Message, c.action = c.brief+": "+first.Message, "check that disk"
	case kind.Backlog:
		c.brief, c.action = "clients change the metadata faster than the cluster can store it", "see below"
	case kind.NodePending:
		c.nodes, c.brief = []vtop.NodeName{node}, fmt.Sprintf("%s was started with an unknown data directory", node)
		c.action = "see below"
	case kind.NodeUnfit, kind.CertRefused, kind.Quarantined, kind.Failed:
		c.nodes = []vtop.NodeName{node}
	case kind.UnderReplicated, kind.NoCoordinator, kind.Rebalancing, kind.UnreadExpiring, kind.TransactionOpen:
		c.Message = first.Message
	case kind.DrainStuck, kind.MoveStuck, kind.FactorStuck:
		c.Message, c.brief, c.action = first.Subject+" "+first.Message, first.Subject+" cannot go on", "see below"
	case kind.HealStuck: // as a symptom, it has no hint of its own
		c.Message = phrase.WithAction(first.Subject+" "+first.Message, first.Hint)
	case kind.RepairStuck:
		if len(group) > 1 {
			c.Message = fmt.Sprintf("%d repairs on %s are waiting; the first: %s", len(group), node, first.Message)
		}
	}
	return c
}

// explainAbsent describes nodes that are all down, or all unreachable.
func (d Diagnosis) explainAbsent(c *cause, group []adminapi.Problem) {
	for _, problem := range group {
		c.nodes = append(c.nodes, vtop.NodeName(problem.Node))
	}
	condition := d.Condition(c.nodes[0])
	c.brief = fmt.Sprintf("%s %s %s", phrase.AllOf(lookup.NodeNames(c.nodes)), phrase.Plural(len(group), "is", "are"),
		condition)
	c.action = d.remedy(shortfall{len(c.nodes), c.nodes})
	c.Message = c.brief + ": vtopd is not running"
	if condition == adminapi.NodeUnreachable {
		c.Message = fmt.Sprintf("%s from %s, which reaches %s", c.brief, d.Node.Self(), d.reachedFromHere())
	}
}

func (d Diagnosis) reachedFromHere() string {
	reached := slices.DeleteFunc(lookup.Members(d.State), func(n vtop.NodeName) bool {
		return n == d.Node.Self() || d.Locals[n] == nil
	})
	if len(reached) == 0 {
		return "no other node"
	}
	return phrase.SomeOf(lookup.NodeNames(reached))
}

// explainLost describes the lost replicas of one node, and how far their rebuild is.
func (d Diagnosis) explainLost(c *cause, group []adminapi.Problem) {
	first, node := group[0], vtop.NodeName(group[0].Node)
	b := d.rebuildOn(node)
	rebuilding := fmt.Sprintf("rebuilding, %d done", b.done)
	progress := rebuilding
	c.Hint, c.action = "nothing; vtopctl repair list shows the progress", "no action is needed"
	switch {
	case b.blocked > 0:
		progress = fmt.Sprintf("%d cannot be rebuilt without a majority", b.blocked)
		c.Hint, c.action = "vtopctl lease list --unavailable shows what these ranges need", ""
	case !d.Present(node):
		progress, c.action = "the rebuild waits for the node", fmt.Sprintf("bring %s back", node)
		c.Hint = fmt.Sprintf("%s, or run vtopctl node replace %s OTHER", c.action, node)
	case d.State.Heal().Paused && b.running == 0:
		progress, c.action = "healing is paused", "run vtopctl heal resume"
		c.Hint = c.action
	}
	if progress != rebuilding && b.done > 0 {
		b.total -= b.done
		progress += fmt.Sprintf(" (%d more already rebuilt)", b.done)
	}
	c.Message = fmt.Sprintf("%s on %s: files are gone or incomplete; %s", phrase.Counted(b.total, "range"), node, progress)
	c.nodes, c.brief = []vtop.NodeName{node}, c.Message
	c.Symptoms = []string{phrase.Plural(len(group), "", "for example, ") + first.Subject + ": " + first.Message}
}

// rebuildProgress counts the ranges whose replica on one node was lost.
type rebuildProgress struct{ total, done, running, blocked int }

// rebuildOn counts a range as done if its replica was rebuilt since the node last started. The metadata keeps only
// fsm.MaxEndedRepairs finished repairs; older ones drop out of both done and total.
func (d Diagnosis) rebuildOn(name vtop.NodeName) (out rebuildProgress) {
	node, known := d.State.Node(name)
	last := map[vtop.Range]*fsm.RepairJob{}
	for j := range d.State.Repairs() {
		if known && j.Destination == name && j.Replace == name && (j.Active() || j.UpdatedAt >= node.RegisteredAt) {
			last[j.Range] = j
		}
	}
	for r := range d.State.RangesOf(name) {
		j := last[r.ID]
		lost := slices.ContainsFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == name && rep.Lost != "" })
		if !lost && j == nil {
			continue
		}
		out.total++
		switch {
		case lost && d.rangeShortfall(r).count > 0:
			out.blocked++
		case j != nil && j.Active():
			out.running++
		case !lost:
			out.done++
		}
	}
	return out
}
