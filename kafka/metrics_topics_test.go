package kafka

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/batch"
)

// expectByTopic scrapes the first node and compares all series of one metric.
func (c *fakeCluster) expectByTopic(t *testing.T, name string, want map[string]int) {
	t.Helper()
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(c.nodes[0].server.topics)
	families, err := reg.Gather()
	mustSucceed(t, err)
	got := map[string]int{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "vtop_topic_"+name {
				got[m.GetLabel()[0].GetValue()] = int(m.GetCounter().GetValue())
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

func TestTopicMetrics_CountRecordsBytesAndErrors(t *testing.T) {
	c, conn := dialTopic(t, 1, "t", 1)
	b := batch.Build(batch.Spec{Records: make([]batch.Record, 3)})
	conn.ask(t, produceRequest(9, -1, "t", 0, b))
	conn.ask(t, produceRequest(9, -1, "t", 0, b[:20]))
	conn.ask(t, produceRequest(9, -1, "invented", 0, b))
	conn.ask(t, fetchRequest(12, "invented", 0, 0))
	// Both of these fetches read the range several times, and must count once.
	conn.ask(t, fetchRequest(12, "t", 0, 99))
	waiting := fetchRequest(12, "t", 0, 0)
	waiting.MinBytes, waiting.MaxWaitMillis = 10_000, 20
	conn.ask(t, waiting)
	for name, want := range map[string]int{"produced_records_total": 3, "produced_bytes_total": len(b),
		"produce_errors_total": 1, "fetched_bytes_total": len(b), "fetch_errors_total": 1} {
		c.expectByTopic(t, name, map[string]int{"t": want, otherTopics: 0})
	}
}

func TestTopicMetrics_SeriesAreBounded(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.MetricsMaxTopics = 1 })
	first := c.topic("first", 1)[0]
	c.topic("second", 1)
	c.fill(t, "first", 0, 1, 1)
	c.fill(t, "second", 0, 2, 1)
	c.expectByTopic(t, "produced_records_total", map[string]int{"first": 1, otherTopics: 2})
	mustSucceed(t, c.nodes[0].DeleteTopic(t.Context(), first.Topic))
	c.expectByTopic(t, "produced_records_total", map[string]int{otherTopics: 2})
	c.fill(t, "second", 0, 3, 1)
	c.expectByTopic(t, "produced_records_total", map[string]int{"second": 3, otherTopics: 2})
}

func TestTopicMetrics_CanBeTurnedOff(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.MetricsMaxTopics = 0 })
	c.topic("t", 1)
	c.fill(t, "t", 0, 1, 1)
	c.expectByTopic(t, "produced_records_total", nil)
}
