package leader

import (
	"bytes"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/share"
)

// A record that crashes its consumer fails together with all that the member holds, from all nodes. So they reach their
// last delivery together, and a member must hold nothing else during one: any other record may crash it again. A
// session sees to that on its node, and its share.Turn among the nodes.

// turnEvery is the time between two looks at the stored progress, and between the passes of a fetch that has to wait.
const turnEvery = 100 * time.Millisecond

// lastDelivery is the state of those rules in one session. session.mu guards it.
type lastDelivery struct {
	turn   share.Turn
	looked time.Time
	// assigned is the decoded form of assignment.
	assigned   []vtop.Range
	assignment []byte

	// queue has the last delivery that the member gets next, or holds if held is set. since is when that began.
	queue *queue
	held  bool
	since time.Time
}

// reviewLast brings the session's lastDelivery up to date before a pass.
func (r *Request) reviewLast(st *fsm.State, now time.Time) {
	se := r.session
	se.mu.Lock()
	defer se.mu.Unlock()
	l := &se.last
	if now.Sub(l.looked) >= turnEvery {
		l.looked = now
		l.turn.Look(r.service.lastIn(st, se.group, r.assignedLocked(st), r.Settings), now, r.Settings)
	}
	switch q := l.queue; {
	case q == nil:
	case l.held && q.sees(func(rules *share.Queue) bool { return rules.HoldsLast(se.holder, r.Settings) }):
	case !l.held && l.turn.Allows(q.r) && slices.Contains(r.Ranges, q.r) && q.offersLast(r.Settings):
	default:
		l.queue, l.held = nil, false
	}
}

// assignedLocked returns the member's ranges in order. Until this node has applied its first assignment, it returns all
// that the group has begun.
func (r *Request) assignedLocked(st *fsm.State) (all []vtop.Range) {
	l := &r.session.last
	if m, ok := st.Member(r.session.group, r.session.member); ok && !bytes.Equal(m.Assignment, l.assignment) {
		l.assigned, l.assignment = r.service.cfg.Assigned(m), m.Assignment
	}
	if len(l.assigned) > 0 {
		return l.assigned
	}
	for p := range st.Shares(inside.Key{}).Of(r.session.group) {
		all = append(all, p.Range)
	}
	return all
}

// lastIn describes those of a member's ranges that clients can see.
func (s *Service) lastIn(st *fsm.State, group string, ranges []vtop.Range, settings share.Settings) []share.RangeLast {
	out := make([]share.RangeLast, 0, len(ranges))
	for _, id := range ranges {
		r, exists := st.Range(id)
		if _, visible := st.ReadableTopic(id.Topic); !exists || !visible {
			continue
		}
		seen := share.RangeLast{Range: id, Here: r.Lease.Holder == s.cfg.Self}
		if p, begun := st.Shares(inside.Key{}).Get(group, id); begun {
			seen.Last = p.Last(settings)
		}
		out = append(out, seen)
	}
	return out
}

// kindsLocked returns the records that the member may get from a queue now. unsettled says that this can change without
// any event in the queue.
func (r *Request) kindsLocked(q *queue, now time.Time) (kinds share.Kinds, unsettled bool) {
	l, offers := &r.session.last, q.offersLast(r.Settings)
	if l.queue == nil && offers && l.turn.Allows(q.r) {
		l.queue, l.since = q, now
	}
	overdue := now.Sub(l.since) > r.Settings.LockTime // a member that renews its locks may keep them for hours
	switch {
	case l.queue == nil && l.turn.Pauses():
		return share.NoKind, true
	case l.queue == nil, overdue && (l.held || l.queue != q):
		return share.NotLast, offers
	case overdue:
		return share.AllKinds, true
	case l.queue != q || r.session.holdsLocked():
		return share.NoKind, true
	}
	return share.OnlyLast, true
}

func (q *queue) offersLast(settings share.Settings) bool {
	return q.sees(func(rules *share.Queue) bool { return rules.OffersLast(settings) })
}
