package fsm

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// How the gaps of a range follow the commands. A command that may have lost records plans a gap, StartEpochs says where
// it begins, and the leader appends it before it serves. Package gap has the arithmetic.

// AllGaps returns the gaps of the range. Below level 17, only a forced cut-over leaves one, and Gaps does not list it.
func (r *Range) AllGaps() gap.List { return r.CutOver.OrGaps(r.Gaps) }

// OrGaps returns gaps, or the gap of the cut-over if that list is empty.
func (c RangeCutOver) OrGaps(gaps gap.List) gap.List {
	if len(gaps) == 0 && c.Next > c.Copied {
		return gap.List{{From: c.Copied, To: c.Next}}
	}
	return gaps
}

// leavesGaps reports whether the ranges of a topic get a gap after a loss. An imported topic gets none, because its
// import fetches the same records again.
func leavesGaps(s *State, source *TopicSource) bool {
	return source == nil && feature.Enabled(feature.OffsetGaps, s.cluster.Level)
}

// planGap makes a range that is not published yet continue above all offsets that clients may have seen.
func planGap(d *draft, r *Range, known vtop.Offset, at int64) {
	if t, _ := d.s.Topic(r.ID.Topic); leavesGaps(d.s, t.Source) {
		r.Gaps = r.AllGaps().Plan(max(known, r.LogEnd), at)
	}
}

// giveUpAsGap makes a gap of the offsets that a recovery has removed from the start of a log. Their readers then
// continue after them, instead of being out of range.
func giveUpAsGap(d *draft, r *Range, lost LostOffsets) {
	if t, _ := d.s.Topic(r.ID.Topic); leavesGaps(d.s, t.Source) {
		gaps := r.AllGaps()
		r.Gaps = gaps.With(gap.Gap{From: lost.From, To: lost.To}).Plan(max(lost.To, gaps.Next()), lost.At)
	}
}

// cutOver opens an imported range that is not published yet. It forgets the source's gaps that were not copied.
func cutOver(d *draft, r *Range, cut RangeCutOver) {
	r.Copy, r.CutOver, r.Gaps = RangeCopy{}, cut, r.Gaps.Below(cut.Copied)
	if cut.Next > cut.Copied && leavesGaps(d.s, nil) {
		r.Gaps = r.Gaps.With(gap.Gap{From: cut.Next, To: cut.Next})
	}
}

// startGap runs when an epoch starts. The gaps of an imported range are its source's, and may be ahead of its log.
func startGap(d *draft, r *Range, start vtop.Offset) {
	if t, _ := d.s.Topic(r.ID.Topic); t.Source == nil {
		r.Gaps = r.Gaps.Started(start)
	}
}

// emptyFrom returns how many offsets a new log start deletes without a loss, from a given offset on. The leader's count
// may have ended before a gap.
func emptyFrom(d *draft, r *Range, c *MoveLogStart) func(vtop.Offset) int64 {
	if !feature.Enabled(feature.OffsetGaps, d.s.cluster.Level) {
		return c.Empty.From
	}
	return func(from vtop.Offset) int64 { return max(c.Empty.From(from), r.AllGaps().Skipped(from, c.Start)) }
}

// checkCutOver refuses a gap that a build below level 17 would not write.
func checkCutOver(cut RangeCutOver, level Level) error {
	if cut.Next-cut.Copied <= limits.CutOverGap {
		return nil
	}
	return feature.Require(feature.OffsetGaps, level, fmt.Sprintf("a gap from offset %d to %d", cut.Copied, cut.Next))
}
