package detour

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/traffic"
)

// Detour is the way around the nodes that are silent at one time. It is safe for concurrent use.
type Detour struct {
	// moved has their broker ids, and when the work of each had moved. began is the latest of these times.
	moved map[vtop.BrokerID]time.Time
	began time.Time
	// writers has the producers that the replicas on this node know in the ranges that have moved.
	writers map[int64]struct{}
	// age is the time from began until the last round of the watch.
	age atomic.Int64

	mu sync.Mutex
	// stalls has the end of each client's stall. Each older connection adds at most one.
	stalls map[traffic.Identity]time.Time
}

// stallTime is long enough for a client to get metadata from a busy node.
const stallTime = time.Second

// followUpTime lets the client finish with the hints of all survivors. They are about the same topic, so one that came
// after the error could count as its answer.
const followUpTime = time.Second

// Concerns reports whether an idempotent producer has written to a range that has moved. No other batch may be refused:
// without idempotence it could be overtaken, and an unconcerned producer has nothing to gain.
func (d *Detour) Concerns(producer int64) bool {
	_, wrote := d.writers[producer]
	return wrote
}

// Conn is the state of one connection. It is safe for concurrent use.
type Conn struct {
	watch  *Watch
	client *traffic.Conn
	opened time.Time
	// taken is the start of the last detour that the connection has had, counted from opened.
	taken atomic.Int64
	// followUp is the age of that detour at which a follow-up is due, or 0.
	followUp atomic.Int64
}

// Open returns the state of a new connection.
func (w *Watch) Open(client *traffic.Conn, now time.Time) *Conn {
	return &Conn{watch: w, client: client, opened: now}
}

// Step is a measure that is due on a connection. The zero value means that none is.
type Step struct {
	*Detour
	Measure
}

// Due returns the step for a request. A connection that is younger than the detour gets none, because the step itself
// makes clients reconnect. Without a detour, Due costs one atomic load.
func (c *Conn) Due(key kmsg.Key, version int16) Step {
	d := c.watch.current.Load()
	if d == nil {
		return Step{}
	}
	if int64(d.began.Sub(c.opened)) <= c.taken.Load() {
		if at := c.followUp.Load(); key == kmsg.Fetch && at != 0 && d.age.Load() >= at {
			return Step{d, refusal}
		}
		return Step{}
	}
	if m := measureFor(c.client, key, version); m != (Measure{}) {
		return Step{d, m}
	}
	return Step{}
}

// Silent returns the brokers that a step is about. It omits those that were gone before the connection, which the
// client may not know.
func (c *Conn) Silent(s Step) (brokers []vtop.BrokerID) {
	for _, broker := range slices.Sorted(maps.Keys(s.moved)) {
		if c.opened.Before(s.moved[broker]) {
			brokers = append(brokers, broker)
		}
	}
	return brokers
}

// Take notes that the connection has had a step.
func (c *Conn) Take(s Step) {
	if c.followUp.Store(0); s.FollowUp {
		c.followUp.Store(s.age.Load() + int64(followUpTime))
	}
	c.taken.Store(int64(s.began.Sub(c.opened)))
	if !s.Stall {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if who := c.sender(); s.stalls[who].IsZero() { // only once, because the clients of a host look alike
		s.stalls[who] = time.Now().Add(stallTime)
	}
}

// sender is what the connections of one client have in common before they log in.
func (c *Conn) sender() traffic.Identity {
	who := c.client.Identity()
	who.Principal = ""
	return who
}

// Stalled returns how long the answer to the connection's ApiVersions must wait.
func (c *Conn) Stalled() time.Duration {
	d := c.watch.current.Load()
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return max(time.Until(d.stalls[c.sender()]), 0)
}

// StandsIn reports whether the client may have been given this node's address for another broker.
func (c *Conn) StandsIn(broker vtop.BrokerID) bool {
	d := c.watch.recent.Load()
	return d != nil && !d.moved[broker].IsZero() && libraryOf(c.client).fetch.StandIn
}

// MayBorrow reports whether the client may have been lent an epoch. If it names the one above this leader's, its
// request then counts as one for the true epoch. That is as safe as a request without an epoch: the lease alone decides
// whether a node may answer (I7). A connection without a name counts, because franz-go before 1.21 names itself only on
// its first one to a node.
func (c *Conn) MayBorrow() bool {
	return c.watch.recent.Load() != nil && (libraryOf(c.client).fetch.LendEpoch || c.client.Identity().Software == "")
}
