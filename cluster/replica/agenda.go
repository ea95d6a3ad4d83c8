package replica

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// agenda decides which slots the periodic duties visit, so that an idle range costs nothing. A slot is active from
// the moment that it is touched until a round of housekeeping finds nothing left to do. It then rests until it is
// touched again or its alarm is due. Each map has at most one entry per slot (I13).
type agenda struct {
	mu     sync.Mutex // no other lock is taken under it
	active map[*slot]struct{}
	alarms map[*slot]alarm
	// first is not later than any of the alarms.
	first alarm
	// unchecked are the slots that began to rest since the last check of files.
	unchecked map[*slot]struct{}
}

// alarm says when the duties must visit a slot again, even if it is not touched. The zero value means never.
type alarm struct {
	// busy: work is left, so the slot stays active.
	busy bool
	// roll is a time on this process's clock. expiry is a time on the clock of Config.Expiry, which may jump.
	roll, expiry time.Time
}

// or returns an alarm that is due when a or b is.
func (a alarm) or(b alarm) alarm {
	earlier := func(x, y time.Time) time.Time {
		if x.IsZero() || !y.IsZero() && y.Before(x) {
			return y
		}
		return x
	}
	return alarm{busy: a.busy || b.busy, roll: earlier(a.roll, b.roll), expiry: earlier(a.expiry, b.expiry)}
}

func (a alarm) due(now, wall time.Time) bool {
	return !a.roll.IsZero() && !now.Before(a.roll) || !a.expiry.IsZero() && !wall.Before(a.expiry)
}

func newAgenda() *agenda {
	return &agenda{active: map[*slot]struct{}{}, alarms: map[*slot]alarm{}, unchecked: map[*slot]struct{}{}}
}

// touch makes the slot active. Call it after every change that may give the duties work. Only the first call in a
// round takes a lock.
func (s *slot) touch() {
	if s.touched.Load() {
		return
	}
	a := s.engine.agenda
	a.mu.Lock()
	defer a.mu.Unlock()
	a.activateLocked(s)
}

func (a *agenda) activateLocked(s *slot) {
	a.active[s] = struct{}{}
	delete(a.alarms, s)
	s.touched.Store(true)
}

// slots returns the active slots.
func (a *agenda) slots() []*slot {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Keys(a.active))
}

// visit runs the duties of an active slot. The slot then rests, unless it is busy or was touched meanwhile.
func (a *agenda) visit(s *slot, duties func() alarm) {
	s.touched.Store(false)
	next := duties()
	a.mu.Lock()
	defer a.mu.Unlock()
	if next.busy || s.touched.Load() {
		a.activateLocked(s)
		return
	}
	delete(a.active, s)
	if len(a.active) == 0 {
		a.active = map[*slot]struct{}{} // a map never shrinks, and iterating costs as much as at its largest
	}
	a.unchecked[s] = struct{}{}
	if next != (alarm{}) {
		a.alarms[s], a.first = next, a.first.or(next)
	}
}

// ring activates the slots whose alarm is due. wall is the zero time while the wall clock is not trusted.
func (a *agenda) ring(now, wall time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.first.due(now, wall) {
		return
	}
	a.first = alarm{}
	for s, next := range a.alarms {
		if next.due(now, wall) {
			a.activateLocked(s)
		} else {
			a.first = a.first.or(next)
		}
	}
}

// takeUnchecked returns the slots that were active at any time since the previous call.
func (a *agenda) takeUnchecked() []*slot {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.Copy(a.unchecked, a.active)
	slots := slices.Collect(maps.Keys(a.unchecked))
	a.unchecked = map[*slot]struct{}{}
	return slots
}
