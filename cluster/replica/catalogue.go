package replica

import (
	"cmp"
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage"
)

// publish seals each closed segment of this replica that the catalogue already lists, by writing its manifest. A
// segment whose root hash differs from the catalogue's is damaged (I9).
func (s *slot) publish(st *fsm.State, log *storage.Log) {
	for _, seg := range log.Closed() {
		entry, ok := st.SegmentAt(s.r, seg.Base)
		if ok && entry.Generation > 0 {
			return // compaction replaces this segment first
		}
		if !ok || entry.Base != seg.Base || entry.End != seg.End || divergesBelow(st, log, seg.End) {
			continue
		}
		if err := log.Seal(seg.Base, entry.Root); err != nil {
			s.engine.log.Error("cannot seal a segment", "range", st.RangeName(s.r), "base", seg.Base, "end", seg.End,
				"error", err)
		}
	}
}

// divergesBelow reports whether the log has records below the offset that a later epoch has replaced. Reconciling will
// truncate them (I8), which is no longer possible once their segment is sealed.
func divergesBelow(st *fsm.State, log *storage.Log, offset vtop.Offset) bool {
	rg, ok := st.Range(log.Range())
	if !ok {
		return false
	}
	end, _, runs := log.Position()
	cut, diverges := rg.Epochs.Cut(runs, end)
	return diverges && cut < offset
}

// catalogue seals the segments that are already in the catalogue, and adds newly committed segments to it. It does not
// wait for the next round of duties.
func (l *leadership) catalogue(ctx context.Context) {
	st := l.slot.engine.machine.State()
	rg, ok := st.Range(l.r)
	if !ok {
		return
	}
	l.slot.publish(st, l.log)
	l.register(ctx, st, rg)
}

// register adds closed, fully committed segments to the catalogue. It holds no mutex while it computes a root hash.
func (l *leadership) register(ctx context.Context, st *fsm.State, rg *fsm.Range) {
	e := l.slot.engine
	if l.registering.Acquire(ctx, 1) != nil {
		return
	}
	defer l.registering.Release(1)
	if now, ok := e.machine.State().Range(l.r); ok {
		st, rg = e.machine.State(), now // another goroutine may have registered segments meanwhile
	}
	recovered := len(rg.LostOffsets) > 0 || len(st.Recoveries()) > 0
	if recovered && !l.registerSealed(ctx, rg) {
		return
	}
	rootOf := l.log.Root
	if feature.Enabled(feature.ManifestIndex, st.Cluster().Level) {
		rootOf = l.log.IndexedRoot
	}
	for _, seg := range l.log.Closed() {
		if _, known := st.Segment(l.r, seg.Base); known || seg.End > l.highWatermark() || seg.Base < rg.CatalogueEnd {
			continue
		}
		root, bytes, err := rootOf(seg.Base)
		if err != nil {
			e.log.Error("cannot compute the root of a segment", "range", st.RangeName(l.r), "base", seg.Base, "error", err)
			return
		}
		l.mu.Lock()
		version := l.quorum.Version()
		l.mu.Unlock()
		e.sealStep(l.r, SealCommitted)
		cmd := &fsm.RegisterSegment{Range: l.r, Epoch: l.epoch, Config: version, Base: seg.Base, End: seg.End, Bytes: bytes,
			Root: root, SealedAt: e.cfg.Now().UnixMilli()}
		if !l.propose(ctx, cmd) {
			return
		}
		e.sealStep(l.r, SealCatalogued)
		if err := l.log.Seal(seg.Base, root); err != nil {
			e.log.Error("cannot seal a segment", "range", st.RangeName(l.r), "base", seg.Base, "error", err)
			return
		}
	}
}

// unknownRoot is registered for a damaged segment whose root is lost. No data matches it, so it remains a hole.
var unknownRoot = [32]byte{1}

// registerSealed adds the sealed segments that the catalogue lacks, and reports whether it succeeded. Such segments
// exist after a compacted range was recovered from this replica (fsm.RecoverRange), and after a recovery of the
// metadata that lost their entries.
func (l *leadership) registerSealed(ctx context.Context, rg *fsm.Range) bool {
	l.slot.switching.Lock() // a switch may have begun before the recovery
	segments := l.log.Segments()
	l.slot.switching.Unlock()
	for _, seg := range segments {
		if seg.State != storage.SegmentSealed || seg.Base < rg.CatalogueEnd {
			continue
		}
		if !l.propose(ctx, &fsm.RegisterSegment{Range: l.r, Epoch: l.epoch, Config: rg.ConfigVersion, Base: seg.Base,
			End: seg.End, Bytes: max(seg.Bytes, 1), Root: cmp.Or(seg.Root, unknownRoot), Generation: seg.Generation,
			SealedAt: l.slot.engine.cfg.Now().UnixMilli()}) {
			return false
		}
	}
	return true
}

// propose proposes a command and reports whether it was accepted. It gives up when the leadership ends.
func (l *leadership) propose(ctx context.Context, cmd fsm.Command) bool {
	e := l.slot.engine
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(l.ctx, cancel)
	defer stop()
	_, err := e.propose(ctx, cmd)
	if err != nil && l.ctx.Err() == nil {
		e.log.Debug("proposal failed", "command", fsm.OpOf(cmd), "range", e.name(l.r), "error", err)
	}
	return err == nil
}
