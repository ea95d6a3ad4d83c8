package controller

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// Quorum is the node's member of the Raft group.
type Quorum interface {
	// IsLeader reports whether this node is the Raft leader and has applied everything that was committed before
	// its term.
	IsLeader() bool
	Term() uint64
	// VerifyLeader returns nil if a majority of voters confirmed the leadership after the call.
	VerifyLeader(ctx context.Context) error
	Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
}

// LogEnd is the position of a replica's log.
type LogEnd struct {
	Range     vtop.Range
	End       vtop.Offset
	LastEpoch vtop.Epoch
	// Promised is the epoch that the replica has promised.
	Promised vtop.Epoch
	// Damaged: a sealed segment of the replica can't be read. A healthy replica is preferred as leader.
	Damaged bool
}

// Ask identifies a replica that is asked for its log end.
type Ask struct {
	Range   vtop.Range
	Replica vtop.ReplicaID
}

// Config is the configuration of a controller.
type Config struct {
	Self     vtop.NodeName
	Machine  *fsm.Machine
	Quorum   Quorum
	Tracker  *liveness.Tracker
	Receiver *liveness.Receiver
	// SelfHealth returns the health of this node, because a node sends no beats to itself.
	SelfHealth func() liveness.Health
	// LogEnds asks a node, possibly this one, for the log ends of its replicas. The answer omits unknown
	// replicas.
	LogEnds func(ctx context.Context, node vtop.NodeName, ask []Ask) ([]LogEnd, error)
	// Extend extends the time for which this node may serve. asked is when it asked the quorum that has now
	// answered. The Raft leader needs it because it sends no beats to itself.
	Extend func(asked time.Duration)
	// Interval is the time between beats. LogEndTimeout limits the wait for log ends.
	Interval, LogEndTimeout time.Duration
	// PromotionDeadline is the time that a new holder has to start its epoch. It doubles for each holder that
	// fails to, and is extended while the holder starts other epochs.
	PromotionDeadline time.Duration
	// BalanceEvery is the time between two rounds that balance leases or replicas. HomeAfter is how long a node
	// must have been fit before balancing gives it leases or replicas.
	BalanceEvery, HomeAfter time.Duration
	// HealAfter is how long a node must be silent before its replicas are rebuilt on other nodes; 0 disables
	// healing. HealEvery is the time between two rounds of healing and draining (default 1 s). MaxHeals limits
	// the number of such repairs that run at the same time (default 8).
	HealAfter, HealEvery time.Duration
	MaxHeals             int
	// RepairRate limits each of these repairs, in bytes per second; 0 uses a budget that gives clients priority.
	RepairRate int64
	// Clock is used for Extend. It also advances while this process does not run. Other nodes are judged by the
	// Tracker's clock.
	Clock func() time.Duration
	// Expiry returns the wall-clock time, or the reason why it is not trusted. Without it, the silence of a node counts
	// only from the start of this process.
	Expiry func() (wallclock.Reading, error)
	Log    hclog.Logger
	// Pause and Announce are the two steps of a planned move that need other nodes. Pause lets the holders of ranges
	// finish their writes, and Announce reports committed grants to a node with a slow disk. Each must limit its own time.
	Pause    func(context.Context, []*fsm.Range)
	Announce func(context.Context, vtop.NodeName, handover.Grants)
}

// Controller runs on every node, but is active only on the Raft leader.
type Controller struct {
	cfg    Config
	wake   wait.Signal
	cancel context.CancelFunc
	wg     sync.WaitGroup

	disks slowdisk.Judge

	// The ranges that may need a new holder, a return to their preferred node, or a new target.
	leases, away, targets worklist

	// Used only by the goroutine of place.
	attempts map[vtop.Range]attempt
	progress map[vtop.NodeName]progress
	// backlog counts the attempts of each holder, as of the time listedLate.
	backlog    map[vtop.NodeName]int
	listedLate time.Duration
	fitSince   map[vtop.NodeName]time.Duration
	balanced   time.Duration
	// mostGroups is the highest number of groups since slotsBalanced.
	mostGroups int
	// slotsBalanced is when slots with groups were last balanced, unplaced are the slots that no node can take.
	slotsBalanced time.Duration
	unplaced      unplaced
	// healed and spread are the times of the last repair round and the last balancing round.
	healed, spread time.Duration
	again          map[subject]again
	even           evenShares
	// full has the nodes whose disks are full, or were so recently.
	full map[vtop.NodeName]fullSpell
	// retry is the earliest time for the moves of the last balancing round, if it had to postpone all of them.
	retry time.Duration

	mu      sync.Mutex
	stuck   map[vtop.Range]string
	healing Healing
}

// Start starts the controller. Close stops it.
func Start(cfg Config) *Controller {
	cfg.HealEvery = cmp.Or(cfg.HealEvery, time.Second)
	cfg.MaxHeals = cmp.Or(cfg.MaxHeals, 8)
	if cfg.Pause == nil {
		cfg.Pause = func(context.Context, []*fsm.Range) {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &Controller{
		cfg: cfg, wake: wait.NewSignal(), cancel: cancel,
		attempts: map[vtop.Range]attempt{}, fitSince: map[vtop.NodeName]time.Duration{}, stuck: map[vtop.Range]string{},
		again: map[subject]again{}, progress: map[vtop.NodeName]progress{}, full: map[vtop.NodeName]fullSpell{},
	}
	cfg.Machine.Observe(c.observe)
	c.wg.Go(func() { c.acknowledge(ctx) })
	c.wg.Go(func() { c.place(ctx) })
	return c
}

// Close stops the controller and waits for it. A proposal in progress may still be applied.
func (c *Controller) Close() {
	c.cancel()
	c.wg.Wait()
}

// Wake starts a round immediately, because something may have changed. It never blocks.
func (c *Controller) Wake() { c.wake.Send() }

// Stuck returns the reasons why ranges have no holder. It is empty if this node is not the Raft leader.
func (c *Controller) Stuck() map[vtop.Range]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.stuck)
}

// observe runs on the state machine's apply goroutine.
func (c *Controller) observe(ch fsm.Change) {
	if ch.FloorsOnly || clientsAlone(ch) {
		return // floors, offset commits and transactions are frequent, and never make a range need attention
	}
	if ch.Nodes || ch.Restored {
		c.checkAll()
	}
	c.leases.add(ch.Ranges...)
	c.away.add(ch.Ranges...)
	c.targets.add(ch.Ranges...)
	c.Wake()
}

// checkAll makes the next checks look at every range.
func (c *Controller) checkAll() {
	c.leases.addAll()
	c.away.addAll()
	c.targets.addAll()
}

// clientsAlone reports whether only consumer groups and transactions changed.
func clientsAlone(ch fsm.Change) bool {
	return len(ch.Groups)+len(ch.Transactions) > 0 && len(ch.Ranges)+len(ch.Coordinators) == 0 && !ch.Topics &&
		!ch.Nodes && !ch.Repairs && !ch.Restored
}

// acknowledge answers the beats of other nodes while this node is the Raft leader. In this order, it notes which
// beats have arrived, verifies its leadership, and acknowledges those beats. So an acknowledgement proves that
// this node was still the Raft leader after the beat was sent.
func (c *Controller) acknowledge(ctx context.Context) {
	_, known := c.cfg.Tracker.Now()
	for wait.Sleep(ctx, wait.UntilTick(c.cfg.Interval)) == nil {
		if _, slept := c.cfg.Tracker.Now(); slept != known {
			c.cfg.Log.Warn("this process was paused: restarting the timeouts of all nodes", "pause", slept-known)
			known = slept
		}
		c.cfg.Tracker.Applied(c.cfg.Machine.Applied())
		c.cfg.Tracker.Beat(c.cfg.Self, 0, c.cfg.SelfHealth())
		c.judgeDisks()
		if !c.cfg.Quorum.IsLeader() {
			continue
		}
		for n := range c.cfg.Machine.State().Nodes() {
			if n.Name != c.cfg.Self && n.State != fsm.NodeGone {
				c.cfg.Receiver.Look(ctx, n.Name, n.Incarnation)
			}
		}
		pending, term := c.cfg.Receiver.Pending(), c.cfg.Quorum.Term()
		asked := c.cfg.Clock()
		verify, cancel := context.WithTimeout(ctx, time.Second)
		err := c.cfg.Quorum.VerifyLeader(verify)
		cancel()
		if err != nil {
			c.cfg.Log.Debug("failed to verify the Raft leadership", "error", err)
			continue
		}
		c.cfg.Extend(asked)
		c.cfg.Receiver.Acknowledge(pending, term, c.cfg.Self)
	}
}

// place runs a round after every change, and once per interval, because a node that stops sending beats causes no
// change.
func (c *Controller) place(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait.UntilTick(c.cfg.Interval)):
		case <-c.wake:
		}
		if c.cfg.Quorum.IsLeader() {
			c.cfg.Tracker.ExcuseDeafness()
			c.round(ctx)
			c.retarget(ctx)
		} else {
			c.cfg.Tracker.NoteDeafness(c.cfg.Self)
			c.forget()
		}
	}
}

// now returns the time by which other nodes are judged. It does not advance while this process is paused, so a
// paused leader does not declare other nodes dead.
func (c *Controller) now() time.Duration {
	now, _ := c.cfg.Tracker.Now()
	return now
}

// forget drops the state that only a leader needs.
func (c *Controller) forget() {
	c.checkAll()
	clear(c.attempts)
	clear(c.fitSince)
	clear(c.again)
	c.unplaced = unplaced{}
	c.mu.Lock()
	c.healing = Healing{}
	clear(c.stuck)
	c.mu.Unlock()
}
