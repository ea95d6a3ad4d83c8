package inspect

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/topicconfig"
)

// maxTieredTopics limits the topics that have series of their own (I13). Further ones are added up.
const maxTieredTopics, otherTopics = 1000, "(other)"

var (
	descTieredBytes = desc("tier_store_bytes",
		"Bytes that only the store has, of the ranges of a tiered topic that this node leads.", "topic")
	descLocalBytes = desc("tier_local_bytes", "Bytes of the same ranges on this node's disk.", "topic")
)

func (c *Collector) collectTiers(state *fsm.State, out scrape) {
	out.gauge("tier_segments", float64(state.TieredCount()), "Segments of the cluster that only the store has.")
	out.gauge("tier_failures", float64(len(inside.Of(c.node).Tiering.Troubles())),
		"Ranges for which this node cannot read tiered records, or cannot move or copy segments to the store.")
	out.counter("tier_read_bytes_total", c.node.Engine().TieredReadBytes(),
		"Bytes of tiered segments that this node has downloaded for clients.")
	type sizes struct{ store, local int64 }
	byTopic := map[string]sizes{}
	for t := range state.Topics() {
		if !topicconfig.ParseTiering(t.Settings()).Enabled && (state.TieredCount() == 0 || state.TieredBytes(t.ID) == 0) {
			continue
		}
		name := t.Name
		if len(byTopic) >= maxTieredTopics {
			name = otherTopics
		}
		sum := byTopic[name]
		for r := range state.RangesOfTopic(t.ID) {
			if r.Lease.Holder != c.node.Self() {
				continue
			}
			sum.store += r.Tier.Bytes
			segments, _ := c.node.Segments(r.ID) // a replica that is not open yet has none
			for _, seg := range aboveTier(r, segments) {
				sum.local += seg.Bytes
			}
		}
		byTopic[name] = sum
	}
	for name, sum := range byTopic {
		out <- prometheus.MustNewConstMetric(descTieredBytes, prometheus.GaugeValue, float64(sum.store), name)
		out <- prometheus.MustNewConstMetric(descLocalBytes, prometheus.GaugeValue, float64(sum.local), name)
	}
}
