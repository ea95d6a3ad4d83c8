package audit

import (
	"container/list"
	"slices"
	"time"
)

const (
	// keepFor is how long a kind of refusal is listed after it last occurred.
	keepFor = 24 * time.Hour
	// maxRecent limits the kinds that are listed for each result.
	maxRecent = 2000
)

// Refusals are the requests that one node has refused since it started. A kind of refusal is forgotten a day after it
// last occurred.
type Refusals struct {
	// Kinds has one event for each combination of principal, address, request, operation, resource and result, newest
	// first. Count is the number of such refusals, and Time is the time of the last one.
	Kinds []Event `json:"kinds"`
	// Omitted counts by result the refusals that were removed from Kinds to make room for newer ones.
	Omitted map[Result]int64 `json:"omitted,omitempty"`
}

// recent has one table for each result, so that failed logins can't displace the findings of a dry run. The zero value
// is ready to use. Times are durations on the monotonic clock, so that a step of the wall clock expires nothing.
type recent struct{ tables map[Result]*recentTable }

type recentTable struct {
	byKind map[kind]*list.Element
	order  list.List // of *recentKind, newest first
	// omitted counts the refusals of displaced kinds. lastOmitted is the time of the newest one.
	omitted     int64
	lastOmitted time.Duration
}

type recentKind struct {
	Event
	last time.Duration
}

func (r *recent) add(e Event, now time.Duration) {
	if r.tables == nil {
		r.tables = map[Result]*recentTable{}
	}
	t := r.tables[e.Result]
	if t == nil {
		t = &recentTable{byKind: map[kind]*list.Element{}}
		r.tables[e.Result] = t
	}
	t.expire(now)
	if at := t.byKind[e.kind()]; at != nil {
		known := at.Value.(*recentKind)
		known.repeat(e)
		known.last = now
		t.order.MoveToFront(at)
		return
	}
	if len(t.byKind) >= maxRecent {
		oldest := t.removeOldest()
		t.omitted, t.lastOmitted = t.omitted+oldest.Count, oldest.last
	}
	kept := recentKind{e.cloned(), now}
	t.byKind[kept.kind()] = t.order.PushFront(&kept)
}

func (t *recentTable) removeOldest() *recentKind {
	oldest := t.order.Remove(t.order.Back()).(*recentKind)
	delete(t.byKind, oldest.kind())
	return oldest
}

func (t *recentTable) expire(now time.Duration) {
	for t.order.Len() > 0 && now-t.order.Back().Value.(*recentKind).last > keepFor {
		t.removeOldest()
	}
	if t.omitted > 0 && now-t.lastOmitted > keepFor {
		t.omitted = 0
	}
}

func (r *recent) list(now time.Duration) Refusals {
	out := Refusals{Omitted: map[Result]int64{}}
	for result, t := range r.tables {
		t.expire(now)
		for at := t.order.Front(); at != nil; at = at.Next() {
			out.Kinds = append(out.Kinds, at.Value.(*recentKind).Event)
		}
		if t.omitted > 0 {
			out.Omitted[result] = t.omitted
		}
	}
	slices.SortStableFunc(out.Kinds, func(a, b Event) int { return b.Time.Compare(a.Time) })
	return out
}
