package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/cluster/internal/cutoff"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
	"github.com/vtop-log/vtop/cluster/internal/txn"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/repair"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// Core has the parts of a node that run on top of the metadata, the store and the network: the replica engine, repairs,
// the coordinators, heartbeats and the controller. It is the only place that connects them. A Node runs it on Raft and
// real sockets, and the simulation on its own Env. It is safe for concurrent use.
type Core struct {
	cfg     Config
	log     hclog.Logger
	machine *fsm.Machine
	store   *storage.Store
	mux     *transport.Mux
	// started is from before the metadata was opened.
	started time.Time

	env      Env
	clock    *wallclock.Clock
	tracker  *liveness.Tracker
	belief   liveness.Belief
	gates    gates
	placer   placer
	engine   *replica.Engine
	handover *handover.Service
	control  *controller.Controller
	features
	// history is set before start. A simulation, whose disks are never set back, leaves it empty.
	history aside.History
	// commit and slowRound are set before start, too: see coord.Config.
	slowRound func() time.Duration
	commit    func(context.Context, fsm.Command) (fsm.Outcome, error)

	// joined is set once the node is a member of its cluster and its incarnation is final. The same step sets the
	// next five fields.
	joined       atomic.Bool
	sender       atomic.Pointer[liveness.Sender]
	runner       atomic.Pointer[repair.Runner]
	slots        atomic.Pointer[coord.Slots]
	groups       atomic.Pointer[group.Coordinator]
	transactions atomic.Pointer[txn.Coordinator]

	leaving atomic.Bool
	// cutOff changes only in a Node.
	cutOff cutoff.Watch
}

// Env is what a Core needs from its process. Fields are required unless they say otherwise.
type Env struct {
	// Self identifies the process. Its incarnation is final when Core.Join is called.
	Self func() transport.Self
	// Clock is the monotonic clock of the Machine's lease deadline.
	Clock func() time.Duration

	// Quorum is this node's part of the Raft group, and Voters lists the voters of that group.
	Quorum controller.Quorum
	Voters func() []vtop.NodeName
	// CaughtUp reports whether this process has applied everything that was committed when it started. CatchUp waits
	// until it has applied everything that was committed before the call.
	CaughtUp func() bool
	CatchUp  func(context.Context) error
	// VoterGone is called when the port of a Raft voter refuses connections.
	VoterGone func(vtop.NodeName)

	// Network calls other nodes by name, and Address returns their peer addresses.
	Network replica.Network
	Address func(vtop.NodeName) (string, bool)
	// DialHeartbeat opens a heartbeat stream, with its own time limit.
	DialHeartbeat func(context.Context, transport.Target) (*transport.Stream, error)
	// Dialer finds out whether a node's port accepts connections. Optional.
	Dialer transport.NetDialer

	// Disk returns how long the data disk has been hanging, and whether it fails. FreeBytes returns its free space, or 0
	// if that is unknown.
	Disk      func() (stalled time.Duration, failing bool)
	FreeBytes func() uint64
	// SyncTime returns how long a small sync takes at present. Without it, this node's disk never counts as slow.
	SyncTime func() time.Duration
	// Diverged is replica.Config.Diverged. Optional.
	Diverged func(r vtop.Range, log *storage.Log, from, known vtop.Offset) error
	// BeforeMarkers is replica.Config.BeforeMarkers. Optional.
	BeforeMarkers func()

	Tuning Tuning
}

// Tuning has the values that operators cannot set, but that a simulation changes. Zero selects the value of a Node.
type Tuning struct {
	// BeatInterval is the time between two heartbeats.
	BeatInterval time.Duration
	// PromotionDeadline, BalanceEvery and HomeAfter are those of controller.Config.
	PromotionDeadline, BalanceEvery, HomeAfter time.Duration
	// TargetInterval is that of replica.Config, and RepairChunks is repair.Config.Chunks.
	TargetInterval time.Duration
	RepairChunks   int
}

// StartCore starts the parts that run before the node is registered, and adds their handlers to mux. It uses only
// those fields of cfg that are not about the data directory, the ports or Raft. Call Join once the node is registered,
// and Stop before closing store and mux.
func StartCore(cfg Config, machine *fsm.Machine, store *storage.Store, mux *transport.Mux, env Env) (*Core, error) {
	cfg.withDefaults()
	c := &Core{cfg: cfg, log: cfg.Log, machine: machine, store: store, mux: mux, started: time.Now()}
	return c, c.start(env)
}

func (c *Core) start(env Env) (err error) {
	env.Tuning.BeatInterval = cmp.Or(env.Tuning.BeatInterval, beatInterval)
	if env.SyncTime == nil {
		env.SyncTime = func() time.Duration { return 0 }
	}
	c.env = env
	c.clock = wallclock.New(wallclock.Config{Self: c.cfg.Name, Voters: env.Voters, Wall: time.Now, Monotonic: env.Clock})
	c.tracker = liveness.NewTracker(liveness.Limits{Silence: c.cfg.NodeTimeout, DiskStall: diskStallSuspect,
		Behind: c.cfg.LeaseTime}, env.Clock)
	c.belief = liveness.Belief{Self: c.cfg.Name, Tracker: c.tracker, Voters: env.Voters,
		MayLead: func() bool { return c.TimeLeft() > 0 }}
	c.placer = placer{c.machine.State, c.Alive}
	c.Tiering = new(tiering.Service)
	c.openGates()
	c.engine, err = replica.New(replica.Config{
		Self: c.cfg.Name, Incarnation: func() vtop.Incarnation { return env.Self().Incarnation },
		Machine: c.machine, Store: c.store, Network: env.Network, Propose: c.gates.propose,
		CaughtUp: func() bool { return c.joined.Load() && env.CaughtUp() }, CatchUp: env.CatchUp, Diverged: env.Diverged,
		DiskFull:   func(node vtop.NodeName) bool { return c.Verdict(node).Health.NoSpace },
		RepairHold: c.cfg.RepairHold, RepairRate: c.cfg.RepairRate, TargetInterval: env.Tuning.TargetInterval,
		Now: c.clock.Now, Expiry: c.clock.Expiry, BeforeMarkers: env.BeforeMarkers, Tiers: c.Tiering, Log: c.log,
	})
	if err != nil {
		return err
	}
	c.engine.Serve(c.mux)
	c.handover = c.engine.NewHandover()
	transport.PauseWrites.Handle(c.mux, c.handover.Handle)
	transport.AnnounceGrants.Handle(c.mux, c.handover.HandleGrants)
	transport.WaitApplied.Handle(c.mux, c.handleWaitApplied)
	c.startController()
	c.startBackups()
	c.startSweeper()
	return nil
}

func (c *Core) startController() {
	receiver := liveness.NewReceiver(liveness.ReceiverConfig{
		Tracker: c.tracker, Address: c.env.Address, Evidence: func(vtop.NodeName) { c.control.Wake() },
		Time: c.clock.Report, Dialer: c.env.Dialer, Log: c.log.Named("liveness"),
	})
	tuning := c.env.Tuning
	c.control = controller.Start(controller.Config{
		Self: c.cfg.Name, Machine: c.machine, Quorum: c.env.Quorum, Tracker: c.tracker, Receiver: receiver,
		SelfHealth: c.health, LogEnds: c.logEnds, Extend: c.extend,
		Interval: tuning.BeatInterval, LogEndTimeout: logEndTimeout,
		PromotionDeadline: cmp.Or(tuning.PromotionDeadline, promotionDeadline),
		BalanceEvery:      cmp.Or(tuning.BalanceEvery, balanceEvery), HomeAfter: cmp.Or(tuning.HomeAfter, homeAfter),
		HealAfter: c.cfg.HealAfter, RepairRate: c.cfg.RepairRate,
		Clock: c.env.Clock, Expiry: c.clock.Expiry, Log: c.log.Named("controller"),
		Pause: c.handover.Pause, Announce: c.handover.Announce,
	})
	c.mux.HandleStream(transport.Heartbeat, receiver.Serve)
}

// Join starts the parts that need the node's registered incarnation. It must be called at most once, and not during or
// after Stop. A Node calls it itself.
func (c *Core) Join() error {
	if err := errors.Join(c.startCoordinators(), c.startRepairs()); err != nil {
		return err
	}
	c.joined.Store(true)
	c.sender.Store(liveness.StartSender(liveness.SenderConfig{
		Interval: c.env.Tuning.BeatInterval, AckTimeout: 2 * c.cfg.NodeTimeout,
		Leads: c.env.Quorum.IsLeader, Voters: c.otherVoters,
		Dial: c.env.DialHeartbeat, Beat: c.beat, Extend: c.extend, Time: c.clock.Heard, Gone: c.env.VoterGone,
		Clock: c.env.Clock, Log: c.log.Named("liveness"),
	}))
	return nil
}

// startCoordinators starts the coordinators of the slots that are granted to this process. They share one proposer.
func (c *Core) startCoordinators() error {
	slots := coord.Start(coord.Config{
		Self: c.cfg.Name, Incarnation: c.env.Self().Incarnation, Machine: c.machine, Clock: c.env.Clock,
		Propose: c.gates.propose, Fresh: c.env.CatchUp, CaughtUp: c.env.CaughtUp, Alive: c.Alive, Now: c.clock.Now,
		Commit: c.commit, DiskLate: c.diskLate, SlowRound: c.slowRound, Announced: &c.handover.Announced,
		Gate: c.gates.all, Log: c.log.Named("group"),
	})
	c.slots.Store(slots)
	c.transactions.Store(txn.Start(txn.Config{
		Slots: slots, WaitApplied: c.waitAppliedOn, Expiry: c.clock.Expiry, Log: c.log.Named("txn"),
	}))
	groups, err := group.New(group.Config{
		Slots: slots, LeaseTime: c.cfg.LeaseTime, Limits: c.cfg.Groups, Retention: c.cfg.OffsetRetention,
		Expiry: c.clock.Expiry, Log: c.log,
	})
	c.groups.Store(groups)
	return err
}

// startRepairs starts the runner for repairs whose destination is this node.
func (c *Core) startRepairs() error {
	runner, err := repair.New(repair.Config{
		Self: c.cfg.Name, Incarnation: c.env.Self().Incarnation, Machine: c.machine, Store: c.store, Peers: c.env.Network,
		Propose: c.env.Quorum.Propose, CaughtUp: c.env.CaughtUp, Follows: c.follows, Wake: c.engine.WakeRange,
		Alive: c.Alive, Pressure: c.engine.Pressure.Level, Chunks: c.env.Tuning.RepairChunks, Log: c.log,
	})
	c.runner.Store(runner)
	return err
}

// follows returns the replication progress of this node's replica of a range.
func (c *Core) follows(r vtop.Range) repair.Following {
	d, err := c.engine.Describe(r)
	if err != nil {
		return repair.Following{HighWatermark: -1, Why: err.Error()}
	}
	return repair.Following{HighWatermark: d.HighWatermark, Why: d.Why, AwaitsReads: c.engine.Verifier().Awaited(r)}
}

// Stop closes the parts in reverse start order, and releases the node's leases and coordinator slots. The metadata and
// the store must still work. If ctx ends first, the remaining steps are skipped as in a crash. A Node calls it itself.
func (c *Core) Stop(ctx context.Context) (err error) {
	if f := c.features; f.Backups != nil {
		f.Sweeper.Close()
		f.Tiering.Close()
		f.Restores.Close()
		f.Backups.Close()
	}
	if r := c.runner.Load(); r != nil {
		r.Close()
	}
	if s := c.slots.Load(); s != nil {
		s.Close()
	}
	if g := c.groups.Load(); g != nil {
		g.Close()
	}
	if t := c.transactions.Load(); t != nil {
		t.Close()
	}
	if c.engine != nil {
		err = c.engine.Close(ctx)
	}
	if c.control != nil {
		c.control.Close()
	}
	c.releaseSlots(ctx) // after the controller has stopped, or it would grant them again
	if s := c.sender.Load(); s != nil {
		s.Close()
	}
	return err
}

// Engine returns the replica engine. Its methods return vtop.ErrNotReady until the node has caught up.
func (c *Core) Engine() *replica.Engine { return c.engine }

// Groups returns the consumer group coordinator, or vtop.ErrNotReady until the node has joined.
func (c *Core) Groups() (*group.Coordinator, error) {
	if g := c.groups.Load(); g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("%w: node %q has not joined yet", vtop.ErrNotReady, c.cfg.Name)
}

// Transactions returns the transaction coordinator, or vtop.ErrNotReady until the node has joined.
func (c *Core) Transactions() (*TransactionCoordinator, error) {
	if t := c.transactions.Load(); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%w: node %q has not joined yet", vtop.ErrNotReady, c.cfg.Name)
}

// Controller returns the controller, which acts only on the Raft leader.
func (c *Core) Controller() *controller.Controller { return c.control }
