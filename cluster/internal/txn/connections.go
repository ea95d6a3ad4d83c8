package txn

import (
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// connections recognizes a delayed ending of the first generation, which looks like the ending of the open transaction.
// A client repeats a request only on a new connection, so the delayed copy arrives on an older one than the next
// transaction's requests. This catches the usual case, but proves nothing: a proxy may open its connection late.
type connections struct {
	mu sync.Mutex
	// newest has, by transactional id, the newest connection over which its producer has added to a transaction.
	newest map[string]connection
	held   [fsm.GroupSlots]hold
}

type connection struct {
	producer fsm.Producer
	opened   time.Time
}

// hold has the epoch under which this process has a slot, or vtop.NoEpoch, and the time when its last hold ended.
type hold struct {
	epoch vtop.Epoch
	lost  time.Time
}

func (c *connections) used(t *fsm.Transaction, connected time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.newest[t.ID]; known.producer != t.Producer || connected.After(known.opened) {
		c.newest[t.ID] = connection{t.Producer, connected}
	}
}

// granted records that this process has got a slot.
func (c *connections) granted(_ *fsm.State, slot fsm.Slot, epoch vtop.Epoch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[slot].epoch = epoch
}

// lost records that this process has lost a slot.
func (c *connections) lost(slot fsm.Slot, _ vtop.Epoch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held[slot] = hold{vtop.NoEpoch, time.Now()}
}

// late reports whether a connection is too old to end the open transaction of an id. If an earlier holder of the slot
// has opened the transaction, that is every connection from an earlier hold of this process, because a client sends an
// ending only to a coordinator. Others must pass: kafkajs keeps one connection to each node, and repeats no ending.
func (c *connections) late(st *fsm.State, t *fsm.Transaction, connected time.Time) bool {
	if t.Open == nil || t.Open.Implicit { // the state machine recognizes a late ending of an implicit transaction
		return false
	}
	lease := st.Coordinator(fsm.TransactionSlot(t.ID))
	c.mu.Lock()
	defer c.mu.Unlock()
	known, held := c.newest[t.ID], c.held[lease.Slot]
	justLost := held.epoch != vtop.NoEpoch && held.epoch < lease.Epoch // lost has not been called yet
	return known.producer == t.Producer && connected.Before(known.opened) ||
		t.Open.Index < lease.GrantIndex && (justLost || connected.Before(held.lost))
}

// prune forgets the ids that no longer exist.
func (c *connections) prune(st *fsm.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.newest, func(id string, _ connection) bool {
		_, exists := st.Transaction(id)
		return !exists
	})
}
