package group

import (
	"fmt"

	"github.com/vtop-log/vtop/fsm"
)

// Limits of the coordinator's table of groups in memory (I13).
const (
	// loadedGroupBytes is more than a group takes in the table, without its members.
	loadedGroupBytes = 2 << 10
	// evictAfter is the least growth of the table that causes an eviction before the next sweep.
	evictAfter = 4096
)

// admitLocked precedes each addition to the table. It refuses only a group that is not stored, because the memory of
// the state machine limits the others, and their sessions must expire.
func (c *Coordinator) admitLocked(stored bool) error {
	if len(c.groups) >= 2*c.inUse+evictAfter {
		c.crowded.Send()
	}
	if bytes := len(c.groups) * loadedGroupBytes; !stored && bytes >= fsm.MaxGroupState {
		return fmt.Errorf("%w: the %d groups that are in use here take %d bytes, at most %d: stop unused consumers, or add "+
			"nodes", ErrNotAvailable, len(c.groups), bytes, fsm.MaxGroupState)
	}
	return nil
}

// evictUnused drops the unused groups from memory. It runs at each sweep, and when the table has doubled.
func (c *Coordinator) evictUnused() {
	inUse := 0
	for _, g := range c.inMemory() {
		if !g.evict() {
			inUse++
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inUse = inUse
}

// evict drops a group from memory if the replicated state has everything, and reports whether it did.
func (g *group) evict() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.idleLocked() || len(g.waiting) > 0 {
		return false
	}
	g.dropLocked(fmt.Errorf("%w: the group was not in use", ErrNotCoordinator))
	return true
}
