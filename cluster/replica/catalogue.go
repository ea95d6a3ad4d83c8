package replica

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// publish seals what the catalogue has and this replica holds closed; another root than the catalogue's is damage (I9).
func (s *slot) publish(st *fsm.State, log *storage.Log) {
	for _, seg := range log.Closed() {
		entry, ok := st.Segment(s.r, seg.Base)
		if !ok || entry.End != seg.End {
			continue
		}
		if err := log.Seal(seg.Base, entry.Root); err != nil {
			s.engine.log.Error("cannot seal a segment", "range", st.RangeName(s.r), "base", seg.Base, "end", seg.End,
				"error", err)
		}
	}
}

// catalogue does at once what the duties do on their clock: publishes what the catalogue has, and registers what is
// committed.
func (l *leadership) catalogue(ctx context.Context) {
	st := l.slot.engine.machine.State()
	rg, ok := st.Range(l.r)
	if !ok {
		return
	}
	l.slot.publish(st, l.log)
	l.register(ctx, st, rg)
}

// register catalogues closed segments that are committed as a whole. The root is computed under no lock.
func (l *leadership) register(ctx context.Context, st *fsm.State, rg *fsm.Range) {
	e := l.slot.engine
	select {
	case l.registering <- struct{}{}:
		defer func() { <-l.registering }()
	case <-ctx.Done():
		return
	}
	if now, ok := e.machine.State().Range(l.r); ok {
		st, rg = e.machine.State(), now // it may have been another's turn
	}
	for _, seg := range l.log.Closed() {
		if _, known := st.Segment(l.r, seg.Base); known || seg.End > l.highWatermark() || seg.Base < rg.CatalogueEnd {
			continue
		}
		root, bytes, err := l.log.Root(seg.Base)
		if err != nil {
			e.log.Error("cannot compute the root of a segment", "range", st.RangeName(l.r), "base", seg.Base, "error", err)
			return
		}
		l.mu.Lock()
		version := l.book.Version()
		l.mu.Unlock()
		e.sealStep(l.r, SealCommitted)
		cmd := &fsm.RegisterSegment{Range: l.r, Epoch: l.epoch, Config: version, Base: seg.Base, End: seg.End, Bytes: bytes,
			Root: root, SealedAt: e.cfg.Now().UnixMilli()}
		if !l.duty(ctx, cmd) {
			return
		}
		e.sealStep(l.r, SealCatalogued)
		if err := l.log.Seal(seg.Base, root); err != nil {
			e.log.Error("cannot seal a segment", "range", st.RangeName(l.r), "base", seg.Base, "error", err)
			return
		}
	}
}

// duty proposes under the lease's context.
func (l *leadership) duty(ctx context.Context, cmd fsm.Command) bool {
	e := l.slot.engine
	ctx, cancel := context.WithTimeout(ctx, dutyTime)
	defer cancel()
	stop := context.AfterFunc(l.ctx, cancel)
	defer stop()
	out, err := e.cfg.Propose(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	if err != nil && l.ctx.Err() == nil {
		e.log.Debug("duty", "command", cmd.Op(), "range", e.name(l.r), "error", err)
	}
	return err == nil
}
