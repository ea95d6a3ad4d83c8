package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// ReadBack reads the segment that contains an offset from the disk, past the page cache, and returns its end. A sealed
// segment is compared with its manifest and with the root that want returns, and a hole is checked as in a scrub. Of an
// unsealed segment, it verifies the batches that are durable, and first moves those in the write journal to the file.
//
// Damage is no error: it makes the segment a hole or the replica lost, and is reported to OnDamage. An error means that
// the segment could not be checked. It is vtop.ErrNotReady if the log changed meanwhile.
func (l *Log) ReadBack(ctx context.Context, at vtop.Offset, want func(SegmentInfo) (root [32]byte, known bool),
	take func(ctx context.Context, bytes int) error) (end vtop.Offset, err error) {
	c := scrubber{ctx: ctx, log: l, take: take}
	if err := c.awaitJournaled(at); err != nil {
		return at, err
	}
	plan, info, f, err := c.openAt(at)
	if plan.seg == nil {
		return at, err
	}
	if f != nil {
		defer f.Close()
		_ = f.DropCached(0) // at worst, the cached bytes are verified
	}
	v := Verdict{Segment: info}
	var known bool
	switch v.Want, known = want(info); {
	case info.Hole != "":
		_, err = known && c.recheck(&v), ctx.Err()
	case info.State == SegmentSealed:
		err = c.compare(&v, known)
	case plan.fileEnd > 0:
		err = c.walkUnsealed(&plan, f, err)
	default:
		err = nil // its file may not exist yet
	}
	switch {
	case errors.Is(err, ErrNoSegment), errors.Is(err, ErrWrongRoot):
		return at, fmt.Errorf("%w: %w", vtop.ErrNotReady, err)
	case err != nil && !errors.Is(err, vtop.ErrDamaged):
		return at, err
	}
	return info.End, nil
}

// awaitJournaled has the flusher sync the journaled bytes in their file, unless the segment at the offset is sealed.
func (c *scrubber) awaitJournaled(at vtop.Offset) error {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	rounds := &l.flusher.rounds
	for ended := rounds.ended; rounds.synced < ended && l.segs.at(at).state != SegmentSealed; {
		if err := cmp.Or(l.usableLocked(), l.failure); err != nil {
			return err
		}
		rounds.urgent = max(rounds.urgent, ended)
		l.flusher.wakeLocked()
		if err := l.progress.wait(c.ctx, &l.mu); err != nil {
			return err
		}
	}
	return nil
}

// openAt opens the file of the segment that contains an offset. The plan ends with the synced bytes. It has no segment
// if the log is unusable.
func (c *scrubber) openAt(at vtop.Offset) (plan readPlan, info SegmentInfo, f vfs.File, err error) {
	l := c.log
	l.opMu.Lock() // a truncation in progress would look like damage
	defer l.opMu.Unlock()
	l.mu.Lock()
	if err = l.usableLocked(); err == nil {
		s := l.segs.at(at)
		plan, info = l.planLocked(s), s.info()
		plan.fileEnd = s.synced
	}
	l.mu.Unlock()
	if err != nil {
		return plan, info, nil, err
	}
	if f, err = l.fs.Open(plan.seg.path); err != nil {
		return plan, info, nil, err
	}
	return plan, info, f, nil
}

// walkUnsealed verifies the batches of an unsealed segment up to plan.fileEnd. opened is the error of opening f. Damage
// makes the replica lost, and a disk error makes the log fail.
func (c *scrubber) walkUnsealed(plan *readPlan, f vfs.File, opened error) error {
	walked, err := manifest.Walked{End: plan.seg.base}, opened
	if err == nil {
		walked, err = manifest.Walk(c.reader(f), plan.fileEnd, plan.seg.base,
			func(_ int64, b batch.Batch) error { return verifyEpoch(b, plan.runs) })
	}
	switch {
	case err == nil:
		return nil
	case c.ctx.Err() != nil:
		return context.Cause(c.ctx)
	case c.log.Err() != nil:
		return c.log.Err()
	case errors.Is(err, vtop.ErrDamaged), errors.Is(err, vtop.ErrCorruptBatch), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, fs.ErrNotExist):
		return plan.damaged(walked.End, err.Error())
	}
	err = fmt.Errorf("verify %s: %w", plan.seg.path, err)
	c.log.exclusive.failUnreadable(err)
	return err
}

// CheckSealedFiles checks that each sealed segment has its file and its manifest, and that both have the right size. It
// reads no records. A segment that fails the check becomes a hole, and is reported to OnDamage. CheckSealedFiles
// returns the number of segments that it checked, and the base offsets of the new holes. An I/O error is no damage.
func (l *Log) CheckSealedFiles() (checked int, holes []vtop.Offset) {
	var sealed segments
	l.mu.Lock()
	for _, s := range l.segs {
		if s.state == SegmentSealed && s.hole == "" {
			sealed = append(sealed, s)
		}
	}
	l.mu.Unlock()
	for _, s := range sealed {
		if (sealedFiles{l, s}).check() {
			holes = append(holes, s.base)
		}
	}
	return len(sealed), holes
}

// sealedFiles are the files of one sealed segment.
type sealedFiles struct {
	log *Log
	seg *segment
}

// check reports whether it has made the segment a hole.
func (f sealedFiles) check() bool {
	if f.fault() == "" {
		return false
	}
	l := f.log
	l.opMu.Lock() // an operation may have been moving the files
	defer l.opMu.Unlock()
	why := f.fault()
	l.mu.Lock()
	plan := l.planLocked(f.seg)
	l.mu.Unlock()
	return why != "" && errors.Is(plan.damaged(f.seg.base, why), vtop.ErrDamaged)
}

// fault describes what is wrong with the files, or returns "". It reads the manifest only if its size is new.
func (f sealedFiles) fault() string {
	l, s := f.log, f.seg
	l.mu.Lock()
	size, manifestSize, served := s.size, s.manifestSize, l.usableLocked() == nil && !s.gone && s.hole == ""
	l.mu.Unlock()
	if !served {
		return ""
	}
	switch info, err := l.fs.Stat(s.path); {
	case errors.Is(err, fs.ErrNotExist):
		return "its file is missing"
	case err == nil && info.Size != size:
		return fmt.Sprintf("its file has %d bytes, want %d", info.Size, size)
	}
	info, err := l.fs.Stat(l.file(s.name(), layout.Manifest))
	if err == nil && (info.Size != manifestSize || manifestSize == 0) {
		if _, err = l.readManifest(s.name()); err == nil {
			l.mu.Lock()
			s.manifestSize = info.Size
			l.mu.Unlock()
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "the manifest is missing"
	case errors.Is(err, vtop.ErrDamaged):
		return fmt.Sprintf("its manifest cannot be read: %v", err)
	}
	return ""
}
