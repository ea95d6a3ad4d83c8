package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Roll closes the tail, under the lease of epoch e (FenceLead), if it has records and is at least maxAge old. A
// maxAge of 0 closes it at any age. The age is measured on the leader's clock, from the first Roll call that saw
// records. Roll does no I/O; Closed lists the segment once the flusher has finished its file.
func (l *Log) Roll(e vtop.Epoch, now time.Time, maxAge time.Duration) (rolled bool, err error) {
	err = l.underLease(e, vtop.FenceLead, func() error {
		if err := l.writableLocked(e); err != nil {
			return err
		}
		if l.segs.tail().size == 0 {
			l.tailSince = time.Time{}
			return nil
		}
		if l.tailSince.IsZero() {
			l.tailSince = now
		}
		if maxAge == 0 || now.Sub(l.tailSince) >= maxAge {
			l.rollLocked()
			rolled = true
		}
		return nil
	})
	return rolled, err
}

// TailSince returns the time from which Roll counts the age of the tail, or zero if it has not seen a record there.
func (l *Log) TailSince() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tailSince
}

// CloseAt makes a segment end at the given offset, by closing the tail if the log ends exactly there. It needs no
// lease, because the offset is a segment boundary that is already in the catalogue. It does nothing if a segment
// already begins at end. It returns vtop.ErrNotReady if the log has not reached end, and a *BoundaryError if end is
// inside a segment.
func (l *Log) CloseAt(end vtop.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := cmp.Or(l.usableLocked(), l.exclusive.gate); err != nil {
		return err
	}
	tail := l.segs.tail()
	switch {
	case end <= l.segs.base():
		return nil
	case end > l.end:
		return fmt.Errorf("range %s: %w: cannot close the tail at %d: the log ends at %d", l.rng, vtop.ErrNotReady, end,
			l.end)
	case l.segs.at(end).base == end:
		return nil
	case end == l.end:
		l.rollLocked()
		return nil
	}
	return &BoundaryError{Range: l.rng, Tail: tail.base, End: l.end, Named: end}
}

// Closed lists the segments that are closed and durable but not sealed, in order.
func (l *Log) Closed() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []SegmentInfo
	for _, s := range l.segs {
		if s.state == SegmentClosed && s.finished {
			out = append(out, s.info())
		}
	}
	return out
}

// Root reads a closed segment and returns the root and size that its manifest will have. It is slow, but holds no
// lock while it reads. It returns vtop.ErrNotReady if the segment is not closed and durable yet, or is truncated
// meanwhile. The manifest has no index, unless the segment is already sealed with one.
func (l *Log) Root(base vtop.Offset) (root [32]byte, bytes int64, err error) {
	m, sealed, err := l.sealer.compute(base)
	if err != nil {
		return root, 0, err
	}
	if !sealed {
		m = m.WithoutIndex()
	}
	return m.Root, m.Size, nil
}

// IndexedRoot is Root for a manifest with an index. The cluster must be at feature level 3 or higher.
func (l *Log) IndexedRoot(base vtop.Offset) (root [32]byte, bytes int64, err error) {
	m, _, err := l.sealer.compute(base)
	if err != nil {
		return root, 0, err
	}
	return m.Root, m.Size, nil
}

// sealer computes the manifests of a log's closed segments. The log's mu guards computed.
type sealer struct {
	log *Log
	// computed caches the most recently computed manifest until its segment is sealed.
	computed *manifest.Manifest
}

// compute returns the stored manifest of a sealed segment, or the indexed manifest of a closed one. It reuses
// the cached one if possible.
func (z *sealer) compute(base vtop.Offset) (m *manifest.Manifest, sealed bool, err error) {
	l := z.log
	l.mu.Lock()
	plan, err := z.planLocked(base)
	computed := z.computed
	l.mu.Unlock()
	if err != nil {
		return nil, false, err
	}
	if plan.sealed {
		m, err = l.readManifest(plan.seg.name())
		return m, true, err
	}
	if computed != nil && computed.Base == base && computed.Size == plan.fileEnd {
		return computed, false, nil
	}
	state, err := l.readSnapshot(plan.limit)
	if err != nil {
		return nil, false, fmt.Errorf("range %s: producer state at %d: %w", l.rng, plan.limit, err)
	}
	h, err := plan.open()
	if err != nil {
		return nil, false, err
	}
	defer l.store.files.release(h)
	m, err = manifest.ComputeIndexed(h.file, plan.fileEnd, base, state)
	if err != nil {
		return nil, false, plan.failed(err)
	}
	// No CRC covers the epoch of a batch. A root over a wrong one would make the intact copies count as damaged (I9).
	if want := plan.runs.between(base, plan.limit); !slices.Equal(want, m.Runs) {
		return nil, false, plan.damaged(base, fmt.Sprintf("its batches have the epochs %v, want %v", m.Runs, want))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if plan.generation != l.generation {
		return nil, false, fmt.Errorf("range %s: %w: the log was truncated while the segment was being hashed",
			l.rng, vtop.ErrNotReady)
	}
	z.computed = m
	return m, false, nil
}

// planLocked plans a read of a segment that is closed on disk.
func (z *sealer) planLocked(base vtop.Offset) (readPlan, error) {
	l := z.log
	if err := l.usableLocked(); err != nil && l.state != StateFailed {
		return readPlan{}, err
	}
	if base < l.segs.base() {
		return readPlan{}, fmt.Errorf("range %s: %w: retention deleted segment %d; the first segment is %d", l.rng,
			vtop.ErrOffsetOutOfRange, base, l.segs.base())
	}
	s := l.segs.at(base)
	if s.base != base || s.state == SegmentTail || !s.finished {
		return readPlan{}, fmt.Errorf("range %s: %w: segment %d is not closed on this node", l.rng, vtop.ErrNotReady, base)
	}
	if s.hole != "" {
		return readPlan{}, fmt.Errorf("range %s segment %d: %w: %s", l.rng, base, vtop.ErrDamaged, s.hole)
	}
	return l.planLocked(s), nil
}

// Seal writes the manifest of a closed segment that the catalogue lists with root want. It is idempotent. If the
// local root differs, the segment becomes a hole and the error is vtop.ErrDamaged (I9). Seal returns vtop.ErrNotReady
// if the segment is not closed and durable yet.
func (l *Log) Seal(base vtop.Offset, want [32]byte) error {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	m, sealed, err := l.sealer.compute(base)
	if err != nil || m.Generation > 0 { // a compacted segment has replaced it since the caller read the catalogue
		return err
	}
	if !sealed {
		m = m.ForRoot(want)
	}
	l.mu.Lock()
	plan, err := l.sealer.planLocked(base)
	if err == nil {
		plan.seg.sealing = true
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	defer func() {
		l.mu.Lock()
		plan.seg.sealing = false
		l.mu.Unlock()
	}()
	if m.Root != want {
		l.mu.Lock()
		plan.seg.state = SegmentSealed // it is in the catalogue, so it must never be truncated
		l.store.table.changes.note(l.rng)
		l.mu.Unlock()
		return plan.damaged(base, fmt.Sprintf("its root is %x, the catalogue has %x", m.Root, want))
	}
	if plan.sealed {
		return nil
	}
	if err := vfs.WriteFileAtomic(l.fs, l.path(base, layout.Manifest), m.Encode()); err != nil {
		return fmt.Errorf("range %s: %w: seal %d: %w", l.rng, vtop.ErrStorage, base, err)
	}
	l.mu.Lock()
	plan.seg.state, plan.seg.root, l.sealer.computed = SegmentSealed, m.Root, nil
	plan.seg.index = nil // the file handle caches it from now on
	plan.seg.sealAborts()
	l.sealedEnd = max(l.sealedEnd, plan.seg.end)
	l.store.table.changes.note(l.rng)
	l.mu.Unlock()
	return l.reclaim()
}

// ProducerLimits returns the limits with which this store's logs decode and update a producer state.
func (s *Store) ProducerLimits() producers.Limits { return s.opt.producers() }

// ProducersAt returns the encoded producer state at the base of a segment.
//
// Errors: ErrNoSegment if retention or compaction has deleted the segment, vtop.ErrDamaged, and those of the disk.
func (l *Log) ProducersAt(base vtop.Offset) ([]byte, error) {
	if base == 0 {
		return nil, nil
	}
	var previous SegmentInfo
	var unwritten []byte
	l.mu.Lock()
	first := l.segs.base()
	if base > first {
		s := l.segs.at(base - 1)
		previous, unwritten = s.info(), s.snapshot
	}
	l.mu.Unlock()
	switch {
	case base < first || base > first && previous.End != base:
		return nil, fmt.Errorf("range %s segment %d: %w", l.rng, base, ErrNoSegment)
	case previous.State == SegmentClosed && unwritten != nil:
		return unwritten, nil
	case previous.State == SegmentSealed:
		if m, err := l.readManifest(previous.name()); err == nil && m.Root == previous.Root {
			return m.Producers, nil
		}
	}
	state, err := l.readSnapshot(base)
	if errors.Is(err, vtop.ErrDamaged) && l.Base() > base {
		return nil, fmt.Errorf("range %s segment %d: %w", l.rng, base, ErrNoSegment)
	}
	return state, err
}
