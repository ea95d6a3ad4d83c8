package controller

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

const (
	// Each epoch that a holder starts gives it startCredit more time for its other leases, up to maxCredit.
	startCredit, maxCredit = 50 * time.Millisecond, 5 * time.Minute
	// Each lease that a holder has yet to start adds backlogTime to its deadlines, up to maxBacklogTime: it must apply
	// all the grants before it can start the first epoch.
	backlogTime, maxBacklogTime = 3 * time.Millisecond, 15 * time.Second
	// maxDeadline limits the doubling of Config.PromotionDeadline.
	maxDeadline = time.Minute
)

// attempt is a granted lease whose epoch has not started yet.
type attempt struct {
	lease    vtop.Lease
	since    time.Duration
	deadline time.Duration // time to start the epoch, without credit
	before   int           // the holder's progress.starts when the attempt began
	failed   bool          // this holder or an earlier one was late
}

// progress counts the epochs that a node has started. last is the time of the latest one.
type progress struct {
	starts int
	last   time.Duration
}

// noteStarts ends the attempts whose epoch has started or whose range was deleted. It counts the others by holder.
func (c *Controller) noteStarts(state *fsm.State, now time.Duration) map[vtop.NodeName]int {
	backlog := map[vtop.NodeName]int{}
	for id, a := range c.attempts {
		r, ok := state.Range(id)
		if ok && !r.Started {
			backlog[r.Lease.Holder]++
			continue
		}
		delete(c.attempts, id)
		if ok && r.Lease == a.lease {
			c.progress[a.lease.Holder] = progress{starts: c.progress[a.lease.Holder].starts + 1, last: now}
		}
	}
	return backlog
}

// late reports whether the holder has exceeded the time to start its epoch. A node that gets thousands of leases
// cannot start them all within the deadline, and moving them would only add work. So a holder is late if it has
// started no epoch at all for the length of the deadline, or if the lease has also used up its credit. The second rule
// moves a single stuck range away from a holder that keeps starting others.
func (c *Controller) late(r *fsm.Range, backlog int, now time.Duration) bool {
	a, p := c.attempts[r.ID], c.progress[r.Lease.Holder]
	if a.lease != r.Lease {
		deadline := c.cfg.PromotionDeadline
		if a.failed {
			deadline = min(2*a.deadline, maxDeadline)
		}
		c.attempts[r.ID] = attempt{lease: r.Lease, since: now, deadline: deadline, before: p.starts, failed: a.failed}
		return false
	}
	credit := min(time.Duration(p.starts-a.before)*startCredit, maxCredit)
	deadline := a.deadline + min(time.Duration(backlog)*backlogTime, maxBacklogTime)
	progressing := now < max(a.since, p.last)+deadline
	hasCredit := now < a.since+deadline+credit
	if progressing && hasCredit {
		return false
	}
	a.failed = true
	c.attempts[r.ID] = a
	return true
}
