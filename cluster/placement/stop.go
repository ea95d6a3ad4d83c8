package placement

import (
	"fmt"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Member is a voter of a range or of the metadata.
type Member struct {
	Node vtop.NodeName
	// Fit: the voter is alive, healthy and caught up, so it counts for the majority while the other node is
	// stopped.
	Fit bool
	// Unknown: it could not be determined whether the voter is fit. Fit is then false.
	Unknown bool
	// Why is the reason why the voter is not fit, or why that is unknown.
	Why string
}

// Quorum is a range, or the metadata, with all its voters.
type Quorum struct {
	// Subject is its name in messages.
	Subject string
	Voters  []Member
}

// Obstacle is a reason not to stop a node.
type Obstacle struct {
	Subject string
	Message string
}

// SafeToStop returns the reasons not to stop a node. It is safe to stop if in every quorum of the node the other
// fit voters are a majority of all voters. reasons are the quorums that would lose their majority. unknown are
// the quorums for which this can't be determined; they don't count as safe (I12). The node can be stopped if both
// are empty.
func SafeToStop(node vtop.NodeName, quorums []Quorum) (reasons, unknown []Obstacle) {
	for _, q := range quorums {
		need := len(q.Voters)/2 + 1
		votes, fit, maybe := false, 0, 0
		var why []string
		for _, m := range q.Voters {
			switch {
			case m.Node == node:
				votes = true
				continue
			case m.Fit:
				fit++
				continue
			case m.Unknown:
				maybe++
			}
			why = append(why, fmt.Sprintf("%s: %s", m.Node, m.Why))
		}
		if !votes || fit >= need {
			continue
		}
		o := Obstacle{Subject: q.Subject,
			Message: fmt.Sprintf("needs %d of its %s, but without %s only %d would be available", need,
				phrase.Counted(len(q.Voters), "voter"), node, fit)}
		if len(why) > 0 {
			o.Message += " (" + strings.Join(why, "; ") + ")"
		}
		if fit+maybe >= need {
			unknown = append(unknown, o)
		} else {
			reasons = append(reasons, o)
		}
	}
	return reasons, unknown
}
