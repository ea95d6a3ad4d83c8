package storage

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
)

// changes lists the logs that Tick must visit, so that idle logs cost nothing.
type changes struct {
	// mu is taken after all other locks.
	mu sync.Mutex
	// visits is the number of ticks that will still visit a range.
	visits map[vtop.Range]int
	// ticks counts the calls of next.
	ticks atomic.Uint64
}

// note must be called when a log's durable end or its first unsealed segment changes. The log is then visited until it
// has had its turn for a checkpoint.
func (c *changes) note(r vtop.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.visits == nil {
		c.visits = map[vtop.Range]int{}
	}
	c.visits[r] = checkpointTicks
}

// noteOnce is like note, but cheap if the range was noted since the last tick. The caller keeps last for each log.
func (c *changes) noteOnce(r vtop.Range, last *uint64) {
	if coming := c.ticks.Load() + 1; *last != coming {
		*last = coming
		c.note(r)
	}
}

// next returns the ranges of one tick.
func (c *changes) next() []vtop.Range {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ticks.Add(1)
	ranges := make([]vtop.Range, 0, len(c.visits))
	for r := range c.visits {
		ranges = append(ranges, r)
		if c.visits[r]--; c.visits[r] == 0 {
			delete(c.visits, r)
		}
	}
	return ranges
}

// changedLogs returns the logs of one tick. They are sorted, so that a simulation can be repeated.
func (s *Store) changedLogs() (logs []*Log) {
	ranges := s.changes.next()
	slices.SortFunc(ranges, vtop.Range.Compare)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range ranges {
		if l := s.logs[r]; l != nil {
			logs = append(logs, l)
		}
	}
	return logs
}
