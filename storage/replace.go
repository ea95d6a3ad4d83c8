package storage

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
)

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
	m, err := l.installStaged(base, root, from)
	if err != nil {
		return fmt.Errorf("replace segment %d of range %s: %w", base, r, err)
	}
	if m != nil {
		l.log.Info("replaced a damaged segment", "segment", base, "end", m.End, "state", l.Info().State)
		l.Compactor().removeReplaced(m)
	}
	return nil
}

// installStaged returns the manifest of the installed segment, or nil if the log already had it.
func (l *Log) installStaged(base vtop.Offset, root [32]byte, from *staging.Area) (*manifest.Manifest, error) {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	seg, err := from.Hold(base)
	if err != nil {
		return nil, err
	}
	defer seg.Release()
	if has, err := l.has(base, root); has || err != nil {
		return nil, err
	}
	m, err := seg.Verify(root)
	if err != nil {
		return nil, err
	}
	if err := (&installation{log: l, m: m}).run(seg.Path()); err != nil {
		return nil, err
	}
	if err := seg.Remove(); err != nil {
		l.log.Warn("failed to remove the staged files of a replaced segment", "error", err)
	}
	return m, nil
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
