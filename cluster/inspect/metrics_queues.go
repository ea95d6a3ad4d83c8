package inspect

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/queues"
)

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
	gauge(descLettersStuck, int64(len(inside.Of(n).Shares().StuckLetters())))
	ctx, cancel := context.WithTimeout(context.Background(), queues.TimestampsTime)
	defer cancel()
	state := n.State()
	for g := range state.Groups() {
		if g.Kind != fsm.GroupShare {
			continue
		}
		for id, b := range inside.Of(n).Shares().Backlogs(ctx, g.ID) {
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
