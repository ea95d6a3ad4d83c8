package admit

import (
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
	cost int
	// lastTurn is the turn of its newest request.
	lastTurn uint64
	// pausedUntil is the end of the latest pause that a refused client was given.
	pausedUntil time.Time
}

// lanes is a fair queue. The turn of a request is the work that each lane has got when the request is served.
type lanes struct {
	byKey  map[laneKey]*lane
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
	l := q.byKey[laneOf(t)]
	if l == nil {
		l = &lane{}
		q.byKey[laneOf(t)] = l
	}
	q.arrivals++
	t.turn, t.arrival = max(q.turn, l.lastTurn)+uint64(t.cost), q.arrivals
	l.lastTurn, l.cost, q.cost = t.turn, l.cost+t.cost, q.cost+t.cost
	q.byTurn.Set(t)
}

// remove reports whether the request was still waiting.
func (q *lanes) remove(t *Ticket) bool {
	if _, found := q.byTurn.Delete(t); !found {
		return false
	}
	l := q.byKey[laneOf(t)]
	if l.cost, q.cost = l.cost-t.cost, q.cost-t.cost; l.cost == 0 {
		delete(q.byKey, laneOf(t))
	}
	return true
}

// ahead returns the work that is served until a lane is empty: its own, and at most as much of each other lane.
func (q *lanes) ahead(own *lane) (cost int) {
	for _, l := range q.byKey {
		cost += min(l.cost, own.cost)
	}
	return cost
}
