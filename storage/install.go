package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// installation puts one verified segment of the catalogue into a log, in place of everything that the log has between
// the segment's bounds. It needs no lease, because the catalogue lists only committed records, and an installation
// never shortens the log or changes the epoch of an offset (I2). The caller holds opMu throughout.
type installation struct {
	log *Log
	m   *manifest.Manifest

	// plan sets the remaining fields. old are the local segments that overlap the new one.
	old segments
	// refill is true if the segment fills a hole of its own generation.
	refill bool
	// unsealed is true if one of old is not sealed, so that appends and the flusher must be stopped.
	unsealed bool
	// extends is true if old includes the tail. The log then ends at the end of the new segment.
	extends bool
	// state is the producer state at the end of the new segment. It is set only if unsealed is true.
	state *producers.Table
}

// run installs the segment, whose data is durable in the file source.
func (n *installation) run(source string) (err error) {
	l := n.log
	if err := n.plan(); err != nil {
		return err
	}
	if n.unsealed {
		if n.state, err = producers.Decode(l.store.opt.producers(), n.m.Producers); err != nil {
			return err
		}
		if err := l.CloseAt(n.m.Base); err != nil && n.old[0].hole == "" {
			return err
		}
		if err := l.exclusive.begin(l.store.stopped); err != nil {
			return err
		}
		defer l.exclusive.end()
		if err := n.plan(); err != nil {
			return err
		}
	}
	move := n.moveDataFirst
	if n.refill {
		move = n.moveManifestFirst
	}
	if err := move(source); err != nil {
		return n.failed(err)
	}
	n.splice()
	return nil
}

// plan finds the segments to replace, and checks that they may be replaced.
func (n *installation) plan() error {
	l, m := n.log, n.m
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return err
	}
	base := l.segs.base()
	if m.End <= base || m.Base < base && m.Generation == 0 {
		return fmt.Errorf("range %s: %w: retention deleted segment %d; the first segment is %d", l.rng,
			vtop.ErrOffsetOutOfRange, m.Base, base)
	}
	if l.end < m.Base {
		return &GapError{Range: l.rng, End: l.end, Base: m.Base, Last: m.End - 1}
	}
	n.old = slices.Clone(l.segs[l.segs.index(max(m.Base, base)) : l.segs.index(m.End-1)+1])
	n.refill = n.old[0].hole != "" && n.old[0].generation == m.Generation
	n.unsealed = slices.ContainsFunc(n.old, func(s *segment) bool { return s.state != SegmentSealed })
	n.extends = n.old.endsIn(SegmentTail)
	if err := n.checkHistoryLocked(); err != nil {
		return err
	}
	for _, s := range n.old {
		if s.generation > m.Generation || s.generation == m.Generation && s.state == SegmentSealed && s.hole == "" {
			return fmt.Errorf("range %s: segment %d of generation %d: %w: the local segment spans %d to %d and has "+
				"generation %d and root %x", l.rng, m.Base, m.Generation, ErrWrongRoot, s.base, s.end-1, s.generation, s.root)
		}
		if !n.fitsLocked(s) {
			return &BoundaryError{Range: l.rng, Tail: s.base, End: s.end, Named: m.End}
		}
	}
	return nil
}

// fitsLocked reports whether the bounds of a local segment agree with those of the new one.
func (n *installation) fitsLocked(s *segment) bool {
	m := n.m
	switch {
	case s.hole != "" && s.generation == 0: // it may span several segments
		return m.Generation > 0 || s.base <= m.Base && m.End <= s.end
	case s.state == SegmentTail && (s.size == 0 || s.end == m.Base): // it has none of the new segment's offsets
		return true
	case s.generation == m.Generation:
		return s.base == m.Base && (s.end == m.End || s.end < m.End && s.hole == "")
	}
	return m.Base <= s.base && s.end <= m.End
}

// checkHistoryLocked checks that the log has no divergent records below the segment's end, because they could never be
// truncated afterwards (I8). If the last of them has the expected epoch, all earlier ones are correct too (I2).
func (n *installation) checkHistoryLocked() error {
	l, m := n.log, n.m
	last := min(l.end, m.End) - 1
	if last < l.segs.base() || l.segs.at(last).state == SegmentSealed {
		return nil
	}
	have, want := l.runs.at(last), epochRuns(m.Runs).at(max(last, m.Base))
	switch {
	case have == want:
		return nil
	case last >= m.Base || have > want:
		return &DivergedError{Range: l.rng, Base: last, Have: have, Sent: want}
	case last >= l.start:
		return fmt.Errorf("range %s: %w: the segment that ends at %d must be sealed first", l.rng, vtop.ErrNotReady, m.Base)
	}
	return nil
}

// moveManifestFirst fills a hole. Recovery treats a manifest without data as a hole, but could mistake data without a
// manifest for a segment that was never sealed.
func (n *installation) moveManifestFirst(source string) error {
	l := n.log
	if err := vfs.WriteFileAtomic(l.fs, n.file(layout.Manifest), n.m.Encode()); err != nil {
		return err
	}
	if err := n.moveData(source); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// moveDataFirst replaces segments that are still readable, so a crash must not leave a hole. Renaming the data file is
// the commit point. Recovery then finds the manifest of a compacted segment under its temporary name. It treats a
// segment of generation 0 as unsealed, which is correct too.
func (n *installation) moveDataFirst(source string) error {
	l, m := n.log, n.m
	if m.Generation == 0 && n.extends { // an empty tail may begin inside the segment
		if err := l.removeAbove(m.Base, m.Base); err != nil {
			return err
		}
	}
	if _, err := l.readSnapshot(m.End); err != nil || n.unsealed {
		if err := l.writeSnapshot(m.End, m.Producers); err != nil {
			return err
		}
	}
	if err := vfs.WriteFileAtomic(l.fs, n.file(layout.Want), m.Encode()); err != nil {
		return err
	}
	if err := n.moveData(source); err != nil {
		return err
	}
	if err := l.fs.Rename(n.file(layout.Want), n.file(layout.Manifest)); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// moveData durably gives the data file its name, and removes the files that described an earlier file of that name.
func (n *installation) moveData(source string) error {
	l := n.log
	if target := n.file(layout.Log); source != target {
		if err := l.fs.Rename(source, target); err != nil {
			return err
		}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	return errors.Join(l.remove(n.file(layout.Index)), l.remove(n.file(layout.Hole)))
}

func (n *installation) file(suffix string) string { return n.log.file(n.m.Name(), suffix) }

// failed handles a disk error, which may have come after the commit point. Sealed segments stay readable either way.
// But the log must not append to a file that recovery would delete, so it fails if unsealed segments were involved.
func (n *installation) failed(err error) error {
	l := n.log
	if n.unsealed {
		l.mu.Lock()
		l.unrecovered = true
		l.mu.Unlock()
		return l.exclusive.fail(fmt.Errorf("install segment %d: %w", n.m.Base, err))
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = errors.Join(err, l.names.run()) // its directory may be gone
	}
	return fmt.Errorf("range %s: %w: install segment %d: %w", l.rng, vtop.ErrStorage, n.m.Base, err)
}

// splice adds the segment to the log once its files are in place. Any part of a hole before or after the segment
// remains a hole. Readers that have opened an old segment finish on it.
func (n *installation) splice() {
	l, m := n.log, n.m
	defer l.store.files.retire(n.old...)
	l.mu.Lock()
	defer l.mu.Unlock()
	first, last := n.old[0], n.old.tail()
	i := slices.Index(l.segs, first)
	segs := slices.Clone(l.segs[:i])
	if first.base < m.Base {
		segs = append(segs, l.newHole(first.base, m.Base, first.hole))
	}
	segs = append(segs, l.newSealed(m))
	if m.End < last.end {
		segs = append(segs, l.newHole(m.End, last.end, last.hole))
	}
	l.segs = append(segs, l.segs[i+len(n.old):]...)
	if n.extends {
		l.segs = append(l.segs, l.newSegment(m.End))
		l.end, l.durable, l.producers, l.tailSince = m.End, m.End, n.state, time.Time{}
	}
	n.old.markGone()
	l.bytes += m.Size - n.old.bytes()
	l.runs = l.runs.with(m).before(l.end)
	l.sealedEnd = max(l.sealedEnd, m.End)
	l.store.table.changes.note(l.rng)
	if l.sealer.computed != nil && l.sealer.computed.Base < m.End {
		l.sealer.computed = nil
	}
	l.updateHoles(l.segs)
}

// ReplaceSegment installs a completely staged segment in the range's replica, normally to fill a hole. root is the
// segment's root in the catalogue. The staged data is verified again, and then installed as described for
// Compactor.Switch. Filling the last hole returns the replica to StateHealthy.
//
// Errors: those of Compactor.Switch, vtop.ErrUnknownRange, ErrNotReady (not completely staged), ErrDamaged (the staged
// data does not match root).
func (s *Store) ReplaceSegment(r vtop.Range, base vtop.Offset, root [32]byte, from *staging.Area) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("replace segment %d: %w: this node has no replica of range %s", base, vtop.ErrUnknownRange, r)
	}
	if from == nil || from.Range() != r {
		return fmt.Errorf("replace segment %d of range %s: %w: the staging area belongs to another range", base, r,
			vtop.ErrNotReady)
	}
	n := installation{log: l}
	if err := n.runStaged(base, root, from); err != nil {
		return fmt.Errorf("replace segment %d of range %s: %w", base, r, err)
	}
	if n.m != nil {
		l.log.Info("replaced a damaged segment", "segment", base, "end", n.m.End, "state", l.Info().State)
		l.Compactor().removeReplaced(n.m)
	}
	return nil
}

// runStaged is run for a staged segment, and takes opMu itself. It leaves m nil if the log already has the segment.
func (n *installation) runStaged(base vtop.Offset, root [32]byte, from *staging.Area) error {
	l := n.log
	l.opMu.Lock()
	defer l.opMu.Unlock()
	seg, err := from.Hold(base)
	if err != nil {
		return err
	}
	defer seg.Release()
	if has, err := l.has(base, root); has || err != nil {
		return err
	}
	if n.m, err = seg.Verify(root); err != nil {
		return err
	}
	if err := n.run(seg.Path()); err != nil {
		return err
	}
	if err := seg.Remove(); err != nil {
		l.log.Warn("failed to remove the staged files of a replaced segment", "error", err)
	}
	return nil
}

// has reports whether the log has a healthy sealed segment with this base and root. It fails if the log is unusable.
func (l *Log) has(base vtop.Offset, root [32]byte) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return false, err
	}
	plan, err := l.planSealedLocked(base)
	return err == nil && plan.seg.root == root, nil
}

// Holes lists the damaged or missing segments, in order. A hole without any files may span several segments of the
// catalogue.
func (l *Log) Holes() []SegmentInfo {
	return slices.DeleteFunc(l.Segments(), func(s SegmentInfo) bool { return s.Hole == "" })
}
