package controller

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// serves reports whether the holder of a range still runs and leads it. A move of its lease is then a planned one.
func (c *Controller) serves(r *fsm.Range) bool {
	if !r.Started || r.Lease.Holder == "" {
		return false
	}
	v := c.cfg.Tracker.Verdict(r.Lease.Holder)
	return v.Incarnation == r.Lease.Incarnation && (v.Alive || v.Health.Leaving && v.SilentFor < handover.FinishLimit)
}

// move proposes grants. Failovers come first, because planned moves wait for the writes of their holders.
func (c *Controller) move(ctx context.Context, grants []placement.Grant, reasons map[vtop.Range]string,
	ends positions) {
	var failovers, planned []placement.Grant
	var served []*fsm.Range
	state := c.cfg.Machine.State()
	for _, g := range grants {
		if r, ok := state.Range(g.Range); ok && r.LastEpoch == g.Expected && c.serves(r) {
			planned, served = append(planned, g), append(served, r)
		} else {
			failovers = append(failovers, g)
		}
	}
	if len(failovers) > 0 {
		c.propose(ctx, failovers, reasons, ends)
	}
	if len(planned) > 0 {
		c.cfg.Pause(ctx, served)
		c.propose(ctx, planned, reasons, ends)
	}
}
