package admit

import (
	"container/list"
	"math/bits"
	"time"

	"github.com/tidwall/btree"
)

type laneKey struct {
	way  Way
	user string
	// size is the same for costs within a factor of two.
	size int
}

func laneOf(t *Ticket) laneKey {
	return laneKey{t.way, t.client.User, bits.Len(uint(t.cost - ItemCost))}
}

// lane has requests that wait in the order of their arrival. It exists only while it has some.
type lane struct {
	tickets list.List
	cost    int
	// served is the turn of its latest request that was served, or that of all lanes when it was created.
	served uint64
	// pausedUntil is the end of the latest pause that a refused client was given.
	pausedUntil time.Time
}

// lanes is a fair queue. The turn of a request is the work that each lane has got when the request is served.
type lanes struct {
	byKey map[laneKey]*lane
	// byTurn has the first request of each lane.
	byTurn *btree.BTreeG[*Ticket]
	// turn is that of the latest request that was served. arrivals orders requests with the same turn.
	turn, arrivals uint64
	cost           int
}

func newLanes() lanes {
	return lanes{byKey: map[laneKey]*lane{}, byTurn: btree.NewBTreeGOptions(func(a, b *Ticket) bool {
		return a.turn < b.turn || a.turn == b.turn && a.arrival < b.arrival
	}, btree.Options{NoLocks: true})}
}

func (q *lanes) add(t *Ticket) {
	q.arrivals++
	t.arrival = q.arrivals
	l := q.byKey[laneOf(t)]
	if l == nil {
		l = &lane{served: q.turn}
		q.byKey[laneOf(t)] = l
	}
	t.inLane, l.cost, q.cost = l.tickets.PushBack(t), l.cost+t.cost, q.cost+t.cost
	if l.tickets.Len() == 1 {
		q.giveTurn(l)
	}
}

// giveTurn lets the first request of a lane compete with those of the other lanes.
func (q *lanes) giveTurn(l *lane) {
	t := l.tickets.Front().Value.(*Ticket)
	t.turn = l.served + uint64(t.cost)
	q.byTurn.Set(t)
}

// serve removes the request whose turn it is, and counts its work for its lane.
func (q *lanes) serve(t *Ticket) {
	q.byKey[laneOf(t)].served, q.turn = t.turn, max(q.turn, t.turn)
	q.remove(t)
}

// remove reports whether the request was still waiting. It costs its lane nothing.
func (q *lanes) remove(t *Ticket) bool {
	if t.inLane == nil {
		return false
	}
	l := q.byKey[laneOf(t)]
	l.tickets.Remove(t.inLane)
	t.inLane, l.cost, q.cost = nil, l.cost-t.cost, q.cost-t.cost
	if _, first := q.byTurn.Delete(t); l.tickets.Len() == 0 {
		delete(q.byKey, laneOf(t))
	} else if first {
		q.giveTurn(l)
	}
	return true
}

// all returns the waiting requests.
func (q *lanes) all() (tickets []*Ticket) {
	for _, l := range q.byKey {
		for e := l.tickets.Front(); e != nil; e = e.Next() {
			tickets = append(tickets, e.Value.(*Ticket))
		}
	}
	return tickets
}

// ahead returns the work that is served until a lane is empty: its own, and at most as much of each other lane.
func (q *lanes) ahead(own *lane) (cost int) {
	for _, l := range q.byKey {
		cost += min(l.cost, own.cost)
	}
	return cost
}
