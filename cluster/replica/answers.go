package replica

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
)

// answerOf converts a voter's response to a protocol.Answer.
func answerOf(id vtop.ReplicaID, epoch vtop.Epoch, a promised) protocol.Answer {
	out := protocol.Answer{Replica: id, Epoch: epoch}
	if a.err != nil {
		out.Refusal = refusalOf(epoch, a)
		return out
	}
	out.End, out.Last = a.end, epochAt(a.runs, a.end-1)
	return out
}

// refusalOf converts an error, which may come from another node, to a protocol.Refusal. The new lease holder gives up
// its epoch only if the voter reports that it already knows this epoch or a higher one.
func refusalOf(epoch vtop.Epoch, a promised) *protocol.Refusal {
	var own *protocol.Refusal
	if errors.As(a.err, &own) {
		return own
	}
	r := &protocol.Refusal{Code: protocol.Behind, Asked: epoch, Epoch: a.epoch, Detail: a.err.Error()}
	switch {
	case errors.Is(a.err, vtop.ErrFenced) && a.epoch >= epoch:
		r.Code = protocol.Promised
	case errors.Is(a.err, vtop.ErrReplicaLost), errors.Is(a.err, vtop.ErrDamaged):
		r.Code = protocol.ReplicaLost
	}
	return r
}

// explainLocked records for operators why a range is not served yet.
func (p *promoter) explainLocked(pr *promotion) {
	why := pr.choice.Why
	if why == "" {
		why = pr.why
	} else if pr.why != "" && pr.choice.Step == protocol.StepWait {
		why += "; " + pr.why
	}
	switch pr.choice.Step {
	case protocol.StepBelowFloor, protocol.StepConflict:
		why += "; the missing records may be on " + pr.others()
		if pr.tries == 1 {
			p.engine.log.Error("range stays unavailable", "range", p.engine.name(pr.r), "epoch", pr.lease.Epoch, "reason", why)
		}
	case protocol.StepWait:
		for _, a := range pr.choice.Refused {
			why += fmt.Sprintf("; replica %d: %v", a.Replica, a.Refusal)
		}
	}
	pr.slot.mu.Lock()
	if pr.slot.promotion == pr {
		pr.slot.becomeLocked(RolePromoting, why)
	}
	pr.slot.mu.Unlock()
}

// forgetPromotion detaches a promotion whose lease has moved, so that its late results no longer change the slot.
func (s *slot) forgetPromotion() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.promotion == nil {
		return
	}
	s.promotion = nil
	if s.role == RolePromoting {
		s.stepBackLocked("the lease moved before its epoch had started")
	}
}

// others lists the voters that have not promised, with their nodes.
func (pr *promotion) others() string {
	var voters []string
	for _, id := range pr.choice.Missing {
		voters = append(voters, fmt.Sprintf("replica %d on %q (no answer)", id, pr.nodes[id]))
	}
	for _, a := range pr.choice.Refused {
		voters = append(voters, fmt.Sprintf("replica %d on %q (%v)", a.Replica, pr.nodes[a.Replica], a.Refusal))
	}
	return cmp.Or(strings.Join(voters, ", "), "none of the remaining voters")
}
