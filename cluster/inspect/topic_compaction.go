package inspect

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// describeCompaction runs the same planner as the leaders of a topic's ranges. It returns nil unless the topic is
// compacted.
func describeCompaction(state *fsm.State, t *fsm.Topic, now time.Time) (out []adminapi.Compaction) {
	cfg := topicconfig.Parse(t.Config)
	if !cfg.Compact {
		return nil
	}
	for i := range t.Ranges {
		rg, ok := state.Range(vtop.Range{Topic: t.ID, Index: i})
		if !ok {
			continue
		}
		plan := compaction.LogOf(state, rg, cfg).Plan(now.UnixMilli())
		c := adminapi.Compaction{Range: state.RangeName(rg.ID), CompactedTo: int64(rg.Compaction.Progress.Clean),
			CompactedBytes: plan.CleanBytes, DirtyBytes: plan.DirtyBytes, SavedBytes: max(rg.Compaction.SavedBytes, 0),
			Due: plan.Due, Reason: plan.Reason}
		if plan.Reason != "" {
			c.NextPass = new(time.UnixMilli(plan.At).UTC())
		}
		out = append(out, c)
	}
	return out
}
