package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// ReplaceSegment fills a hole in the range's replica with a completely staged segment. root is the segment's root in
// the catalogue. The staged data is verified again and then moved into place atomically, so a crash leaves either the
// hole or the complete segment. Reads and appends continue meanwhile. Filling the last hole returns the replica to
// StateHealthy. If the segment is already healthy and has that root, nothing happens.
//
// Errors: vtop.ErrUnknownRange, ErrReplicaLost, ErrOffsetOutOfRange (retention deleted the segment), ErrNotReady (not
// completely staged, or not sealed on this node), ErrDamaged (the staged data does not match root), *BoundaryError
// (the segment extends beyond the hole), ErrStorage.
func (s *Store) ReplaceSegment(r vtop.Range, base vtop.Offset, root [32]byte, from *staging.Area) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("replace segment %d: %w: this node has no replica of range %s", base, vtop.ErrUnknownRange, r)
	}
	if from == nil || from.Range() != r {
		return fmt.Errorf("replace segment %d of range %s: %w: the staging area belongs to another range", base, r,
			vtop.ErrNotReady)
	}
	l.opMu.Lock()
	defer l.opMu.Unlock()
	seg, err := from.Hold(base)
	if err != nil {
		return err
	}
	defer seg.Release()
	if needed, err := l.holeFor(base, root, seg.End()); !needed {
		return err
	}
	m, err := seg.Verify(root)
	if err != nil {
		return fmt.Errorf("replace segment %d of range %s: %w", base, r, err)
	}
	if err := l.replaceFiles(seg.Path(), m); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.Join(err, l.checkNames()) // its directory may be gone
		}
		return fmt.Errorf("replace segment %d of range %s: %w: %w", base, r, vtop.ErrStorage, err)
	}
	l.mu.Lock()
	old := l.fillHoleLocked(m)
	state := l.state
	l.mu.Unlock()
	s.files.retire(old)
	l.log.Info("replaced a damaged segment", "segment", base, "end", m.End, "state", state)
	if err := seg.Remove(); err != nil {
		l.log.Warn("failed to remove the staged files of a replaced segment", "error", err)
	}
	return nil
}

// holeFor reports whether the segment [base, end) lies in a hole. It returns false and nil if the segment is healthy.
func (l *Log) holeFor(base vtop.Offset, root [32]byte, end vtop.Offset) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return false, err
	}
	if base < l.segs[0].base {
		return false, fmt.Errorf("range %s: %w: retention deleted segment %d; the first segment is %d", l.rng,
			vtop.ErrOffsetOutOfRange,
			base, l.segs[0].base)
	}
	s := l.segs[l.segmentAtLocked(base)]
	switch {
	case s.state == SegmentSealed && s.hole == "" && s.base == base && s.root == root:
		return false, nil
	case s.state == SegmentSealed && s.hole == "":
		return false, fmt.Errorf("range %s: segment %d: %w: the local segment spans %d to %d and has root %x", l.rng, base,
			ErrWrongRoot,
			s.base, s.end-1, s.root)
	case s.state != SegmentSealed:
		return false, fmt.Errorf("range %s: %w: segment %d is not sealed on this node", l.rng, vtop.ErrNotReady, base)
	case end > s.end:
		return false, &BoundaryError{Range: l.rng, Tail: s.base, End: s.end, Named: end}
	}
	return true, nil
}

// replaceFiles moves a staged segment into place, manifest first. Recovery treats a manifest without data as a hole,
// but could mistake data without a manifest for a segment that was never sealed.
func (l *Log) replaceFiles(staged string, m *manifest.Manifest) error {
	fsys := l.fs
	if err := vfs.WriteFileAtomic(fsys, l.path(m.Base, layout.Manifest), m.Encode()); err != nil {
		return err
	}
	if err := fsys.Rename(staged, l.path(m.Base, layout.Log)); err != nil {
		return err
	}
	if err := fsys.SyncDir(l.dir); err != nil {
		return err
	}
	for _, suffix := range []string{layout.Index, layout.Hole} {
		if err := fsys.Remove(l.path(m.Base, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.SyncDir(l.dir)
}

// fillHoleLocked adds a segment to the log once its files are in place. Any part of the hole before or after the
// segment remains a hole. It returns the segment object that it replaced.
func (l *Log) fillHoleLocked(m *manifest.Manifest) *segment {
	i := l.segmentAtLocked(m.Base)
	old := l.segs[i]
	old.gone = true
	fill := l.newSegment(m.Base)
	fill.end, fill.size, fill.durable, fill.root = m.End, m.Size, m.Size, m.Root
	fill.state, fill.finished, fill.exists, fill.index = SegmentSealed, true, true, nil
	segs := slices.Clone(l.segs[:i])
	if old.base < m.Base {
		segs = append(segs, l.restOfHole(old, old.base, m.Base))
	}
	segs = append(segs, fill)
	if m.End < old.end {
		segs = append(segs, l.restOfHole(old, m.End, old.end))
	}
	l.segs = append(segs, l.segs[i+1:]...)
	l.bytes += m.Size - old.size
	l.runs = l.runs.with(m)
	if l.computed != nil && l.computed.Base == m.Base {
		l.computed = nil
	}
	l.updateHoles(l.segs)
	return old
}

// restOfHole returns a placeholder for the part of a hole that is still unfilled.
func (l *Log) restOfHole(old *segment, base, end vtop.Offset) *segment {
	s := l.newSegment(base)
	s.end, s.state, s.hole, s.finished = end, SegmentSealed, old.hole, true
	return s
}

// Holes lists the damaged or missing segments, in order. A hole without any files may span several segments of the
// catalogue.
func (l *Log) Holes() []SegmentInfo {
	var out []SegmentInfo
	for _, s := range l.Segments() {
		if s.Hole != "" {
			out = append(out, s)
		}
	}
	return out
}
