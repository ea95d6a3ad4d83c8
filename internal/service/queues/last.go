package queues

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
)

// A record that crashes its consumer fails together with all that the member holds, from all nodes. So they reach their
// last delivery together, and a member must hold nothing else during one: any other record may crash it again. A
// session sees to that on its node, and its share.Turn among the nodes.

// lookEvery is the time between two looks at the stored progress, while that has no suspects.
const lookEvery = 100 * time.Millisecond

// suspects is the state of those rules in one session. session.mu guards it.
type suspects struct {
	turn   share.Turn
	looked time.Time
	// yields says that the last response had suspects. Other records then go first, so that suspects don't block them.
	yields bool
	// held is the queue whose last delivery the member holds, and heldAt when it got that.
	held   *queue
	heldAt time.Time
}

// plan returns the kinds of records that the member may get now from some ranges, in the order in which to try them.
func (r *Request) plan(st *fsm.State, ranges []vtop.Range, now time.Time) []share.Kinds {
	se := r.session
	se.mu.Lock()
	defer se.mu.Unlock()
	s, queues := &se.suspects, r.service.queuesOf(se.group, ranges)
	offered := slices.ContainsFunc(queues, func(q *queue) bool {
		return q.sees(func(rules *share.Queue) bool { return rules.OffersLast(r.Settings) })
	})
	if offered || s.turn.Poll > 0 || slices.ContainsFunc(ranges, se.lacksLocked) || now.Sub(s.looked) >= lookEvery {
		s.looked = now
		s.turn.Look(r.memberRangesLocked(st), now, r.Settings)
	}
	if s.held != nil && !s.held.sees(func(rules *share.Queue) bool { return rules.HoldsLast(se.holder, r.Settings) }) {
		s.held = nil
	}
	if s.held != nil && now.Sub(s.heldAt) <= r.Settings.LockTime { // a member that renews may keep it for hours
		r.blocks = true
		return nil
	}
	if s.turn.Pauses != 0 {
		for _, q := range queues {
			_ = q.use(func(rules *share.Queue) error { rules.Doubt(); return nil }) // a dropped queue has no records
		}
	}
	var plan []share.Kinds
	others := (share.Ordinary | share.Suspect | share.Failing) &^ s.turn.Pauses
	if s.yields {
		plan = append(plan, others&share.Ordinary)
	}
	if offered && s.turn.Mine && s.held == nil {
		if se.holdsLocked((*share.Queue).HoldsUnrenewed) {
			r.blocks = true
			return plan
		}
		plan = append(plan, share.Last)
	}
	return append(plan, others) // also after a last delivery that cannot be read
}

// note records that the member gets records of a kind from a queue.
func (s *suspects) note(q *queue, kind share.Kinds, now time.Time) {
	if s.yields = kind != share.Ordinary; kind == share.Last {
		s.held, s.heldAt = q, now
	}
}

// queuesOf leaves out the ranges that have no queue here.
func (s *Service) queuesOf(group string, ranges []vtop.Range) []*queue {
	queues := make([]*queue, 0, len(ranges))
	for _, id := range ranges {
		if q, _, err := s.queueOf(queueKey{group, id}); err == nil {
			queues = append(queues, q)
		}
	}
	return queues
}

// lacksLocked reports whether a range is missing in the member's assignment, as this node knows it.
func (se *session) lacksLocked(id vtop.Range) bool {
	_, has := slices.BinarySearchFunc(se.assigned, id, vtop.Range.Compare)
	return !has
}

// memberRangesLocked describes those of the member's ranges that clients can see, in order. A member may fetch before
// this node has applied its assignment. Until then, it takes all ranges that the group has begun.
func (r *Request) memberRangesLocked(st *fsm.State) []share.MemberRange {
	group, ranges := r.session.group, r.session.assigned
	if slices.ContainsFunc(r.Ranges, r.session.lacksLocked) {
		ranges = nil
		for p := range st.Shares().Of(group) {
			ranges = append(ranges, p.Range)
		}
	}
	out := make([]share.MemberRange, 0, len(ranges))
	for _, id := range ranges {
		rg, exists := st.Range(id)
		if _, visible := st.ReadableTopic(id.Topic); !exists || !visible {
			continue
		}
		seen := share.MemberRange{Range: id, Here: rg.Lease.Holder == r.service.cfg.Self}
		if p, begun := st.Shares().Get(group, id); begun {
			seen.Suspects, seen.Last = p.Suspects(r.Settings)
		}
		out = append(out, seen)
	}
	return out
}
