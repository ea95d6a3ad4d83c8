package kafka

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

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

const (
	// pingTimeout limits a ping. The connections of a dead process fail much sooner.
	pingTimeout = 250 * time.Millisecond
	// pingPause is how long a node gets no pings after a timeout, so that a slow node does not delay every request.
	pingPause = 5 * time.Second
)

// process is one start of a node.
type process struct {
	name        vtop.NodeName
	incarnation vtop.Incarnation
}

// pingTable checks that leaders are running before Metadata names them.
//
// A client sends a Metadata request as soon as its connection to the leader breaks. That is often before this node has
// noticed the death, and only Raft voters notice it at all. A client that is sent back to the dead node pauses for
// seconds. A failed ping only delays the response; it never changes it. The zero value is ready to use.
type pingTable struct {
	nodes sync.Map // vtop.NodeName to *pinger; at most fsm.MaxNodes
}

// anyFails pings the processes concurrently, and reports whether one of them has recently started to fail.
func (t *pingTable) anyFails(ctx context.Context, node Node, leaders map[process]bool) bool {
	var fails atomic.Bool
	var wg sync.WaitGroup
	asked := time.Now()
	for leader := range leaders {
		if leader.name == node.Self() {
			continue
		}
		p, _ := t.nodes.LoadOrStore(leader.name, new(pinger))
		wg.Go(func() {
			if p.(*pinger).fails(ctx, node, leader, asked) {
				fails.Store(true)
			}
		})
	}
	wg.Wait()
	return fails.Load()
}

// pinger sends one ping at a time to a node. All requests that arrive during a ping share the next one.
type pinger struct {
	// turn is held during a ping: the requests that wait for it need the result.
	turn sync.Mutex
	// The last result is valid for requests that asked before validUntil.
	validUntil time.Time
	// failing is the process whose pings have failed since failingSince. It is zero if the last ping did not fail.
	failing      process
	failingSince time.Time
}

func (p *pinger) fails(ctx context.Context, node Node, leader process, asked time.Time) bool {
	p.turn.Lock()
	defer p.turn.Unlock()
	if !asked.Before(p.validUntil) {
		ctx, cancel := context.WithTimeout(ctx, pingTimeout)
		defer cancel()
		p.validUntil = time.Now()
		switch err := node.Ping(ctx, leader.name); {
		case err == nil:
			p.failing = process{}
		case errors.Is(err, context.DeadlineExceeded): // the heartbeats decide about silent nodes
			p.failing, p.validUntil = process{}, time.Now().Add(pingPause)
		case p.failing != leader:
			p.failing, p.failingSince = leader, time.Now()
		}
	}
	return p.failing == leader && time.Since(p.failingSince) < freshLoss
}
