package controller

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// serves reports whether the holder of a range still runs and leads it. A move of its lease is then a planned one.
func (c *Controller) serves(r *fsm.Range) bool {
	if !r.Started || r.Lease.Holder == "" {
		return false
	}
	v := c.cfg.Tracker.Verdict(r.Lease.Holder)
	return v.Incarnation == r.Lease.Incarnation && (v.Alive || v.Stopping())
}

// fullDisksHinder reports whether a full disk may keep a planned move from first committing the holder's log.
func (v view) fullDisksHinder(r *fsm.Range, to vtop.NodeName) bool {
	return v.isFull(r.Lease.Holder) || v.isFull(to) || v.lacksRoom(r)
}

// dropsRecords reports whether a lease must stay with its running holder, because full disks keep the successor from
// having all its records. The successor could start its epoch without them, although acks=1 has acknowledged them.
func (v view) dropsRecords(r *fsm.Range, to vtop.NodeName, ends positions) bool {
	from := v.verdicts[r.Lease.Holder]
	if !r.Started || !from.Alive || from.Incarnation != r.Lease.Incarnation || !v.fullDisksHinder(r, to) {
		return false
	}
	held := ends.on(r, r.Lease.Holder)
	// A holder with room can accept more records until the lease has moved.
	return held != placement.UnknownEnd && (ends.on(r, to) < held || from.HasRoom && v.isFull(to))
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

// catchUpLimit is how long a transfer waits for a successor that lags, and catchUpPause how often it looks.
const catchUpLimit, catchUpPause = 5 * time.Second, 20 * time.Millisecond

// awaitCaughtUp lets a successor copy its backlog while the holder still accepts writes. Its promotion would otherwise
// do so while the range has no leader. Half of the caller's time remains for the move.
func (c *Controller) awaitCaughtUp(ctx context.Context, id vtop.Range, to vtop.NodeName) {
	limit := catchUpLimit
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for c.lags(ctx, id, to) {
		if wait.Sleep(ctx, catchUpPause) != nil {
			c.cfg.Log.Warn("transferring a lease to a node that lags; writes stop until it has caught up", "range",
				c.cfg.Machine.State().RangeName(id), "node", to)
			return
		}
	}
}

// lags reports whether a node is a live follower of a served range, and is not known to have reached the floor.
func (c *Controller) lags(ctx context.Context, id vtop.Range, node vtop.NodeName) bool {
	r, ok := c.cfg.Machine.State().Range(id)
	if !ok || r.Floor == 0 || r.Lease.Holder == node || !c.serves(r) {
		return false
	}
	voter, ok := r.VoterOn(node)
	if !ok || !voter.CanVote() || !c.cfg.Tracker.Verdict(node).Alive {
		return false
	}
	ends, err := c.cfg.LogEnds(ctx, node, []Ask{{id, voter.ID}})
	return err != nil || len(ends) == 0 || ends[0].End < r.Floor
}
