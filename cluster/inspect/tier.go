package inspect

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// tierProblems reports the first range for each kind of trouble, because a store that is down affects all.
func tierProblems(n *cluster.Node, st *fsm.State) (out []adminapi.Problem) {
	troubles := n.Backups().Troubles()
	for len(troubles) > 0 {
		first, count := troubles[0], 1
		for count < len(troubles) && troubles[count].Kind == first.Kind {
			count++
		}
		p := tierProblem(st, first)
		if troubles = troubles[count:]; count > 1 {
			p.Message += fmt.Sprintf(" (and in %d more ranges)", count-1)
		}
		out = append(out, p)
	}
	if r := st.Restore(); r.Step == fsm.RestoreOwning && r.Tier.Waiting != "" && n.Meta().IsLeader() {
		out = append(out, adminapi.Problem{Kind: kind.TieringStuck, Subject: "restore",
			Message: "restored tiered records cannot be copied to this cluster's store: " + r.Tier.Waiting,
			Hint:    "run vtopctl store check. Put a lost object back, or give its records up with vtopctl topic trim"})
	}
	return out
}

func tierProblem(st *fsm.State, t backup.Trouble) adminapi.Problem {
	name := st.RangeName(t.Range)
	if t.Kind == backup.Moving {
		return adminapi.Problem{Kind: kind.TieringStuck, Subject: "store",
			Message: fmt.Sprintf("segments of %s stay on the disks: %v", name, t.Err),
			Hint:    "run vtopctl store check; the disks fill up meanwhile"}
	}
	p := adminapi.Problem{Kind: kind.TierUnreadable, Subject: "store", Hint: "run vtopctl store check",
		Message: fmt.Sprintf("tiered records of %s below offset %d cannot be read: %v", name, t.End, t.Err)}
	if archive.Lost(t.Err) {
		p.Hint = fmt.Sprintf("check --store, and that its volume is mounted. Put the object back; or give up all records "+
			"below that offset with vtopctl topic trim %s --before %d", name, t.End)
	}
	return p
}

// withTiered puts the tiered segments of a range in front of those of a replica.
func withTiered(st *fsm.State, r *fsm.Range, local []storage.SegmentInfo) (out []storage.SegmentInfo) {
	if !r.Tiered() {
		return local
	}
	for seg := range st.TieredFrom(r.ID, 0) {
		out = append(out, storage.SegmentInfo{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, State: storage.SegmentSealed})
	}
	for _, seg := range local {
		if seg.End > r.LogStart || seg.State == storage.SegmentTail {
			out = append(out, seg)
		}
	}
	return out
}

// tieredSegments describes the segments of a range that only the store has.
func tieredSegments(st *fsm.State, r *fsm.Range) []adminapi.Segment {
	out := []adminapi.Segment{}
	for seg := range st.TieredFrom(r.ID, 0) {
		out = append(out, adminapi.Segment{Base: int64(seg.Base), End: int64(seg.End), SizeBytes: seg.Bytes, State: "tiered",
			Root: hex.EncodeToString(seg.Root[:]), Catalogued: true, SealedAt: time.UnixMilli(seg.SealedAt).UTC(),
			File: archive.TieredKey(st.Cluster().ID, seg)})
	}
	return out
}

func (c *Collector) collectTiers(state *fsm.State, out scrape) {
	out.gauge("tiered_segments", float64(state.TieredCount()), "Segments of the cluster that only the store has.")
	out.gauge("tier_failures", float64(len(c.node.Backups().Troubles())),
		"Ranges for which this node cannot read tiered records, or cannot move segments to the store.")
	out.counter("tier_read_bytes_total", c.node.Engine().TieredReadBytes(),
		"Bytes of tiered segments that this node has downloaded for clients.")
}
