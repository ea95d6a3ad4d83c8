package leader

import (
	"time"

	"github.com/vtop-log/vtop/internal/share"
)

// A record that crashes its consumer fails together with all that the member holds, from all nodes. So they reach their
// last delivery together, and only one more crash follows. The others survive it if no member has two last deliveries at
// a time:
//
//   - A session gets one only while it holds none.
//   - Nodes take turns, in the order of the group's ranges. Each sees in the stored progress who is before it.

const (
	// settleTime lets the other nodes store their part of the same crash, before a node looks who is before it.
	settleTime = 500 * time.Millisecond
	// turnEvery is the time between two such looks.
	turnEvery = 100 * time.Millisecond
)

// turn is what a queue knows while it has records for their last delivery.
type turn struct {
	// began is when it got the first of them, and looked when it last computed ours.
	began, looked time.Time
	ours          bool
	// ahead is the lowest number of such records that it has seen before it, and moved when that fell.
	ahead int64
	moved time.Time
}

// hasTurnLocked reports whether the queue may make last deliveries. It waits for those before it only while they get
// fewer, because their ranges may have no leader or no member.
func (q *queue) hasTurnLocked(settings share.Settings) bool {
	t := &q.turn
	if !q.rules.HasLast(settings) {
		*t = turn{}
		return false
	}
	now := time.Now()
	if t.began.IsZero() {
		t.began = now
	}
	if now.Sub(t.looked) >= turnEvery {
		ahead, elsewhere := q.lastAhead(settings)
		if t.ahead == 0 || ahead < t.ahead {
			t.ahead, t.moved = ahead, now
		}
		settled := !elsewhere || now.Sub(t.began) >= settleTime
		t.looked, t.ours = now, settled && (ahead == 0 || now.Sub(t.moved) > settings.LockTime)
	}
	if !t.ours {
		q.wakeByLocked(t.looked.Add(turnEvery))
	}
	return t.ours
}

// lastAhead counts the records for their last delivery in the earlier ranges of the group that this node does not lead.
// elsewhere says that the group has any range that it does not lead.
func (q *queue) lastAhead(settings share.Settings) (ahead int64, elsewhere bool) {
	st := q.service.cfg.State()
	for p := range st.Shares().Of(q.group) {
		r, _ := st.Range(p.Range)
		if _, visible := st.ReadableTopic(p.Range.Topic); !visible || r.Lease.Holder == q.service.cfg.Self {
			continue
		}
		if elsewhere = true; p.Range.Compare(q.r) > 0 {
			break
		}
		ahead += p.Last(settings)
	}
	return ahead, elsewhere
}

// holdsLastLocked reports whether the member has a record in its last delivery.
func (se *session) holdsLastLocked(settings share.Settings) (holds bool) {
	if q := se.last; q != nil {
		q.mu.Lock()
		holds = q.gone == nil && q.rules.HoldsLast(se.holder, settings)
		q.mu.Unlock()
	}
	if !holds {
		se.last = nil
	}
	return holds
}
