package storage

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
)

// logTable has the replicas of a store. It does no I/O, and is safe for concurrent use.
type logTable struct {
	changes changes

	// mu guards the remaining fields, not the logs in them.
	mu sync.Mutex
	// A replica is either in logs or in unopened. sorted caches the logs in order, or is nil.
	logs     map[vtop.Range]*Log
	unopened map[vtop.Range]*unopened
	sorted   []*Log
	closed   bool
	// missing lists the replicas that are in the journal but have no directory.
	missing map[journal.Key]string
}

func newLogTable() *logTable {
	return &logTable{logs: map[vtop.Range]*Log{}, unopened: map[vtop.Range]*unopened{}, missing: map[journal.Key]string{}}
}

// find returns the replica of a range. At least one of the results is nil.
func (t *logTable) find(r vtop.Range) (*Log, *unopened) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.logs[r], t.unopened[r]
}

// set publishes the replica of a range, or removes it if l is nil.
func (t *logTable) set(r vtop.Range, l *Log) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.unopened, r)
	t.sorted = nil
	if l == nil {
		delete(t.logs, r)
	} else {
		t.logs[r] = l
		t.changes.note(r)
	}
}

// sortedLocked returns the open logs ordered by range. The caller must not change the slice.
func (t *logTable) sortedLocked() []*Log {
	if t.sorted == nil {
		t.sorted = slices.SortedFunc(maps.Values(t.logs), func(a, b *Log) int { return a.rng.Compare(b.rng) })
	}
	return t.sorted
}

func (t *logTable) all() []*Log {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sortedLocked()
}

func (t *logTable) unopenedRanges() []vtop.Range {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Keys(t.unopened), vtop.Range.Compare)
}

// changed returns the logs of one tick. They are sorted, so that a simulation can be repeated.
func (t *logTable) changed() (logs []*Log, tick uint64) {
	ranges, tick := t.changes.next()
	slices.SortFunc(ranges, vtop.Range.Compare)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range ranges {
		if l := t.logs[r]; l != nil {
			logs = append(logs, l)
		}
	}
	return logs, tick
}

func (t *logTable) addMissing(key journal.Key, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.missing[key] = reason
}

// dropMissing removes the missing replicas that match, and returns the entries that remove them from the journal.
func (t *logTable) dropMissing(match func(journal.Key) bool) (forget []journal.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.missing {
		if match(key) {
			delete(t.missing, key)
			forget = append(forget, key.Forget())
		}
	}
	return forget
}

// checkNew returns an error if the store is closed, or if the replica has existed and is missing.
func (t *logTable) checkNew(key journal.Key) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return vtop.ErrClosed
	}
	if reason, gone := t.missing[key]; gone {
		return fmt.Errorf("create replica %d of range %s: %w: %s", key.ReplicaID, key.Range, vtop.ErrReplicaLost,
			lostReason(reason))
	}
	return nil
}

func (t *logTable) isClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed
}

// ifOpen runs fn under mu unless the store is closed, and reports whether it did.
func (t *logTable) ifOpen(fn func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	fn()
	return true
}

func (t *logTable) close() (wasOpen bool) { return t.ifOpen(func() { t.closed = true }) }

func (t *logTable) list() []ReplicaInfo {
	t.mu.Lock()
	logs := t.sortedLocked()
	out := make([]ReplicaInfo, len(logs), len(logs)+len(t.unopened)+len(t.missing))
	for r := range t.unopened {
		out = append(out, ReplicaInfo{Range: r, State: StateOpening, Reason: "the node has just started",
			Start: -1, End: -1, Durable: -1})
	}
	for key, reason := range t.missing {
		out = append(out, ReplicaInfo{Range: key.Range, ReplicaID: key.ReplicaID, State: StateLost,
			Reason: lostReason(reason)})
	}
	t.mu.Unlock()
	for i, l := range logs {
		out[i] = l.Info()
	}
	slices.SortFunc(out, func(a, b ReplicaInfo) int { return a.Range.Compare(b.Range) })
	return out
}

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

// next returns the ranges and the number of one tick.
func (c *changes) next() (ranges []vtop.Range, tick uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	tick, ranges = c.ticks.Add(1), make([]vtop.Range, 0, len(c.visits))
	for r := range c.visits {
		ranges = append(ranges, r)
		if c.visits[r]--; c.visits[r] == 0 {
			delete(c.visits, r)
		}
	}
	return ranges, tick
}
