package inspect

import (
	"context"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/queues"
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
			lag := max(survey.LagOf(int64(p.Offset), int64(r.Start()), int64(r.Floor), r.AllGaps())-p.Finished, 0)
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

// The leaders of the ranges export these, because only they know the locks. Each node has its own oldest record.
var (
	descQueueHeld = desc("share_group_in_progress_records",
		"Records of the topic that members hold, in the ranges that this node leads.", "group", "topic")
	descQueueAge = desc("share_group_oldest_record_age_seconds",
		"Age of the oldest unfinished record of the topic, in the ranges that this node leads.", "group", "topic")
	descQueueOldest = desc("share_group_oldest_record_offset",
		"Offset of that record. The label member is empty unless one holds it.", "group", "topic", "range", "member")
	descLettersStuck = desc("share_group_dead_letters_stuck", "Ranges whose dead letters this node cannot write.")
)

// collectQueues exports at most room series with a group label. A topic without a backlog has none.
func collectQueues(n *cluster.Node, room int, gauge func(*prometheus.Desc, int64, ...string)) {
	const seriesPerTopic = 3
	gauge(descLettersStuck, int64(len(n.Shares().StuckLetters())))
	ctx, cancel := context.WithTimeout(context.Background(), queues.TimestampsTime)
	defer cancel()
	state := n.State()
	for g := range state.Groups() {
		if g.Kind != fsm.GroupShare {
			continue
		}
		for id, b := range n.Shares().Backlogs(ctx, g.ID) {
			topic, ok := state.Topic(id)
			if room -= seriesPerTopic; room < 0 {
				return
			} else if !ok {
				continue
			}
			label, o := groupLabel(g.ID), b.Oldest
			gauge(descQueueHeld, b.Held, label, topic.Name)
			gauge(descQueueOldest, int64(o.Offset), label, topic.Name, strconv.Itoa(int(o.Range.Index)), groupLabel(o.Member))
			if !o.Time.IsZero() {
				gauge(descQueueAge, int64(max(n.Now().Sub(o.Time), 0)/time.Second), label, topic.Name)
			}
		}
	}
}

var descForecast = desc("consumer_group_unread_expiry_seconds",
	"Time until retention is expected to delete records that the group has not read, in the ranges that this node leads.",
	"group", "topic")

// ForecastMetrics returns a collector of the forecasts that the status warns about, at most maxSeries of them.
func (a *Admin) ForecastMetrics(maxSeries int) prometheus.Collector {
	return forecastCollector{a, maxSeries}
}

type forecastCollector struct {
	admin     *Admin
	maxSeries int
}

// Describe implements prometheus.Collector.
func (forecastCollector) Describe(ch chan<- *prometheus.Desc) { ch <- descForecast }

// Collect implements prometheus.Collector.
func (c forecastCollector) Collect(ch chan<- prometheus.Metric) {
	found := c.admin.forecasts(time.Second)
	for _, f := range found[:min(len(found), c.maxSeries)] {
		ch <- prometheus.MustNewConstMetric(descForecast, prometheus.GaugeValue, float64(f.LeftMS)/1000, groupLabel(f.Group),
			f.Topic)
	}
}
