package wallclock

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
)

const (
	// Tolerance is the largest difference between two clocks that agree.
	Tolerance = time.Minute
	// SettleTime is how long a clock that was set by more than Tolerance must run without another change before
	// it counts without the confirmation of other nodes. Operators have this time to correct it before anything
	// expires.
	SettleTime = 24 * time.Hour
	// maxRoundTrip limits the time for an answer. A slower answer does not give the time precisely enough.
	maxRoundTrip = 10 * time.Second
)

// Config is what a Clock needs.
type Config struct {
	Self vtop.NodeName
	// Voters returns the names of the Raft voters. Only their clocks count.
	Voters func() []vtop.NodeName
	// Wall is the machine's wall clock. Monotonic is a clock that can't be set.
	Wall      func() time.Time
	Monotonic func() time.Duration
}

// Clock is a node's wall clock together with what the clocks of the Raft voters say about it. It is safe for
// concurrent use and never blocks.
//
// Clocks are compared by their zero: the time that a wall clock showed when this node's monotonic clock was at
// zero. The zero changes only if somebody sets the wall clock. So the result of a comparison stays valid, and if
// this node's clock is set later, that is noticed without asking the other nodes again.
type Clock struct {
	cfg Config
	// agreed is the zero of the clock that Now returns.
	agreed atomic.Pointer[time.Time]

	mu sync.Mutex
	// settled is the last zero of this node's clock that this node trusted. The clock has had it since
	// steadyFrom.
	settled    time.Time
	steadyFrom time.Duration
	// moved is the present zero, first seen at movedAt, if this node does not trust it. Otherwise it is the zero
	// time.
	moved   time.Time
	movedAt time.Duration
	peers   map[vtop.NodeName]peer
	// confirmed: a majority has agreed with this clock at every check since confirmedAt.
	confirmed   bool
	confirmedAt time.Duration
}

// peer is the clock of another voter. It has had the same zero since from, on this node's monotonic clock.
type peer struct {
	zero time.Time
	from time.Duration
}

// Report is what a node sends to other nodes about its clock. The zero value means that the node does not trust its
// clock at present.
type Report struct {
	Time time.Time
	// Steady is how long the clock has run since it was last set, or since the process started.
	Steady time.Duration
}

// New returns a clock that has not been compared with others yet.
func New(cfg Config) *Clock {
	c := &Clock{cfg: cfg, peers: map[vtop.NodeName]peer{}}
	now := c.read()
	c.settled, c.steadyFrom = now.zero, now.mono
	c.agreed.Store(&now.zero)
	return c
}

// reading is the state of this node's two clocks at one moment.
type reading struct {
	wall time.Time
	mono time.Duration
	zero time.Time
}

// read tries again if the thread was suspended between the two clocks, because Now would be off by that pause until the
// next check. The error that remains never makes Now run ahead of the wall clock.
func (c *Clock) read() reading {
	const maxPause, tries = 100 * time.Microsecond, 4
	for try := 1; ; try++ {
		before, wall, mono := c.cfg.Monotonic(), c.cfg.Wall().Round(0), c.cfg.Monotonic()
		if mono-before <= maxPause || try == tries {
			return reading{wall, mono, wall.Add(-mono)}
		}
	}
}

// Heard records the report of another Raft voter. sent is the monotonic time when the request was sent.
func (c *Clock) Heard(voter vtop.NodeName, sent time.Duration, r Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	took := c.cfg.Monotonic() - sent
	switch {
	case r.Time.IsZero():
		delete(c.peers, voter)
	case took >= 0 && took <= maxRoundTrip:
		c.peers[voter] = peer{r.Time.Add(-sent - took/2), sent + took/2 - r.Steady}
	}
	c.compareLocked()
}

// Report returns what to send to other nodes.
func (c *Clock) Report() Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.compareLocked()
	if !c.moved.IsZero() {
		return Report{}
	}
	return Report{Time: v.wall, Steady: v.mono - c.steadyFrom}
}

// Reading is the time to use for expiry.
type Reading struct {
	Now time.Time
	// Proven: a majority has confirmed the clock for SettleTime without interruption. Only then may it be used to
	// correct times that were stored earlier.
	Proven bool
}

// Expiry returns the time for deciding which records and committed offsets have expired. If nothing may expire on
// this node now, it returns a *DiffersError or ErrNotCompared.
func (c *Clock) Expiry() (Reading, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.compareLocked()
	if !v.agrees() {
		return Reading{}, c.doubt(v)
	}
	return Reading{Now: v.wall, Proven: v.mono-c.confirmedAt >= SettleTime}, nil
}

// Now returns the time to store if an age is to be measured later. It is this node's time if a majority of the
// Raft voters confirms it, otherwise the time that a majority agrees on. If there is no such majority, it is the
// latest of all known times, because a time that is too late only keeps data for too long, while a time that is
// too early deletes it too soon. Now uses the result of the last check and takes no lock. It does not notice if
// the clock was set since then.
func (c *Clock) Now() time.Time { return c.agreed.Load().Add(c.cfg.Monotonic()) }

// agree returns the zero of the clock for Now. c.mu is held.
func (c *Clock) agree(v *view) time.Time {
	if v.agrees() {
		return v.zero
	}
	for _, zero := range v.zeros {
		if v.near(zero) >= v.majority {
			return zero
		}
	}
	return slices.MaxFunc(append(v.zeros, v.zero, c.settled), time.Time.Compare)
}

// view is the result of a check: this node's clock, and what is known about the clocks of the voters.
type view struct {
	reading
	majority int
	// zeros are those of the voters that trust their own clocks.
	zeros []time.Time
}

// near counts the voters that agree with a zero.
func (v *view) near(zero time.Time) (n int) {
	for _, other := range v.zeros {
		if near(zero, other) {
			n++
		}
	}
	return n
}

func (v *view) agrees() bool { return v.near(v.zero) >= v.majority }

func near(a, b time.Time) bool { return a.Sub(b).Abs() <= Tolerance }

// compareLocked reads this node's clock, and compares it with its earlier state and with the clocks of the voters.
func (c *Clock) compareLocked() *view {
	voters := c.cfg.Voters()
	v := &view{reading: c.read(), majority: len(voters)/2 + 1}
	votes := slices.Contains(voters, c.cfg.Self)
	c.settle(v, voters, votes)
	for _, name := range voters {
		if p, ok := c.peers[name]; ok && name != c.cfg.Self {
			v.zeros = append(v.zeros, p.zero)
		}
	}
	if votes && c.moved.IsZero() {
		v.zeros = append(v.zeros, v.zero)
	}
	if agrees := v.agrees(); agrees != c.confirmed {
		c.confirmed, c.confirmedAt = agrees, v.mono
	}
	agreed := c.agree(v)
	c.agreed.Store(&agreed)
	return v
}

// settle decides whether this node trusts its own clock. c.mu is held.
func (c *Clock) settle(v *view, voters []vtop.NodeName, votes bool) {
	if near(v.zero, c.settled) {
		c.settled, c.moved = v.zero, time.Time{} // many small corrections are accepted
		return
	}
	if c.moved.IsZero() || !near(v.zero, c.moved) {
		c.moved, c.movedAt = v.zero, v.mono
	}
	// Another clock confirms this one only if it had the same time before this one did. Otherwise both may have been set
	// by the same bad source, and a process that started after that does not know that its clock was set.
	witnesses := 0
	for _, name := range voters {
		if p, ok := c.peers[name]; ok && name != c.cfg.Self && near(p.zero, v.zero) && p.from < c.movedAt {
			witnesses++
		}
	}
	if votes && witnesses > 0 {
		witnesses++
	}
	if witnesses >= v.majority || v.mono-c.movedAt >= SettleTime {
		c.settled, c.steadyFrom, c.moved = v.zero, c.movedAt, time.Time{}
	}
}

// doubt returns the reason why this node's clock is not confirmed. c.mu is held.
func (c *Clock) doubt(v *view) error {
	e := &DiffersError{}
	for name, p := range c.peers {
		if name != c.cfg.Self && !near(p.zero, v.zero) {
			e.Others = append(e.Others, Difference{name, v.zero.Sub(p.zero)})
		}
	}
	slices.SortFunc(e.Others, func(a, b Difference) int { return strings.Compare(string(a.Node), string(b.Node)) })
	if !c.moved.IsZero() {
		e.Set, e.Left = v.zero.Sub(c.settled), SettleTime-(v.mono-c.movedAt)
	}
	if len(e.Others) == 0 && e.Set == 0 {
		return ErrNotCompared
	}
	return e
}
