package liveness

import (
	"time"

	"github.com/vtop-log/vtop"
)

// deafness is a time in which this node heard nobody, so it had probably lost its own network. When that returns, the
// node can win an election before the beats arrive again, because TCP repeats them ever more slowly. It must not take
// the leases of the others then.
type deafness struct {
	// since is the time of the last beat before it, and excusedUntil is a little after it was last noted.
	since, excusedUntil time.Duration
}

// NoteDeafness records it if all nodes that have ever sent a beat, except this one, have stopped. Call it regularly
// while this node is not the Raft leader.
func (t *Tracker) NoteDeafness(self vtop.NodeName) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, silent, since := t.nowLocked(), 0, time.Duration(0)
	for name, r := range t.nodes {
		switch {
		case name == self || r.health.Incarnation == 0 || r.refused:
		case now-r.last > t.limits.Silence/2:
			silent, since = silent+1, max(since, r.last)
		default:
			return
		}
	}
	if silent > 1 { // a single one may really be dead
		t.deaf = deafness{since, now + t.limits.Silence}
	}
}

// ExcuseDeafness restarts the silence limit of the nodes that were last heard when a recent deafness began. Call it
// before the Raft leader acts on verdicts.
func (t *Tracker) ExcuseDeafness() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.nowLocked(); now < t.deaf.excusedUntil {
		for _, r := range t.nodes {
			if r.last > t.deaf.since-t.limits.Silence/2 && r.last <= t.deaf.since {
				r.last = now
			}
		}
	}
	t.deaf = deafness{}
}
