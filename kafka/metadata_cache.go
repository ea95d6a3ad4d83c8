package kafka

import (
	"sync"

	"github.com/vtop-log/vtop"
)

const (
	// maxCacheBytes limits the rangeCache (I13). It fits fsm.MaxRanges in three versions. Topics that do not fit are
	// encoded for each request.
	maxCacheBytes = 32 << 20
	// cacheEntryBytes is the memory of an entry without its encoded ranges.
	cacheEntryBytes = 256
)

// viewKey is equal for two views that describe all nodes in the same way.
type viewKey struct {
	index uint64 // fsm.State.RoutingIndex
	// mayLead has one byte for each node.
	mayLead string
}

func (v *view) key() viewKey {
	var e encoder
	for n := range v.state.Nodes() {
		e.bool(v.judge(n.Name).mayLead)
	}
	return viewKey{v.state.RoutingIndex(), string(e.b)}
}

type topicVersion struct {
	topic   vtop.TopicID
	version int16
}

// rangeCache keeps the encoded ranges of a topic until its routing, a node or the liveness of a node changes. Requests
// for different sets of topics share it. The zero value is ready to use.
type rangeCache struct {
	mu     sync.Mutex
	key    viewKey
	topics map[topicVersion]encodedRanges
	bytes  int
}

// get does not check encodedRanges.index; the caller must compare it.
func (c *rangeCache) get(key viewKey, t topicVersion) (encodedRanges, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if key != c.key {
		return encodedRanges{}, false
	}
	ranges, ok := c.topics[t]
	return ranges, ok
}

func (c *rangeCache) put(key viewKey, t topicVersion, ranges encodedRanges) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if key.index < c.key.index {
		return // a slow request must not evict a newer state
	}
	if key != c.key || c.topics == nil {
		c.key, c.topics, c.bytes = key, map[topicVersion]encodedRanges{}, 0
	}
	if old, has := c.topics[t]; has {
		if ranges.index <= old.index {
			return
		}
		delete(c.topics, t)
		c.bytes -= old.memory()
	}
	if c.bytes+ranges.memory() <= maxCacheBytes {
		c.topics[t] = ranges
		c.bytes += ranges.memory()
	}
}

func (r encodedRanges) memory() int { return cacheEntryBytes + cap(r.bytes) + 8*cap(r.leaderless) }
