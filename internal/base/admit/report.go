package admit

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// longWait is the wait from which a gate has a backlog.
	longWait = time.Second
	// A backlog is described again after describeEvery, and forgotten backlogMemory after the last sign of it.
	describeEvery, backlogMemory = time.Second, 3 * time.Second
)

// Counts are the numbers of requests since the start.
type Counts struct{ Admitted, Refused uint64 }

// Backlog describes the requests that wait, and who sends most of the work.
type Backlog struct {
	// Requests wait, and CatchUp is the time that they will take.
	Requests int
	CatchUp  time.Duration
	// Refusing says that requests were refused lately.
	Refusing bool
	// Behind is the node for whose sake the gate is slower, if there is one.
	Behind vtop.NodeName

	// Way and User have Percent of the work. The other fields are about that part.
	Way                     Way
	User                    string
	Percent                 int
	Subject, Host, ClientID Top

	describedAt, seenAt, refusedAt time.Time
}

// Top is the value with the most work among All different ones. Most says that it has more than half of the work.
type Top struct {
	Name string
	All  int
	Most bool
}

// Report is the state of a Gate.
type Report struct {
	Counts map[Way]Counts
	// CatchUp is the time that the requests which wait now will take.
	CatchUp time.Duration
	// Backlog is nil unless requests have lately been refused, or have waited for a second.
	Backlog *Backlog
}

// Report returns the present state.
func (g *Gate) Report() Report {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	r := Report{Counts: map[Way]Counts{}, CatchUp: g.catchUpLocked(now)}
	for way, counts := range g.counts {
		r.Counts[way] = *counts
	}
	if b := g.backlog; now.Sub(b.seenAt) < backlogMemory {
		b.Refusing = now.Sub(b.refusedAt) < backlogMemory
		r.Backlog = &b
	}
	return r
}

func (g *Gate) catchUpLocked(now time.Time) time.Duration {
	if g.waiting.cost == 0 {
		return 0
	}
	g.rate.add(now, 0)
	return g.rate.timeFor(g.waiting.cost, g.working)
}

// noteBacklogLocked records that a request, which does not wait now, was refused or has waited long.
func (g *Gate) noteBacklogLocked(t *Ticket, now time.Time) {
	if g.backlog.seenAt = now; now.Sub(g.backlog.describedAt) < describeEvery {
		return
	}
	b := describe(append(g.waiting.all(), t))
	b.CatchUp = max(g.catchUpLocked(now), now.Sub(t.arrived))
	if g.hold > 0 {
		b.Behind = g.behind
	}
	b.describedAt, b.seenAt, b.refusedAt = now, now, g.backlog.refusedAt
	g.backlog = b
}

// describe finds the way and the user with the most work.
func describe(requests []*Ticket) Backlog {
	total := 0
	senders := map[laneKey]int{}
	var top laneKey
	for _, t := range requests {
		key := laneKey{way: t.way, user: t.client.User}
		if total, senders[key] = total+t.cost, senders[key]+t.cost; senders[key] > senders[top] {
			top = key
		}
	}
	b := Backlog{Requests: len(requests), Way: top.way, User: top.user, Percent: 100 * senders[top] / total}
	requests = slices.DeleteFunc(requests, func(t *Ticket) bool { return t.way != top.way || t.client.User != top.user })
	b.Subject = topOf(requests, func(t *Ticket) string { return t.subject })
	b.Host = topOf(requests, func(t *Ticket) string { return t.client.Host })
	b.ClientID = topOf(requests, func(t *Ticket) string { return t.client.ID })
	return b
}

func topOf(requests []*Ticket, valueOf func(*Ticket) string) (top Top) {
	costs, total := map[string]int{}, 0
	for _, t := range requests {
		if total += t.cost; valueOf(t) == "" {
			continue
		}
		if costs[valueOf(t)] += t.cost; costs[valueOf(t)] > costs[top.Name] {
			top.Name = valueOf(t)
		}
	}
	top.All, top.Most = len(costs), 2*costs[top.Name] > total
	return top
}
