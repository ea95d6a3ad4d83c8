package inspect

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Kinds of problems that make a replica unusable. A node reports the range as the subject, and the status
// appends the node.
const (
	kindQuarantined = "quarantined"
	kindFailed      = "replica_failed"
)

// whyUnusable returns a reason if the node reports its replica as failed, lost, quarantined, or idle while the
// range has a leader. Otherwise it returns "". For damaged segments, see damage.
func (p *picture) whyUnusable(node vtop.NodeName, r *fsm.Range) string {
	if problem, ok := p.problem(node, r, kindQuarantined, kindFailed); ok {
		return fmt.Sprintf("%s: %s", problem.Kind, problem.Message)
	}
	own, leader := p.ranges[node][r.ID], p.leader(r)
	if own == nil {
		return ""
	}
	idle := own.Role == "idle" && leader != nil && leader.Role == "leading"
	if !idle && own.Role != "failed" && own.Role != "lost" {
		return ""
	}
	return fmt.Sprintf("it is %s: %s", own.Role, cmp.Or(own.Reason, "its node gives no reason"))
}

// damage describes the damaged segments of the node's replica, or returns "" if no damage is known.
func (p *picture) damage(node vtop.NodeName, r *fsm.Range) string {
	problem, _ := p.problem(node, r, kindDamaged)
	return problem.Message
}

// problem returns the first problem of the given kinds that a node reports for its replica of a range.
func (p *picture) problem(node vtop.NodeName, r *fsm.Range, kinds ...string) (adminapi.Problem, bool) {
	local := p.locals[node]
	if local == nil {
		return adminapi.Problem{}, false
	}
	name := p.state.RangeName(r.ID)
	for _, problem := range local.Problems {
		if problem.Subject == name && slices.Contains(kinds, problem.Kind) {
			return problem, true
		}
	}
	return adminapi.Problem{}, false
}
