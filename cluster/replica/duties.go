package replica

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

// runDuties runs the periodic work of a leader. Floors come first, because they are quick and other work waits for
// them. The slow duties (rolling, sealing and retention) read entire segments, so they have their own goroutine.
func (e *Engine) runDuties() {
	housekeeping := wait.NewSignal()
	e.goroutine(func() {
		for housekeeping.Wait(e.ctx) {
			e.housekeep(e.ctx)
		}
	})
	for range wait.Ticks(e.ctx, e.cfg.DutyInterval) {
		e.checkTimeouts(time.Now())
		_ = e.ReportFloors(e.ctx)
		housekeeping.Send()
	}
}

// Duties runs one round of all duties now, for every range. In vtopd a timer runs them, for the active ranges.
func (e *Engine) Duties(ctx context.Context) error {
	for _, s := range e.slots.all() {
		s.checkDue.Store(true)
		s.touch()
	}
	e.checkTimeouts(time.Now())
	err := e.ReportFloors(ctx)
	e.checkFiles()
	e.housekeep(ctx)
	return err
}

// checkTimeouts fails the batches that have waited too long, retries markers, and looks for stalled followers.
func (e *Engine) checkTimeouts(now time.Time) {
	flows := map[*peer][]*flow{}
	for ld := range e.activeLeaderships {
		ld.expire(now)
		if ld.markers.failed.Load() {
			e.decided.add(ld.r)
		}
		for _, f := range *ld.flows.Load() {
			flows[f.peer] = append(flows[f.peer], f)
		}
	}
	for p, of := range flows {
		p.watchdog(of, now, e.cfg.StallTimeout)
	}
}

// ReportFloors reports to the metadata how far the ranges that this node leads are committed. It sends only the floors
// that changed, in batches. It skips a range while a change of its voters is in progress.
func (e *Engine) ReportFloors(ctx context.Context) error {
	var items []fsm.FloorReport
	var of []*leadership
	for _, ld := range slices.SortedFunc(e.activeLeaderships, func(a, b *leadership) int { return a.r.Compare(b.r) }) {
		if item, ok := ld.floorReport(); ok {
			items, of = append(items, item), append(of, ld)
		}
	}
	var last error
	for len(items) > 0 {
		n := min(len(items), fsm.MaxItems)
		if err := e.reportFloors(ctx, items[:n], of[:n]); err != nil {
			last = err
		}
		items, of = items[n:], of[n:]
	}
	return last
}

func (e *Engine) reportFloors(ctx context.Context, items []fsm.FloorReport, of []*leadership) error {
	out, err := e.propose(ctx, e.machine.State().PackFloors(items))
	if err != nil {
		if e.ctx.Err() == nil {
			e.log.Debug("cannot report floors", "ranges", len(items), "error", err)
		}
		return err
	}
	for i, ld := range of {
		if i < len(out.Items) && out.Items[i].Refusal == nil {
			ld.mu.Lock()
			ld.reported = items[i]
			ld.mu.Unlock()
		}
	}
	return nil
}

// floorReport returns the current report. ok is false if the leader may not report now, or if the metadata has
// already accepted an identical report.
func (l *leadership) floorReport() (item fsm.FloorReport, ok bool) {
	var lagging, stored []vtop.ReplicaID // a delayed copy of an earlier report can change the stored list
	st := l.slot.engine.machine.State()
	if rg, ok := st.Range(l.r); ok && feature.Enabled(feature.LaggingReplicas, st.Cluster().Level) {
		lagging, stored = l.lagging(rg), rg.Lagging
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	pos, ok := l.quorum.Position()
	if !ok || l.ended != nil {
		return item, false
	}
	end := l.log.End()
	item = fsm.FloorReport{Range: l.r, Epoch: pos.Epoch, Config: pos.Version, Floor: pos.Floor,
		QuorumPosition: min(pos.Quorum, end), LogEnd: end, Marked: l.markers.below(pos.Floor), Lagging: lagging}
	for _, k := range l.quorum.Marks() {
		item.Acked = append(item.Acked, fsm.ReplicaEnd{ID: k.Replica, End: min(k.End, end)})
	}
	return item, !item.Equal(l.reported) || !slices.Equal(lagging, stored)
}

// busy reports whether checkTimeouts or ReportFloors has work left for the leadership.
func (l *leadership) busy() bool {
	waiting := l.waiting() > 0 || l.markers.failed.Load()
	_, unreported := l.floorReport()
	return waiting || unreported || slices.ContainsFunc(*l.flows.Load(), (*flow).needsWatchdog)
}

// housekeep runs the slow duties once for every active range.
func (e *Engine) housekeep(ctx context.Context) {
	if !e.caughtUp() {
		return
	}
	clock, _ := e.cfg.Expiry()
	e.agenda.ring(time.Now(), clock.Now)
	slots := e.agenda.slots()
	for s := range wait.Spread(ctx, slots, e.cfg.DutyInterval/2) {
		if ctx.Err() != nil || e.ctx.Err() != nil {
			return
		}
		e.agenda.visit(s, func() alarm { return e.replicaDuties(ctx, s) })
	}
	e.holes.fill(ctx, slots)
}

// replicaDuties runs the slow duties of one replica, and returns the alarm for its next visit.
func (e *Engine) replicaDuties(ctx context.Context, s *slot) alarm {
	st, log, ld := e.machine.State(), s.opened(), s.leading.Load()
	rg, ok := st.Range(s.r)
	if !ok || log == nil || log.Err() != nil {
		return alarm{busy: ld != nil} // the slow step touches the slot when it opens the log
	}
	// Normally the slow step closes a segment when it appears in the catalogue. A lagging follower cannot do
	// that, because it does not have the segment's last record yet. If no later record arrives to start the next
	// segment, this call is the only one that closes it.
	e.closeCatalogued(st, s.r, log)
	s.publish(st, log)
	if closed := log.Closed(); len(closed) > 0 && closed[0].End <= rg.LogStart {
		e.slow.add(s.r) // it was closed after the log start had moved
	}
	next := alarm{busy: e.Compactor.Follow(st, rg)}
	next.busy = e.watchLimit(st, rg, s, log) || next.busy
	if ld != nil {
		next = next.or(e.leaderDuties(ctx, st, rg, ld))
		next.busy = next.busy || ld.busy() || !onTarget(rg)
	}
	next.busy = next.busy || unfinished(log)
	return next
}

// unfinished reports whether a log has records to sync, a closed segment to seal, or a hole to repair.
func unfinished(log *storage.Log) bool {
	return log.Durable() < log.End() || slices.ContainsFunc(log.Segments(), func(s storage.SegmentInfo) bool {
		return s.State == storage.SegmentClosed || s.Hole != ""
	})
}

// leaderDuties runs the duties of one leadership. It is safe if the lease ends meanwhile: the metadata and the log both
// refuse changes from an old epoch.
func (e *Engine) leaderDuties(ctx context.Context, st *fsm.State, rg *fsm.Range, ld *leadership) (next alarm) {
	topic, ok := st.Topic(rg.ID.Topic)
	if !ok {
		return next
	}
	cfg := topicconfig.Parse(topic.Settings())
	ld.log.SetSegmentBytes(cfg.RollBytes())
	base, size := tailOf(ld.log)
	next = e.roll(st, ld, cfg, base, size)
	ld.register(ctx, st, rg)
	st = e.machine.State() // retention also applies to the segments that were just catalogued
	if rg, ok = st.Range(ld.r); !ok {
		return next
	}
	next.busy = next.busy || max(rg.CatalogueEnd, rg.LogStart) < base // segments are left to register
	// Retention and compaction take turns, because deleting an input wastes a round. A full disk cannot wait.
	full := e.fullDisk(rg)
	clock, _ := e.cfg.Expiry()
	hold := ld.repairs.check(st, rg, time.Now(), clock.Now, e.cfg.RepairHold, full)
	if full == "" && e.Compactor.Running(ld.r) {
		return alarm{busy: true}
	}
	tiering := topicconfig.ParseTiering(topic.Settings())
	if topic.Source != nil {
		cfg, tiering = imports.Deletion(topic)
	}
	next = next.or(e.retain(ctx, st, rg, ld, cfg, tiering.Drop, hold)).or(e.tierDuties(st, rg, ld, tiering, hold))
	if rg.Tiered() {
		return next // compaction would not see the older values of a key
	}
	busy, at := e.Compactor.Lead(ld.ctx, ld.log, ld.epoch, hold.until)
	return next.or(alarm{busy: busy, expiry: at})
}
