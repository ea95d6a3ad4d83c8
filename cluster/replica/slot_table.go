package replica

import (
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
)

// slotTable holds one slot for each range of this node.
type slotTable struct {
	engine *Engine

	mu    sync.RWMutex
	slots map[vtop.Range]*slot
}

// get returns the slot of r. A missing slot is created if create is set; otherwise get returns nil.
func (t *slotTable) get(r vtop.Range, create bool) *slot {
	t.mu.RLock()
	s := t.slots[r]
	t.mu.RUnlock()
	if s != nil || !create {
		return s
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if s = t.slots[r]; s == nil {
		s = newSlot(t.engine, r)
		t.slots[r] = s
	}
	return s
}

func (t *slotTable) all() []*slot {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.slots))
}

func (t *slotTable) remove(r vtop.Range) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.slots, r)
}
