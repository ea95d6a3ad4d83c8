package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/internal/tierread"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

// slowWorkers is the number of ranges that can run their slow step at the same time.
const slowWorkers = 8

// Engine holds the replicas of one node and keeps them in line with the applied metadata. All methods are safe for
// concurrent use.
type Engine struct {
	*env

	// Receiver is the follower's side of replication.
	Receiver *Receiver
	// Source serves sealed segments to the repairs of other nodes.
	Source *Source
	// Pressure measures how busy this node is with its clients.
	Pressure *Pressure
	// Compactor compacts the ranges that this node leads, and keeps its replicas at the catalogue's generation.
	Compactor *compaction.Compactor
	// FollowerReads lets consumers read from followers.
	FollowerReads *FollowerReads

	sender   *sender
	promoter *promoter
	reporter *reporter
	holes    *holeFiller
	adder    *adder
	verifier *verify.Verifier
	// stayers has the other voters verify their records before a leader removes one.
	stayers *verify.Asker

	cancel      context.CancelCauseFunc
	dirty       *work       // ranges that changed in the metadata, for loop
	unopened    *work       // ranges that may need a directory, for runCreation
	directories *work       // slow steps that create or remove a directory, for directoryWorker
	decided     *work       // ranges that may have a new due marker, for runMarkers
	targetsNow  wait.Signal // a target, a repair job or a set of replicas has changed
	admitting   atomic.Bool
	// directoriesDue counts the ranges in directories, and those that runCreation has taken.
	directoriesDue atomic.Int64
	arrivals       handover.Arrivals
	metrics        metrics
}

// New starts an engine on an open store. The engine does nothing until the node has caught up with the metadata. The
// store's fence must be the state machine's lease view. Close stops the engine and leaves the store open.
func New(cfg Config) (*Engine, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	e := &Engine{dirty: newWork(), unopened: newWork(), directories: newWork(), decided: newWork(),
		targetsNow: wait.NewSignal()}
	e.env = &env{
		cfg: cfg, self: cfg.Self, machine: cfg.Machine, store: cfg.Store, log: cfg.Log.Named("replica"),
		slots: &slotTable{engine: e, slots: make(map[vtop.Range]*slot)}, watches: newWatches(), slow: newWork(),
		agenda: newAgenda(),
	}
	e.ctx, e.cancel = context.WithCancelCause(context.Background())
	e.tier = tierread.NewReader(e.ctx, tierread.Config{Store: cfg.Tiers, Limits: cfg.Store.ProducerLimits(),
		Memory: debug.SetMemoryLimit(-1), Wake: e.watches.moved, Go: e.goroutine})
	e.promoter, e.reporter, e.adder = newPromoter(e), newReporter(e.env), newAdder(e.env)
	e.sender = &sender{env: e.env, reporter: e.reporter, peers: make(map[vtop.NodeName]*peer)}
	e.Receiver = &Receiver{env: e.env}
	e.Pressure = &Pressure{env: e.env}
	e.Source = newSource(e.env, e.Pressure)
	e.Compactor = newCompactor(e)
	e.FollowerReads = &FollowerReads{env: e.env, compactor: e.Compactor}
	e.holes = &holeFiller{env: e.env, found: wait.NewSignal()}
	e.verifier, e.stayers = newVerifier(e), verify.NewAsker(e.askLogEnds)
	e.admitting.Store(true)
	e.machine.Observe(e.observe)
	e.goroutine(e.loop)
	e.goroutine(e.runCreation)
	e.goroutine(e.runMarkers)
	e.goroutine(e.adder.run)
	e.goroutine(e.promoter.run)
	e.goroutine(e.reporter.run)
	e.goroutine(e.awaitCaughtUp)
	e.goroutine(e.holes.run)
	if cfg.DutyInterval > 0 {
		e.goroutine(e.runDuties)
		e.goroutine(e.runFileChecks)
	}
	if cfg.TargetInterval > 0 {
		e.goroutine(e.runTargets)
	}
	for range slowWorkers {
		e.goroutine(e.slowWorker)
	}
	for range directoryWorkers {
		e.goroutine(e.directoryWorker)
	}
	return e, nil
}

// observe runs on the state machine's apply goroutine, so it must not wait for the disk or the network.
func (e *Engine) observe(c fsm.Change) {
	if c.FloorsOnly {
		c.Ranges = slices.DeleteFunc(slices.Clone(c.Ranges), e.absorbFloor)
	}
	e.dirty.add(c.Ranges...)
	e.decided.add(c.Markers...)
	if c.Restored {
		for _, s := range e.slots.all() {
			e.decided.add(s.r)
		}
	}
	if c.Restored || c.Nodes {
		e.Wake()
	}
	if c.Repairs || c.Restored {
		e.targetsNow.Send()
	}
}

// absorbFloor handles a new floor without the slow step, and reports whether that is enough. It is for a healthy
// replica that leads or follows, has all that it acknowledged (I10), and has nothing to delete below the log start.
func (e *Engine) absorbFloor(r vtop.Range) bool {
	s := e.slots.get(r, false)
	if s == nil {
		return true // most ranges of a large cluster are elsewhere, and the change that adds a replica here queues it
	}
	if s.leading.Load() == nil && s.following.Load() == nil {
		return false
	}
	log := s.opened()
	rg, mine, ok := e.mine(e.machine.State(), r)
	if !ok || log == nil || log.Err() != nil || log.End() < rg.AckedBy(mine.ID) || log.Base() < rg.LogStart {
		return false
	}
	s.touch()
	return true
}

// Wake makes the engine check all its ranges again.
func (e *Engine) Wake() {
	for rg := range e.machine.State().RangesOf(e.self) {
		e.dirty.add(rg.ID)
	}
	for _, s := range e.slots.all() {
		e.dirty.add(s.r)
	}
}

// WakeRange makes the engine check one range again, after a repair has installed its replica or has ended. It does not
// block.
func (e *Engine) WakeRange(r vtop.Range) { e.dirty.add(r) }

// Active reports whether the engine has noticed that the node has caught up. Until then, it refuses all requests.
func (e *Engine) Active() bool { return e.caughtUp() }

// awaitCaughtUp activates the engine once the node has caught up with the metadata.
func (e *Engine) awaitCaughtUp() {
	for !e.cfg.CaughtUp() {
		if wait.Sleep(e.ctx, 20*time.Millisecond) != nil {
			return
		}
	}
	e.ready.Store(true)
	for _, info := range e.store.List() {
		e.slots.get(info.Range, true) // whether or not the metadata lists the replica
	}
	e.Wake()
}

// loop compares each changed range with the applied state. It blocks only while it has no work.
func (e *Engine) loop() {
	for {
		ranges, ok := e.dirty.takeAll()
		if !ok {
			return
		}
		if !e.caughtUp() {
			continue // awaitCaughtUp will enqueue all ranges
		}
		st := e.machine.State()
		for _, r := range ranges {
			e.updateRole(st, r)
		}
		e.promoter.wake.Send()
		e.queueSlowSteps(ranges)
	}
}

// queueSlowSteps queues the ranges for their slow step. If there are several, their missing directories are first
// created together.
func (e *Engine) queueSlowSteps(ranges []vtop.Range) {
	var unopened []vtop.Range
	for _, r := range ranges {
		if s := e.slots.get(r, false); s != nil && s.opened() == nil && len(ranges) > 1 {
			unopened = append(unopened, r)
		} else {
			e.slow.add(r)
		}
	}
	e.unopened.add(unopened...)
}

// updateRole makes the role changes that need no waiting. The slow workers and the promoter do the rest.
func (e *Engine) updateRole(st *fsm.State, r vtop.Range) {
	rg, mine, ok := e.mine(st, r)
	s := e.slots.get(r, ok)
	if s == nil {
		return
	}
	defer s.touch()
	if !ok {
		gone := fmt.Errorf("%w: the metadata lists no replica of range %s on this node", vtop.ErrUnknownRange, r)
		s.stopLeading(gone)
		s.stopFollowing(gone)
		return
	}
	topic, _ := st.Topic(r.Topic)
	s.imported.Store(topic.Source != nil)
	s.limit.begin(topic)
	held := rg.Lease.HeldBy(e.self, e.cfg.Incarnation())
	if ld := s.leading.Load(); ld != nil && (!held || !rg.Started || ld.epoch != rg.Lease.Epoch || ld.self != mine.ID) {
		s.stopLeading(&vtop.FencedError{Range: r, Claimed: ld.epoch, Applied: rg.Lease, Reason: "lease moved"})
	}
	if f := s.following.Load(); f != nil && (f.epoch != rg.Lease.Epoch || f.replica != mine.ID) {
		s.stopFollowing(&vtop.FencedError{Range: r, Claimed: f.epoch, Applied: rg.Lease, Reason: "lease moved"})
	}
	s.applyAcceptedLoss(rg)
	if !held {
		s.forgetPromotion()
	}
	switch {
	case held && rg.Started && mine.CanVote():
		e.ensureLeading(s, st, rg, mine)
	case held && mine.CanVote():
		e.promoter.add(s, rg, mine)
		if rg.EverStarted() {
			e.arrivals.Note()
		}
	}
	if s.leading.Load() == nil {
		e.watches.moved(r) // wake the callers of WaitLeading
	}
}

// fencedPause is the time between a leader's attempts to write the markers that it inherits.
const fencedPause = 50 * time.Millisecond

// ensureLeading begins or continues to lead an epoch that the metadata has started.
func (e *Engine) ensureLeading(s *slot, st *fsm.State, rg *fsm.Range, mine fsm.Replica) {
	if ld := s.leading.Load(); ld != nil {
		ld.applied(rg)
		return
	}
	s.mu.Lock()
	log, dropped := s.log, s.dropped
	s.mu.Unlock()
	if dropped == rg.Lease.Epoch {
		return // this node gave up the epoch and is releasing the lease
	}
	err := e.mayLead(s, st, rg, mine, log)
	if err == nil {
		// Raise the log start before serving. The value on disk may be older, and records below the applied log start
		// count as deleted (I7).
		err = log.RaiseLogStart(rg.LogStart)
	}
	var ld *leadership
	if err == nil {
		ld, err = s.lead(rg, mine.ID, log, st.Index())
	}
	if err == nil {
		_, visible := st.ReadableTopic(s.r.Topic)
		topic, _ := st.Topic(s.r.Topic)
		ld.hidden, ld.closed = !visible, imports.CheckOpen(topic, "write to")
		log.SetRestoredEnd(rg.RestoredEnd())
		if err = ld.appendGap(rg); err == nil {
			err = ld.markInherited()
		}
		if err != nil {
			ld.end(err)
		}
	}
	if fenced := (*vtop.FencedError)(nil); errors.As(err, &fenced) {
		// The lease has moved, or waits for the answer to a heartbeat. Another epoch would not help.
		s.become(RoleIdle, err.Error())
		time.AfterFunc(fencedPause, func() { e.dirty.add(s.r) })
		return
	}
	if err != nil {
		e.log.Error("cannot lead", "range", st.RangeName(s.r), "epoch", rg.Lease.Epoch, "error", err)
		s.giveUp(rg.Lease.Epoch, err)
		return
	}
	s.mu.Lock()
	s.promotion = nil
	s.becomeLocked(RoleLeading, "")
	s.leading.Store(ld)
	s.mu.Unlock()
	e.decided.add(s.r) // runMarkers has ignored the decisions since markInherited
	e.log.Info("leading", "range", st.RangeName(s.r), "epoch", ld.epoch, "start", ld.start, "high_watermark",
		ld.highWatermark())
	ld.applied(rg)
	ld.acknowledge(ld.self, log.Durable())
	e.watches.moved(s.r)
	if ld.start > 0 { // again, because consumers wait for the end of a slow promotion
		e.arrivals.Note()
	}
}

// mayLead checks that the log is still as it was when the epoch started.
func (e *Engine) mayLead(s *slot, st *fsm.State, rg *fsm.Range, mine fsm.Replica, log *storage.Log) error {
	if log == nil || log.ReplicaID() != mine.ID {
		return errors.New("the epoch started, but its log is not open")
	}
	start, _ := rg.Epochs.Last()
	if end, durable, _ := log.Position(); end != start.Start || durable != end {
		// A StartEpochs proposal seemed to have failed, so this node tried again and fetched more records from another
		// voter. Then the first proposal was accepted after all. The fetched records lie beyond the epoch's start.
		// Appending after them would assign their offsets twice (I2).
		return fmt.Errorf("epoch %d started at %d, but this log ends at %d (durable %d)", rg.Lease.Epoch, start.Start, end,
			durable)
	}
	s.mu.Lock()
	if s.reconciled.Epoch == rg.Lease.Epoch {
		s.reconciled.Started = true // the log ends at the epoch's start, so the new table entry changes nothing
	}
	s.mu.Unlock()
	return protocol.Serve(rg.Lease, mine.ID, e.viewOf(st, rg), s.local(mine))
}

// failed handles a disk failure of a log. The replica stops leading or following; the log must be reopened before it is
// used again.
func (e *Engine) failed(s *slot, err error) {
	e.metrics.storageFailures.Add(1)
	e.log.Error("storage failed for a range", "range", e.name(s.r), "error", err)
	s.requireReconcile()
	if ld := s.leading.Load(); ld != nil {
		s.giveUp(ld.epoch, err)
	}
	s.stopFollowing(err)
	s.become(RoleFailed, err.Error())
	e.slow.add(s.r)
}

func (e *Engine) slowWorker() {
	for {
		r, ok := e.slow.take()
		if !ok {
			return
		}
		if e.changesDirectory(r) {
			e.directoriesDue.Add(1)
			e.directories.add(r)
			continue
		}
		e.slowStep(r)
		e.slow.done(r)
	}
}
