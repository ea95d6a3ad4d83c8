package diagnosis

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// summary is the first line of the status: whether anything is unavailable, what exactly, and the one thing to do.
func (d Diagnosis) summary(s *adminapi.Status, outages []*outage, found causes) string {
	blocked := s.Counts.Ranges - s.Counts.RangesServing
	impact := fmt.Sprintf("%d ranges take no writes", blocked)
	if blocked == 1 {
		impact = outages[0].ranges[0] + " takes no writes"
	}
	isolation, isolated := d.Isolation()
	switch {
	case s.RaftLeader == "" && (d.MayBeOutdated() ||
		raftShortfall(d.Node, func(n vtop.NodeName) bool { return d.Unreachable[n] }).count <= 0):
		// Other nodes have a Raft leader, or may have one on their side of the network. The leases may have moved.
		reason, action := d.whyNoRaftLeader()
		return phrase.WithAction("Availability is unknown: "+reason, action)
	case isolated && len(outages) > 0:
		if isolation.Node != d.Node.Self() {
			return fmt.Sprintf("Availability is unknown: the Raft leader %s. Repair the network between the nodes", isolation)
		}
		return phrase.WithAction("Availability is unknown: "+isolation.String(), askElsewhere)
	case s.RaftLeader == "":
		if blocked == 0 {
			impact = fmt.Sprintf("Writes stop within %s", d.Node.LeaseTime())
		}
		reason, action := d.whyNoRaftLeader()
		return phrase.WithAction(impact+": "+reason, d.remedyForAll(d.raftLacks(), action, outages))
	case len(outages) > 0 && outages[0].unknown:
		o := outages[0]
		return phrase.WithAction(fmt.Sprintf("Availability of %s is unknown: %s", phrase.Counted(len(o.ranges), "range"),
			o.reason()),
			o.action)
	case len(outages) == 1:
		return phrase.WithAction(impact+": "+outages[0].reason(), outages[0].action)
	case len(outages) > 1:
		o, n := outages[0], len(outages[0].ranges)
		action := o.action
		if o.lacks.count < len(o.lacks.from) { // the choice matters for the other ranges
			action = d.remedyForAll(o.lacks, action, outages)
		}
		return phrase.WithAction(fmt.Sprintf("%s: %d of them %s %s", impact, n, phrase.Plural(n, "needs", "need"), o.needs),
			action)
	}
	for _, problem := range s.Problems {
		if problem.Kind == kind.Unreadable {
			return fmt.Sprintf("Consumers of %s are stuck at a damaged segment: see below", problem.Subject)
		}
		if problem.Kind == kind.KafkaUnreachable {
			return fmt.Sprintf("Clients may not reach %s: no other node can connect to its Kafka address. See below",
				problem.Node)
		}
	}
	const available = "All ranges take writes. "
	switch {
	case len(found) == 0:
		return available + "No problems"
	case found[0].action != "":
		return phrase.WithAction(available+"Degraded: "+found[0].brief, found[0].action)
	}
	return available + "Degraded: see the " + phrase.Plural(len(found), "problem", "problems") + " below"
}

// NotReadySummary is the first line on a node that has not caught up, and so knows nothing about the ranges (I12).
func NotReadySummary(n survey.Node, s *adminapi.Status) string {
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
