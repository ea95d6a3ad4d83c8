// Package traffic records who is connected to a Kafka port, and how much each connection writes to and reads from each
// topic. The Kafka server fills the table, and the admin API reads it.
//
// Each connection and each range has its own lock. Counting a batch allocates nothing, except for the first batch of a
// range, and the first of a connection for a topic.
package traffic

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
)

// Limits (I13). Traffic beyond the limits on topics still counts for the range, but not for the connection.
const (
	maxTopicsPerConn = 1000
	// maxTopics is for all open connections together. One takes about 400 bytes.
	maxTopics = 100_000
	maxText   = 255
	// maxTransactionalID is the longest id that can exist.
	maxTransactionalID = 1024
	// maxClosed connections with traffic are remembered, each with at most maxClosedTopics.
	maxClosed       = 1000
	maxClosedTopics = 16
)

// KeepClosed is how long a closed connection with traffic is listed.
const KeepClosed = time.Hour

var processStart = time.Now()

// Identity is what a connection has said about itself.
type Identity struct {
	Host, Principal, ClientID string
	Software, Version         string
}

// Table holds the connections of one server. The zero value is ready for use.
type Table struct {
	topics atomic.Int64
	ranges rangeMeters

	mu     sync.Mutex
	open   map[*Conn]struct{}
	closed []Connection // oldest first
}

// Conn counts for one connection.
type Conn struct {
	table  *Table
	opened time.Time
	// activeAt is the time of the last request, counted from processStart.
	activeAt atomic.Int64

	mu sync.Mutex
	// Only the goroutine that calls Request changes Principal and ClientID, so it reads them without the lock.
	who     Identity
	topics  map[vtop.TopicID]*use
	omitted bool
	// transactionalID is the last one with which the connection has written.
	transactionalID string
}

type use struct {
	meter
	total         Counts
	writes, reads bool
}

// Open adds a connection. The caller must close it.
func (t *Table) Open(host string, now time.Time) *Conn {
	c := &Conn{table: t, opened: now, who: Identity{Host: host}, topics: map[vtop.TopicID]*use{}}
	c.activeAt.Store(int64(now.Sub(processStart)))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open = map[*Conn]struct{}{}
	}
	t.open[c] = struct{}{}
	return c
}

// Request notes a request. Only one goroutine may call it.
func (c *Conn) Request(principal, clientID string, now time.Time) {
	c.activeAt.Store(int64(now.Sub(processStart)))
	if clientID = clip(clientID); c.who.Principal == principal && c.who.ClientID == clientID {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.who.Principal, c.who.ClientID = principal, strings.Clone(clientID)
}

// SetSoftware notes the name and the version of the client library.
func (c *Conn) SetSoftware(name, version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.who.Software, c.who.Version = strings.Clone(clip(name)), strings.Clone(clip(version))
}

// Identity returns what the connection has said about itself so far.
func (c *Conn) Identity() Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.who
}

// SetTransactionalID records the id of a transactional producer. It allocates only if the id has changed.
func (c *Conn) SetTransactionalID(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id != c.transactionalID && len(id) <= maxTransactionalID {
		c.transactionalID = strings.Clone(id)
	}
}

// IsRdkafka reports whether the client is librdkafka. Its wrappers put "rdkafka" into their name or their version,
// except Confluent's, which have their own prefix.
func (c *Conn) IsRdkafka() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.HasPrefix(c.who.Software, "confluent-kafka-") || strings.Contains(c.who.Software, "rdkafka") ||
		strings.Contains(c.who.Version, "rdkafka")
}

// IsFranz reports whether the client is franz-go, under its default name. Before 1.21, it names its software only
// on the first connection to a node, so the default client id counts too.
func (c *Conn) IsFranz() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.who.Software == "kgo" || c.who.Software == "" && c.who.ClientID == "kgo"
}

// IsJava reports whether the client is Apache Kafka's own.
func (c *Conn) IsJava() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.who.Software == "apache-kafka-java"
}

// IsTransactional reports whether the client has used a transactional id.
func (c *Conn) IsTransactional() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.transactionalID != ""
}

func clip(text string) string { return text[:min(len(text), maxText)] }

// Produced counts an accepted batch.
func (c *Conn) Produced(r vtop.Range, records, bytes int64, now time.Time) {
	c.count(r, Counts{ProducedRecords: records, ProducedBytes: bytes}, true, now)
}

// Fetched counts a read of a range, even if it found no records.
func (c *Conn) Fetched(r vtop.Range, bytes int64, now time.Time) {
	c.count(r, Counts{FetchedBytes: bytes}, false, now)
}

func (c *Conn) count(r vtop.Range, n Counts, write bool, now time.Time) {
	at := now.Sub(processStart)
	if n != (Counts{}) {
		c.table.ranges.add(r, at, n)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.topics[r.Topic]
	if u == nil {
		if len(c.topics) >= maxTopicsPerConn || c.table.topics.Load() >= maxTopics {
			c.omitted = true
			return
		}
		u = &use{meter: meter{first: at, last: at}}
		c.topics[r.Topic] = u
		c.table.topics.Add(1)
	}
	u.add(at, n)
	u.total.add(n)
	u.writes, u.reads = u.writes || write, u.reads || !write
}

// Close removes the connection. No other method may be running.
func (c *Conn) Close(now time.Time) {
	last, t := c.describe(now), c.table
	t.topics.Add(-int64(len(c.topics)))
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, c)
	if len(last.Topics) == 0 {
		return
	}
	if len(last.Topics) > maxClosedTopics {
		last.Topics, last.TopicsOmitted = slices.Clone(last.Topics[:maxClosedTopics]), true
	}
	for i := range last.Topics {
		last.Topics[i].Rates = Rates{}
	}
	last.Closed = true
	t.closed = append(t.closed[max(0, len(t.closed)-maxClosed+1):], last)
}

// Connection describes a connection. It must not be modified.
type Connection struct {
	Identity
	Opened, Active time.Time
	Closed         bool
	Topics         []TopicUse
	// TopicsOmitted is true if the connection has used more topics than are listed.
	TopicsOmitted bool
	// TransactionalID is the last one that the connection has used as a producer, or empty.
	TransactionalID string
}

// TopicUse is the traffic of one connection with one topic.
type TopicUse struct {
	Topic         vtop.TopicID
	Writes, Reads bool
	Total         Counts
	Rates         Rates
}

func (c *Conn) describe(now time.Time) Connection {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := Connection{Identity: c.who, Opened: c.opened, TopicsOmitted: c.omitted, TransactionalID: c.transactionalID,
		Active: now.Add(time.Duration(c.activeAt.Load()) - now.Sub(processStart))}
	for topic, u := range c.topics {
		out.Topics = append(out.Topics, TopicUse{topic, u.writes, u.reads, u.total,
			u.rates(u.first, now.Sub(processStart))})
	}
	return out
}

// Connections returns the open connections and, with closed, the recent closed ones that had traffic.
func (t *Table) Connections(closed bool, now time.Time) (out []Connection) {
	t.mu.Lock()
	open := slices.Collect(maps.Keys(t.open))
	for _, c := range t.closed {
		if closed && now.Sub(c.Active) < KeepClosed {
			out = append(out, c)
		}
	}
	t.mu.Unlock()
	for _, c := range open {
		out = append(out, c.describe(now))
	}
	return out
}
