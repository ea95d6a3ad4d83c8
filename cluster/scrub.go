package cluster

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

const (
	// scrubEvery is how often a background scrub starts, unless the previous one is still running.
	scrubEvery = time.Hour
	// The scrub moves on to the next range only while the engine's pressure is at most scrubCalm. Otherwise it checks
	// again after scrubPause.
	scrubCalm  = 40
	scrubPause = time.Second
)

// scrub periodically verifies this node's sealed segments at a limited rate (L3). A corrupt segment becomes a hole
// and is fetched again.
func (n *Node) scrub() {
	if n.cfg.ScrubRate <= 0 || n.meta.WaitCaughtUp(n.ctx) != nil {
		return
	}
	for {
		if wait.Sleep(n.ctx, scrubPause) != nil { // don't compete with startup
			return
		}
		began := n.cfg.Host.Clock()
		bad := 0
		for _, info := range n.store.List() {
			if _, sealed := n.State().LastSegment(info.Range); !sealed {
				continue
			}
			for n.engine.Pressure.Level() > scrubCalm {
				if wait.Sleep(n.ctx, scrubPause) != nil {
					return
				}
			}
			err := n.Scrub(n.ctx, info.Range, n.cfg.ScrubRate, func(v storage.Verdict) {
				if v.Health == storage.HealthBad {
					bad++
				}
			})
			if err != nil && n.ctx.Err() == nil {
				n.log.Debug("failed to scrub a replica", "range", n.State().RangeName(info.Range), "error", err)
			}
		}
		n.log.Debug("background scrub finished", "took", n.cfg.Host.Clock()-began, "bad", bad)
		if wait.Sleep(n.ctx, max(scrubEvery-(n.cfg.Host.Clock()-began), scrubPause)) != nil {
			return
		}
	}
}

// Scrub verifies the sealed segments of this node's replica against the catalogue. It returns vtop.ErrUnknownRange if
// this node has no replica of the range.
func (n *Node) Scrub(ctx context.Context, r vtop.Range, bytesPerSecond int64, report func(storage.Verdict)) error {
	want := func(local storage.SegmentInfo) (root [32]byte, known bool) {
		seg, ok := n.State().Segment(r, local.Base)
		if !ok || seg.Generation != local.Generation { // compaction is about to replace it
			return root, false
		}
		return seg.Root, true
	}
	return n.store.Scrub(ctx, r, bytesPerSecond, want, report)
}
