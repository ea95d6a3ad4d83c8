package cluster

import (
	"context"
	"io"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// TierPause returns how long a client that has just got so many bytes of tiered records must wait for more.
func (n *Node) TierPause(bytes int) time.Duration { return n.backups.TierPause(bytes) }

// lateTiers implements replica.Tiers with the backup service, which starts after the engine, but before the node joins.
type lateTiers struct{ core *Core }

func (t lateTiers) Offer(cmd fsm.TierSegments, until vtop.Offset) bool {
	return t.core.backups.Offer(cmd, until)
}

func (t lateTiers) OpenTiered(ctx context.Context, seg *fsm.TieredSegment,
	offset, length int64) (io.ReadCloser, string, error) {
	return t.core.backups.OpenTiered(ctx, seg, offset, length)
}

func (t lateTiers) ReportTiered(seg *fsm.TieredSegment, err error) {
	t.core.backups.ReportTiered(seg, err)
}
