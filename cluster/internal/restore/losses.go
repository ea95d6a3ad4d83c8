package restore

import (
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/internal/archive"
)

// namedLosses limits the points that noteLosses names.
const namedLosses = 4

// noteLosses names the points from before the losses that the chosen point has too.
func (s *search) noteLosses() {
	switch {
	case s.req.Point != "":
	case s.Store != nil && s.out.Store == s.URL && s.point.Cluster == s.st.Cluster().ID:
		s.noteHeld()
	default:
		s.noteRollbacks()
	}
}

// noteRollbacks is for a cluster whose metadata is not at hand. The names of its points still show where it went back.
func (s *search) noteRollbacks() {
	parts := archive.Histories(s.upToChosen(), func(k archive.PointKey) uint64 { return k.Index })[1:]
	for _, part := range parts[:min(len(parts), namedLosses)] {
		s.notef("the cluster went back to older disks, or had a copy, so the point may lack records that --point %s has",
			part[len(part)-1].Name())
	}
}

func (p *planner) noteHeld() {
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
