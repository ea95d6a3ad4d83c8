package inspect

import (
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The status and the metrics about the requests that wait for the Raft group at this node's gate.

// wayWords has what the requests of each way are called, what their subjects are, and how a client sends fewer.
var wayWords = map[admit.Way]struct{ requests, subject, remedy string }{
	admit.Commits:          {"offset commits", "group", "commit less often, or only the offsets that have changed"},
	admit.Joins:            {"joins and leaves", "group", "stay in its groups for longer"},
	admit.Acknowledgements: {"acknowledgements", "share group", "acknowledge more records at a time"},
	admit.Transactions:     {"transactions", "transactional id", "use fewer and longer transactions"},
	admit.ProducerIDs:      {"starts of producers", "", "keep its producers open"},
	admit.Admin:            {"admin requests", "group", "create fewer topics, or send fewer changes at a time"},
}

// gateReport leaves out the backlog while there is no Raft leader. Requests then wait at any load, so no client is the
// cause.
func gateReport(n *cluster.Node) admit.Report {
	r := n.Admissions()
	if _, known := n.RaftLeader(); !known {
		r.Backlog = nil
	}
	return r
}

func backlogProblems(b *admit.Backlog) []adminapi.Problem {
	if b == nil {
		return nil
	}
	words := wayWords[b.Way]
	message := fmt.Sprintf("%s %s for the Raft group, which needs %s to catch up", phrase.Counted(b.Requests, "request"),
		phrase.Plural(b.Requests, "waits", "wait"), b.CatchUp.Round(100*time.Millisecond))
	if b.Refusing {
		message += ", and more are refused"
	}
	message += fmt.Sprintf(". %d%% of the work is %s of %s", b.Percent, words.requests, senderOf(b, words.subject))
	if b.Behind != "" {
		message += fmt.Sprintf(". %s applies the metadata more slowly than the other nodes, and sets the pace", b.Behind)
	}
	return []adminapi.Problem{{Kind: kind.Backlog, Subject: "metadata backlog", Message: message,
		Hint: fmt.Sprintf("make that client %s. Smaller requests, other users and failovers do not wait for it",
			words.remedy)}}
}

// senderOf names the client that sends most of the work. Its texts are the client's own, so they are quoted and cut.
func senderOf(b *admit.Backlog, subject string) string {
	parts := []string{fmt.Sprintf("%.100q", b.User)}
	if b.ClientID.All > 0 {
		parts = append(parts, "with "+oneOf(b.ClientID, "client id"))
	}
	if b.Host.All > 0 {
		parts = append(parts, "at "+oneOf(b.Host, "host"))
	}
	if b.Subject.All > 0 {
		parts = append(parts, "in "+oneOf(b.Subject, subject))
	}
	return strings.Join(parts, ", ")
}

func oneOf(t admit.Top, noun string) string {
	switch {
	case t.All == 1:
		return fmt.Sprintf("the %s %.100q", noun, t.Name)
	case t.Most:
		return fmt.Sprintf("%s, mostly %.100q", phrase.Counted(t.All, noun), t.Name)
	}
	return fmt.Sprintf("%s such as %.100q", phrase.Counted(t.All, noun), t.Name)
}

var (
	descAdmissions = desc("metadata_requests_total",
		"Requests of clients that change the metadata, by their way and whether they were admitted or refused.",
		"way", "result")
	descBacklogShare = desc("metadata_backlog_top_share",
		"Share of the backlog that its busiest user has in one way; absent without a backlog. The labels client_id, "+
			"host and subject (a group or a transactional id) are empty unless one value has most of that.",
		"way", "user", "client_id", "host", "subject")
)

func (c *Collector) collectBacklog(out scrape) {
	r := gateReport(c.node)
	out.gauge("metadata_backlog_seconds", r.CatchUp.Seconds(),
		"Time that the Raft group needs for the requests of clients that wait at this node.")
	for way, counts := range r.Counts {
		for result, n := range map[string]uint64{"admitted": counts.Admitted, "refused": counts.Refused} {
			out <- prometheus.MustNewConstMetric(descAdmissions, prometheus.CounterValue, float64(n), string(way), result)
		}
	}
	if b := r.Backlog; b != nil {
		out <- prometheus.MustNewConstMetric(descBacklogShare, prometheus.GaugeValue, float64(b.Percent)/100, string(b.Way),
			groupLabel(b.User), labelIfMost(b.ClientID), labelIfMost(b.Host), labelIfMost(b.Subject))
	}
}

// labelIfMost leaves out a mere example, which would begin a new series with each scrape.
func labelIfMost(t admit.Top) string {
	if !t.Most {
		return ""
	}
	return groupLabel(t.Name)
}
