package replica

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

// dutyTime bounds one proposal of a duty.
const dutyTime = 5 * time.Second

// runDuties does what a leader owes on its own clock: floors first, for they are quick and others wait for them.
func (e *Engine) runDuties() {
	keeper := wait.NewSignal()
	if !e.goroutine(func() { e.runKeeper(keeper) }) || e.cfg.DutyInterval < 0 {
		return
	}
	tick := time.NewTicker(e.cfg.DutyInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-e.ctx.Done():
			return
		}
		e.pulse(time.Now())
		_ = e.ReportFloors(e.ctx)
		keeper.Send()
	}
}

// runKeeper does the slow duties: rolling, sealing, retention. They read whole segments and so run beside the floors.
func (e *Engine) runKeeper(due <-chan struct{}) {
	for {
		select {
		case <-due:
			e.housekeep(e.ctx)
		case <-e.ctx.Done():
			return
		}
	}
}

// Duties does one round of all duties now. The daemon's clock calls them by itself.
func (e *Engine) Duties(ctx context.Context) error {
	e.pulse(time.Now())
	err := e.ReportFloors(ctx)
	e.checkNames()
	e.housekeep(ctx)
	return err
}

// pulse answers what waits too long, looks for stuck replicas, and tells who has no room.
func (e *Engine) pulse(now time.Time) {
	for _, s := range e.slots.all() {
		if ld := s.leading.Load(); ld != nil {
			ld.expire(now)
		}
	}
	for _, p := range e.sender.allPeers() {
		p.watchdog(now, e.cfg.StallTimeout)
	}
}

// ReportFloors tells the metadata how far the ranges that this node leads are safe: only what moved since it was told
// last, in few commands. While a change of voters is in flight nothing is reported for its range.
func (e *Engine) ReportFloors(ctx context.Context) error {
	var items []fsm.FloorReport
	var of []*leadership
	for _, s := range e.slots.all() {
		if ld := s.leading.Load(); ld != nil {
			if item, ok := ld.floorReport(); ok {
				items, of = append(items, item), append(of, ld)
			}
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
	ctx, cancel := context.WithTimeout(ctx, dutyTime)
	defer cancel()
	out, err := e.cfg.Propose(ctx, &fsm.ReportFloors{Items: items})
	if err == nil {
		err = out.Err()
	}
	if err != nil {
		if e.ctx.Err() == nil {
			e.log.Debug("report floors", "ranges", len(items), "error", err)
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

// floorReport is what there is to tell, ok only if it differs from what was told.
func (l *leadership) floorReport() (item fsm.FloorReport, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pos, ok := l.book.Position()
	if !ok || l.ended != nil {
		return item, false
	}
	end := l.log.End()
	item = fsm.FloorReport{Range: l.r, Epoch: pos.Epoch, Config: pos.Version, Floor: pos.Floor,
		QuorumPosition: min(pos.Quorum, end), LogEnd: end}
	for _, k := range l.book.Marks() {
		item.Acked = append(item.Acked, fsm.ReplicaEnd{ID: k.Replica, End: min(k.End, end)})
	}
	return item, !item.Equal(l.reported)
}

// housekeep goes through all ranges once.
func (e *Engine) housekeep(ctx context.Context) {
	if !e.caughtUp() {
		return
	}
	defer e.holes.mend(ctx)
	st := e.machine.State()
	for _, s := range e.slots.all() {
		if ctx.Err() != nil || e.ctx.Err() != nil {
			return
		}
		log := s.opened()
		rg, ok := st.Range(s.r)
		if !ok || log == nil || log.Err() != nil {
			continue
		}
		// Again: the last record of a segment may have come after word of it, and nothing behind it.
		e.closeCatalogued(st, s.r, log)
		s.publish(st, log)
		if ld := s.leading.Load(); ld != nil {
			e.lead(ctx, st, rg, ld)
		}
	}
}

// lead does the duties of one leadership. Each effect is under the lease: in the metadata by the epoch, on disk by the
// fence.
func (e *Engine) lead(ctx context.Context, st *fsm.State, rg *fsm.Range, ld *leadership) {
	topic, ok := st.Topic(rg.ID.Topic)
	if !ok {
		return
	}
	cfg := topicconfig.Parse(topic.Config)
	ld.log.SetSegmentBytes(cfg.RollBytes())
	age := cfg.RollAge()
	if tailBytes(ld.log) >= cfg.RollBytes() {
		age = 0 // it was set lower since, and nobody appends
	}
	if rolled, err := ld.log.Roll(ld.epoch, time.Now(), age); err != nil {
		e.log.Debug("roll", "range", e.name(ld.r), "error", err)
	} else if rolled {
		ld.kick()
	}
	ld.register(ctx, st, rg)
	st = e.machine.State() // what was catalogued just now is subject to retention in this round
	if rg, ok = st.Range(ld.r); ok {
		e.retain(ctx, st, rg, ld, cfg)
	}
}

// tailBytes is the size of what is not closed yet.
func tailBytes(log *storage.Log) (size int64) {
	for _, s := range log.Segments() {
		if s.State == storage.SegmentTail {
			size = s.Bytes
		}
	}
	return size
}
