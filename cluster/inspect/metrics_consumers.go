package inspect

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
)

var (
	descConsumerState   = desc("consumer_group_state", "1 for the current state of the group.", "group", "state")
	descConsumerMembers = desc("consumer_group_members", "Members of the group.", "group")
	descConsumerReaders = desc("consumer_group_topic_members",
		"Members of the group that are assigned at least one range of the topic.", "group", "topic")
	descConsumerLag = desc("consumer_group_lag_records",
		"Records that the group can still read, summed over its committed and assigned ranges of the topic.", "group",
		"topic")
	descNeverRead = desc("consumer_group_never_read_records_total",
		"Records that retention, a trim or a recovery removed before the group had read them.", "group", "topic")
	descConsumersOmitted = desc("consumer_groups_omitted",
		"Groups that this node coordinates but does not export because of --metrics-max-group-series.")
)

// ConsumerCollector exports the lag, members and state of the consumer groups that one node coordinates. It takes the
// end of each range from the floor in the applied metadata, so a scrape never waits for another node.
type ConsumerCollector struct {
	node      *cluster.Node
	maxSeries int
}

// NewConsumerCollector returns a collector of at most maxSeries series with a group label.
func NewConsumerCollector(n *cluster.Node, maxSeries int) *ConsumerCollector {
	return &ConsumerCollector{n, maxSeries}
}

// Describe implements prometheus.Collector.
func (c *ConsumerCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descConsumerState, descConsumerMembers, descConsumerReaders, descConsumerLag,
		descNeverRead, descConsumersOmitted, descQueueHeld, descQueueAge, descQueueOldest, descLettersStuck} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A node that is still catching up with the metadata exports nothing.
func (c *ConsumerCollector) Collect(ch chan<- prometheus.Metric) {
	coordinator, err := c.node.Groups()
	if err != nil {
		return
	}
	groups, err := coordinator.List()
	if err != nil {
		return
	}
	gauge := func(d *prometheus.Desc, v int64, labels ...string) {
		kind := prometheus.GaugeValue
		if d == descNeverRead {
			kind = prometheus.CounterValue
		}
		ch <- prometheus.MustNewConstMetric(d, kind, float64(v), labels...)
	}
	room := c.maxSeries
	if room > 0 {
		room = collectConsumers(c.node.State(), groups, room, gauge)
	}
	collectQueues(c.node, room, gauge)
}

// collectConsumers exports each group completely or not at all. Groups with members come first, so that abandoned
// groups can't use up the limit. It returns the room that is left.
func collectConsumers(state *fsm.State, groups []group.Listed, room int,
	gauge func(*prometheus.Desc, int64, ...string)) int {
	const seriesPerGroup, seriesPerTopic = 2, 2
	var omitted int64
	for _, active := range []bool{true, false} {
		for _, listed := range groups {
			g, ok := state.Group(listed.ID)
			if !ok || (g.Members > 0) != active {
				continue
			}
			topics := consumedTopics(state, g.ID)
			series := seriesPerGroup + seriesPerTopic*len(topics) + len(g.UnreadTotals)
			if series > room {
				omitted++
				continue
			}
			room -= series
			label := groupLabel(g.ID)
			gauge(descConsumerState, 1, label, listed.State)
			gauge(descConsumerMembers, int64(g.Members), label)
			for id, use := range topics {
				if topic, ok := state.Topic(id); ok {
					gauge(descConsumerReaders, use.members, label, topic.Name)
					gauge(descConsumerLag, use.lag, label, topic.Name)
				}
			}
			for _, u := range g.UnreadTotals {
				gauge(descNeverRead, u.Records, label, u.Topic)
			}
		}
	}
	gauge(descConsumersOmitted, omitted)
	return room
}

// consumedTopic describes how one group reads one topic.
type consumedTopic struct{ members, lag int64 }

func consumedTopics(state *fsm.State, groupID string) map[vtop.TopicID]consumedTopic {
	topics, members := map[vtop.TopicID]consumedTopic{}, group.StoredMembers(state, groupID)
	for _, p := range survey.PositionsOf(state, groupID, members) {
		if r, ok := state.Range(p.Range); ok {
			// The floor trails the high watermark, so a fast consumer can be ahead of it.
			lag := max(survey.LagOf(int64(p.Offset), int64(r.Start()), int64(r.Floor))-p.Finished, 0)
			topics[r.ID.Topic] = consumedTopic{lag: topics[r.ID.Topic].lag + lag}
		}
	}
	for _, m := range members {
		for i, r := range m.Assigned { // sorted by topic
			if i == 0 || m.Assigned[i-1].Topic != r.Topic {
				use := topics[r.Topic]
				use.members++
				topics[r.Topic] = use
			}
		}
	}
	return topics
}

// groupLabel turns a group id, which a client chose, into a label value. Prometheus requires valid UTF-8, so other ids
// are quoted. Ids that start with a quote are quoted too, because two groups with one label would fail the scrape.
func groupLabel(id string) string {
	if !utf8.ValidString(id) || strings.HasPrefix(id, `"`) {
		return strconv.Quote(id)
	}
	return id
}
