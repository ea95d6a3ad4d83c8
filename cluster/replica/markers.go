package replica

import (
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// Nobody sends markers. One Raft entry decides a transaction and makes a marker due on each of its ranges, and each
// range's leader writes its own: before it serves in a new epoch, when it applies the decision, and before the
// producer's next batch. A marker stays due until the floor covers it, so the next leader repeats a truncated one.
//
// Every function here loads the applied state under the append lock. A state from before could still have a marker that
// is no longer due, and that marker would end the producer's next transaction.

// markerProgress tracks which due markers a leadership has written, and which of them are committed.
type markerProgress struct {
	// scanned is the index of the last state whose due markers are all in the log. The log's append lock guards it.
	scanned uint64
	// failed is true if the last attempt to write them failed. The duties then try again.
	failed atomic.Bool

	// leadership.mu guards the rest. oldest and latest are the first and the last scan that the floor does not cover yet.
	// With only the last one, a busy range would never report any. committed is the index of the last covered scan.
	oldest, latest markerScan
	committed      uint64
}

// markerScan says that all markers that were due at a Raft index are in the log below end. The zero value is no scan.
type markerScan struct {
	index uint64
	end   vtop.Offset
}

func (p *markerProgress) add(scan markerScan) {
	if scan.index <= max(p.latest.index, p.committed) {
		return
	}
	if p.latest = scan; p.oldest.index <= p.committed {
		p.oldest = scan
	}
}

// below returns the index of the last state whose due markers are all below the floor, or 0.
func (p *markerProgress) below(floor vtop.Offset) uint64 {
	for _, scan := range [...]markerScan{p.oldest, p.latest} {
		if scan.end <= floor {
			p.committed = max(p.committed, scan.index)
		}
	}
	if p.oldest.index <= p.committed {
		p.oldest = p.latest
	}
	return p.committed
}

// runMarkers writes the markers of the decisions that this node applies.
func (e *Engine) runMarkers() {
	for {
		ranges, ok := e.decided.takeAll()
		if !ok {
			return
		}
		if e.cfg.BeforeMarkers != nil {
			e.cfg.BeforeMarkers()
		}
		for _, r := range ranges {
			if s := e.slots.get(r, false); s != nil {
				if ld := s.leading.Load(); ld != nil && hasDueMarker(e.machine.State(), r) {
					_ = ld.mark(ld.writeDue) // the duties try again
				}
			}
		}
	}
}

func hasDueMarker(st *fsm.State, r vtop.Range) bool {
	for range st.DueMarkers(r) {
		return true
	}
	return false
}

// markInherited ends the spans that earlier leaders have left open, unless their transaction is open too. It runs
// before the leadership serves, so the last stable offset is not below one that an earlier leader returned (I7).
func (l *leadership) markInherited() error {
	e := l.slot.engine
	if l.log.Stable() == l.log.End() && !hasDueMarker(e.machine.State(), l.r) {
		return nil
	}
	var orphans []vtop.Offset
	err := l.mark(func(w storage.Markers, st *fsm.State) {
		if rg, ok := st.Range(l.r); ok {
			orphans = l.abortSpans(w, func(first vtop.Offset, _ fsm.Producer) bool { return first < rg.AbortSpansBelow() })
			l.endRestoredSpans(w, st, rg)
		}
		l.writeDue(w, st)
		open := map[fsm.Producer]bool{}
		for t := range st.OpenTransactionsOn(l.r) {
			open[t.Producer] = true
		}
		orphans = append(orphans, l.abortSpans(w, func(_ vtop.Offset, p fsm.Producer) bool { return !open[p] })...)
	})
	if len(orphans) > 0 {
		e.metrics.orphanedSpans.Add(uint64(len(orphans)))
		e.log.Warn("aborted transactions whose outcome was lost in a recovery", "range", e.name(l.r), "epoch", l.epoch,
			"transactions", len(orphans), "offset", orphans[0])
	}
	return err
}

// endRestoredSpans ends the spans from before a restore as its point has decided them, and aborts the others. Their
// producers may have a later transaction on the range by now, whose marker must not decide them.
func (l *leadership) endRestoredSpans(w storage.Markers, st *fsm.State, rg *fsm.Range) {
	if rg.RestoredIndex == 0 {
		return
	}
	for due := range st.DueMarkers(l.r) {
		if due.Index <= rg.RestoredIndex {
			l.writeMarker(w, due)
		}
	}
	// Once no restored record is left, a span below end may be a later one whose first records were trimmed.
	if end := rg.RestoredEnd(); end > rg.Start() {
		l.abortSpans(w, func(first vtop.Offset, _ fsm.Producer) bool { return first < end })
	}
}

// abortSpans aborts the open spans that orphaned accepts, and returns their first offsets.
func (l *leadership) abortSpans(w storage.Markers, orphaned func(vtop.Offset, fsm.Producer) bool) (out []vtop.Offset) {
	for _, span := range w.OpenSpans() {
		if orphaned(span.First, fsm.Producer{ID: span.ID, Epoch: span.Epoch}) {
			w.Abort(span, l.slot.engine.cfg.Now().UnixMilli())
			out = append(out, span.First)
		}
	}
	return out
}

// mark runs write under the append lock. write must call writeDue.
func (l *leadership) mark(write func(storage.Markers, *fsm.State)) error {
	var index uint64
	end, err := l.log.Mark(l.epoch, func(w storage.Markers) {
		st := l.slot.engine.machine.State()
		write(w, st)
		if hasDueMarker(st, l.r) {
			index = st.Index()
		}
	})
	if l.markers.failed.Store(err != nil); err == nil {
		l.mu.Lock()
		l.markers.add(markerScan{index, end})
		l.mu.Unlock()
		l.marked()
	}
	l.slot.touch()
	return err
}

// marked replicates new markers, and wakes the fetches that wait for the last stable offset. They need not wait for the
// replication, because the decisions are already in Raft.
func (l *leadership) marked() {
	l.wakeFlows()
	l.slot.engine.watches.moved(l.r)
}

// writeDue writes the markers that have become due since the last call.
func (l *leadership) writeDue(w storage.Markers, st *fsm.State) {
	for due := range st.DueMarkers(l.r) {
		if due.Index > l.markers.scanned {
			l.writeMarker(w, due)
		}
	}
	l.markers.scanned = st.Index()
}

// writeMarker appends a marker unless the log has it, and reports whether it did. A transaction can name an imported
// range, but has no records there, and its marker would take an offset of the source.
func (l *leadership) writeMarker(w storage.Markers, due fsm.DueMarker) bool {
	if l.closed != nil {
		return false
	}
	return w.Write(batch.Marker{ProducerID: due.ProducerID, ProducerEpoch: due.Epoch, Number: fsm.MarkerNumber(due.Number),
		Commit: due.Commit}, l.slot.engine.cfg.Now().UnixMilli())
}
