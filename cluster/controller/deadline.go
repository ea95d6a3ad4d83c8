package controller

import (
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// Each epoch that a holder starts gives it startCredit more time for its other leases, up to maxCredit.
	startCredit, maxCredit = 50 * time.Millisecond, 5 * time.Minute
	// Each lease that a holder has yet to start adds backlogTime to its deadlines, up to maxBacklogTime: it must apply
	// all the grants before it can start the first epoch.
	backlogTime, maxBacklogTime = 3 * time.Millisecond, 15 * time.Second
	// pausePerAttempt makes the search for late holders rarer if it takes longer.
	pausePerAttempt = 40 * time.Microsecond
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
	// slow is the node with a slow disk that the majority needs, if any. It has the grant once it has applied granted.
	// The attempt waits for that until lastWait at most.
	slow     vtop.NodeName
	granted  uint64
	lastWait time.Duration
}

// progress counts the epochs that a node has started. last is the time of the latest one.
type progress struct {
	starts int
	last   time.Duration
}

// noteAttempts begins an attempt for each new lease, and ends the attempts whose epoch has started.
func (c *Controller) noteAttempts(v view, now time.Duration) {
	for _, r := range v.ranges {
		a, ok := c.attempts[r.ID]
		switch {
		case ok && r.Started:
			delete(c.attempts, r.ID)
			if r.Lease == a.lease {
				c.progress[a.lease.Holder] = progress{starts: c.progress[a.lease.Holder].starts + 1, last: now}
			}
		case !r.Started && r.Lease != a.lease:
			extra, slow := v.slowPromotion(r)
			deadline := min(c.cfg.PromotionDeadline+extra, maxDeadline)
			if a.failed {
				deadline = min(2*a.deadline, maxDeadline)
			}
			c.attempts[r.ID] = attempt{lease: r.Lease, since: now, deadline: deadline,
				before: c.progress[r.Lease.Holder].starts, failed: a.failed,
				slow: slow, granted: r.GrantIndex, lastWait: now + maxDeadline}
		}
	}
}

// listLate adds the ranges whose holder is late to the worklist. It skips most rounds of a busy controller: every start
// of an epoch causes a round, so checking all attempts each time would take quadratic time.
func (c *Controller) listLate() {
	now := c.now()
	if now-c.listedLate < c.cfg.Interval/2+time.Duration(len(c.attempts))*pausePerAttempt {
		return
	}
	c.listedLate, c.backlog = now, map[vtop.NodeName]int{}
	for _, a := range c.attempts {
		c.backlog[a.lease.Holder]++
	}
	for id, a := range c.attempts {
		if now < a.lastWait && c.awaitsSlowVoter(a) {
			a.since = now
			c.attempts[id] = a
		}
		if !c.late(a, now) {
			continue
		}
		c.leases.add(id)
		if _, ok := c.cfg.Machine.State().Range(id); !ok {
			delete(c.attempts, id)
		}
	}
}

// late reports whether the holder has exceeded the time to start its epoch. A node that gets thousands of leases
// cannot start them all within the deadline, and moving them would only add work. So a holder is late if it has
// started no epoch at all for the length of the deadline, or if the lease has also used up its credit. The second rule
// moves a single stuck range away from a holder that keeps starting others.
func (c *Controller) late(a attempt, now time.Duration) bool {
	p := c.progress[a.lease.Holder]
	credit := min(time.Duration(p.starts-a.before)*startCredit, maxCredit)
	deadline := a.deadline + min(time.Duration(c.backlog[a.lease.Holder])*backlogTime, maxBacklogTime)
	progressing := now < max(a.since, p.last)+deadline
	hasCredit := now < a.since+deadline+credit
	return !progressing || !hasCredit
}
