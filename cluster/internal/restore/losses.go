package restore

import (
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/internal/archive"
)

// namedLosses limits the points that noteLosses names.
const namedLosses = 4

// noteLosses names the points from before the losses that the chosen point has too.
func (p *planner) noteLosses() {
	if p.Store == nil || p.out.Store != p.URL || p.point.Cluster != p.st.Cluster().ID || p.req.Point != "" {
		return
	}
	if b := p.st.Backups(); backup.AwaitsClaim(b) {
		p.notef("the point may lack records from before a recovery: %s", b.Stuck)
	}
	named := 0
	for _, held := range p.LastHeld(p.st) {
		if held.Time.UnixMilli() < p.point.At && named < namedLosses {
			named++
			p.notef("%s at %s, so the point may lack records that --point %s has", held.Hold.Reason,
				archive.TimeText(held.Hold.Since.UnixMilli()), held.Name)
		}
	}
}
