package group

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

// Config configures a Coordinator. Defaults are in parentheses and are used for zero values.
type Config struct {
	// Slots are the slot leases and the proposer that the coordinators of a node share. They replace Self, Incarnation,
	// Machine, Clock, Propose, Fresh, CaughtUp, Alive, Now, GrantWait and CommitTimeout. If Slots is nil, the Coordinator
	// starts its own from those fields.
	Slots *coord.Slots

	// Self and Incarnation identify this process. It serves the slots whose leases name exactly this process
	// (I5).
	Self        vtop.NodeName
	Incarnation vtop.Incarnation
	// Machine has the applied state and the lease deadline. Clock is the clock of that deadline.
	Machine *fsm.Machine
	Clock   func() time.Duration
	// LeaseTime (10 s): the lease deadline is this long after the quorum last answered this process.
	LeaseTime time.Duration
	// Propose commits a command and returns after it was applied on this node, like meta.Meta's method. If it
	// returns vtop.ErrTimeout, the outcome is unknown.
	Propose func(context.Context, fsm.Command) (fsm.Outcome, error)
	// Fresh returns after everything that was committed before the call is applied on this node; it asks the Raft
	// leader. nil means that the Machine is always up to date.
	Fresh func(context.Context) error
	// CaughtUp reports whether this process has applied everything that was committed when it started. Alive
	// reports whether a node is considered alive.
	CaughtUp func() bool
	Alive    func(vtop.NodeName) bool

	// Now returns the time to store with committed offsets and groups. Expiry returns the time for deciding which
	// of them have expired, or the reason why none may expire now. Use the methods of wallclock.Clock. Default:
	// the machine's clock, which is then always trusted.
	Now    func() time.Time
	Expiry func() (wallclock.Reading, error)

	Limits Limits
	// Retention (7 days) is how long the offsets of a group without members are kept, and those of topics to which no
	// member subscribes. If it is negative, they never expire.
	Retention time.Duration
	// Sweep (a tenth of Retention, from 1 s to 5 min) is the time between two searches for expired offsets. A slot is
	// also searched when this process has taken it over.
	Sweep time.Duration
	// GrantWait (1 s) is how long a request waits for a slot that has lost its holder to be granted again.
	GrantWait time.Duration
	// CommitTimeout (5 s) is how long a change may wait for the metadata quorum before the client must retry.
	CommitTimeout time.Duration

	Log hclog.Logger
}

// Config returns the configuration, with its defaults filled in.
func (c *Coordinator) Config() Config { return c.cfg }

// Limits of a coordinator (I13).
const (
	// maxMemory limits the total size of subscriptions and assignments of all groups in memory.
	maxMemory = 256 << 20
	// maxItemOffsets is the maximum number of offsets in an item. Longer commits are split.
	maxItemOffsets = 2000
	// lateTimer is the delay of a timer that proves that this process was paused, and could not receive
	// heartbeats.
	lateTimer = time.Second
	// mutedPause is the time between checks whether the coordinator can serve a group again.
	mutedPause = 500 * time.Millisecond
	// sweepPause is the time between attempts to search a slot that is due. maxSweep is the longest default of Sweep.
	sweepPause, maxSweep = time.Second, 5 * time.Minute
)

func (c *Config) complete() error {
	if c.Slots != nil {
		s := c.Slots.Config()
		c.Self, c.Incarnation, c.Machine, c.Clock, c.Now = s.Self, s.Incarnation, s.Machine, s.Clock, s.Now
		c.Propose, c.CaughtUp, c.Alive = s.Propose, s.CaughtUp, s.Alive
	}
	c.LeaseTime = cmp.Or(c.LeaseTime, 10*time.Second)
	c.Retention = cmp.Or(c.Retention, 7*24*time.Hour)
	if c.Retention > 0 {
		c.Sweep = cmp.Or(c.Sweep, min(max(c.Retention/10, sweepPause), maxSweep))
	}
	c.Sweep = cmp.Or(c.Sweep, maxSweep)
	c.Limits = cmp.Or(c.Limits, DefaultLimits())
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Expiry == nil {
		c.Expiry = func() (wallclock.Reading, error) { return wallclock.Reading{Now: c.Now()}, nil }
	}
	if c.Fresh == nil {
		c.Fresh = func(context.Context) error { return nil }
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	switch {
	case c.Self == "" || c.Incarnation == 0:
		return fmt.Errorf("group: node %q, incarnation %d: the process must be registered", c.Self, c.Incarnation)
	case c.Machine == nil || c.Clock == nil || c.Propose == nil || c.CaughtUp == nil || c.Alive == nil:
		return fmt.Errorf("group: Machine, Clock, Propose, CaughtUp and Alive are required")
	case c.Sweep < 0 || c.GrantWait < 0 || c.CommitTimeout < 0:
		return fmt.Errorf("group: Sweep %s, GrantWait %s, CommitTimeout %s: want more than 0", c.Sweep, c.GrantWait,
			c.CommitTimeout)
	}
	if err := c.Limits.Validate(); err != nil {
		return err
	}
	return c.Limits.CheckLease(c.LeaseTime)
}
