package inspect

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const kindCompactionStuck = "compaction_stuck"

// compactionProblems describes the ranges whose compaction keeps failing on this node.
func compactionProblems(state *fsm.State, stuck map[vtop.Range]error) (out []adminapi.Problem) {
	for r, err := range stuck {
		out = append(out, adminapi.Problem{Kind: kindCompactionStuck, Subject: state.RangeName(r),
			Message: "compaction keeps failing: " + err.Error(),
			Hint: "it is retried automatically, and the replica grows meanwhile; check the free space and the logs of " +
				"the range's nodes"})
	}
	slices.SortFunc(out, func(a, b adminapi.Problem) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

var (
	descCompactionSaved    = desc("compaction_saved_bytes_total", "Bytes that compaction has freed on this node.")
	descCompactionPasses   = desc("compaction_passes_total", "Compaction passes completed as leader.")
	descCompactionComputed = desc("compaction_segments_computed_total", "Compacted segments that this node computed.")
	descCompactionCopied   = desc("compaction_segments_copied_total",
		"Segments of compacted ranges that this node copied instead of computing them.")
	descCompactionRunning = desc("compaction_running", "Compaction passes that this node is leading.")
	descCompactionStuck   = desc("compaction_stuck", "Ranges whose compaction keeps failing on this node.")
)

func (c *Collector) collectCompaction(gauge func(*prometheus.Desc, float64, ...string),
	count func(*prometheus.Desc, uint64)) {
	m := c.node.Engine().Compactor.Metrics()
	count(descCompactionSaved, m.SavedBytes)
	count(descCompactionPasses, m.Passes)
	count(descCompactionComputed, m.Computed)
	count(descCompactionCopied, m.Copied)
	gauge(descCompactionRunning, float64(m.Running))
	gauge(descCompactionStuck, float64(m.Stuck))
}
