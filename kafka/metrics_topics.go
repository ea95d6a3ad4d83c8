package kafka

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// otherTopics is the label of all topics beyond the limit. It is not a valid topic name, so it can't collide with one.
const otherTopics = "(other)"

func topicDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("vtop_topic_"+name, help, []string{"topic"}, nil)
}

var (
	descProducedRecords = topicDesc("produced_records_total", "Records that this node accepted from producers.")
	descProducedBytes   = topicDesc("produced_bytes_total", "Bytes of record batches accepted from producers.")
	descProduceErrors   = topicDesc("produce_errors_total", "Record batches that were rejected or timed out.")
	descFetchedBytes    = topicDesc("fetched_bytes_total", "Bytes of record batches returned to consumers.")
	descFetchErrors     = topicDesc("fetch_errors_total", "Partitions in Fetch responses that had an error code.")
)

// topicMetrics counts the traffic of each topic on this node. The first topics with traffic get their own series, up to
// the limit; the others share one. A deleted topic frees its place at the next scrape. Only topics that exist are
// counted, so a client can't create series by inventing names.
type topicMetrics struct {
	limit int // 0 turns the metrics off
	state func() *fsm.State
	other topicCounters

	mu   sync.RWMutex
	byID map[vtop.TopicID]*topicCounters
}

type topicCounters struct {
	producedRecords, producedBytes, produceErrors, fetchedBytes, fetchErrors atomic.Int64
}

// rangeRead is the result of reading one range for a Fetch.
type rangeRead struct {
	r         vtop.Range
	from      vtop.Offset // the requested offset
	at, bytes int         // the position and size of the records in the response
	failed    bool
}

func newTopicMetrics(limit int, state func() *fsm.State) *topicMetrics {
	return &topicMetrics{limit: limit, state: state, byID: map[vtop.TopicID]*topicCounters{}}
}

// counters returns nil if the metrics are off, or if the id is zero because the topic or range was not found.
func (m *topicMetrics) counters(id vtop.TopicID) *topicCounters {
	if m.limit == 0 || id == (vtop.TopicID{}) {
		return nil
	}
	m.mu.RLock()
	c := m.findLocked(id)
	m.mu.RUnlock()
	if c != nil {
		return c
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c = m.findLocked(id); c == nil {
		c = new(topicCounters)
		m.byID[id] = c
	}
	return c
}

// findLocked returns nil if the topic has no counters yet and there is room for them.
func (m *topicMetrics) findLocked(id vtop.TopicID) *topicCounters {
	c := m.byID[id]
	if c == nil && len(m.byID) >= m.limit {
		return &m.other
	}
	return c
}

// produced counts one batch and its outcome.
func (m *topicMetrics) produced(part *producePart, err error) {
	switch c := m.counters(part.r.Topic); {
	case c == nil:
	case err != nil:
		c.produceErrors.Add(1)
	default:
		c.producedRecords.Add(int64(part.records))
		c.producedBytes.Add(int64(part.bytes))
	}
}

// fetched counts one Fetch response.
func (m *topicMetrics) fetched(reads []rangeRead) {
	for _, r := range reads {
		switch c := m.counters(r.r.Topic); {
		case c == nil:
		case r.failed:
			c.fetchErrors.Add(1)
		default:
			c.fetchedBytes.Add(int64(r.bytes))
		}
	}
}

// Describe implements prometheus.Collector.
func (m *topicMetrics) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, ch) }

// Collect implements prometheus.Collector.
func (m *topicMetrics) Collect(ch chan<- prometheus.Metric) {
	if m.limit == 0 {
		return
	}
	m.mu.RLock()
	byID := maps.Clone(m.byID)
	m.mu.RUnlock()
	state := m.state() // read after the copy, so that a topic missing from it was deleted, not just created
	for id, c := range byID {
		if topic, ok := state.ReadableTopic(id); ok {
			c.collect(ch, topic.Name)
			continue
		}
		m.mu.Lock()
		delete(m.byID, id)
		m.mu.Unlock()
	}
	m.other.collect(ch, otherTopics)
}

func (c *topicCounters) collect(ch chan<- prometheus.Metric, topic string) {
	count := func(d *prometheus.Desc, v *atomic.Int64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v.Load()), topic)
	}
	count(descProducedRecords, &c.producedRecords)
	count(descProducedBytes, &c.producedBytes)
	count(descProduceErrors, &c.produceErrors)
	count(descFetchedBytes, &c.fetchedBytes)
	count(descFetchErrors, &c.fetchErrors)
}
