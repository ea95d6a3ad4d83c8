package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/pace"
)

// Health is what a scrub found out about one segment.
type Health uint8

const (
	// HealthUnknown: something could not be compared (I12).
	HealthUnknown Health = iota
	// HealthOK: the bytes agree with the manifest, and the manifest with the catalogue.
	HealthOK
	// HealthBad: they do not. The segment is a hole.
	HealthBad
)

// String names the verdict as operators see it.
func (h Health) String() string {
	switch h {
	case HealthOK:
		return "ok"
	case HealthBad:
		return "bad"
	}
	return "unknown"
}

// Verdict is what a scrub found out about one segment.
type Verdict struct {
	Segment SegmentInfo
	Health  Health
	// Reason says why a segment is not ok; empty if it is.
	Reason string
	// Root is the manifest's as it was read from disk, Want the catalogue's; zero if there is none.
	Root, Want [32]byte
	// Read is how many bytes of the segment were read.
	Read int64
}

// Scrub reads every sealed segment of a range's replica from disk and compares its bytes with its manifest, and the
// root of that with the catalogue's, which want tells. What is bad becomes a hole, and OnDamage is told. Segments that
// are closed and not sealed here are unknown, and so is what could not be read for reasons that say nothing about the
// bytes, and what want does not know; the tail is left out. It reads at most bytesPerSecond (0: unbounded). When ctx
// ends, what is left is unknown and the cause is returned with the verdicts. The page cache may answer for the disk.
func (s *Store) Scrub(ctx context.Context, r vtop.Range, bytesPerSecond int64,
	want func(base vtop.Offset) (root [32]byte, known bool)) ([]Verdict, error) {
	var out []Verdict
	err := s.ScrubEach(ctx, r, bytesPerSecond, want, func(v Verdict) { out = append(out, v) })
	return out, err
}

// ScrubEach is Scrub that hands out each verdict when it is there. Errors: vtop.ErrUnknownRange, ErrReplicaLost, the
// cause of ctx.
func (s *Store) ScrubEach(ctx context.Context, r vtop.Range, bytesPerSecond int64,
	want func(base vtop.Offset) (root [32]byte, known bool), tell func(Verdict)) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("scrub: %w: no replica of range %s here", vtop.ErrUnknownRange, r)
	}
	if err := errors.Join(l.CheckNames(), l.Err()); err != nil && !errors.Is(err, vtop.ErrStorage) {
		return fmt.Errorf("scrub: %w", err)
	}
	c := scrubber{ctx: ctx, log: l, pacer: pace.New(bytesPerSecond)}
	for _, seg := range l.Segments() {
		if seg.State == SegmentTail {
			continue
		}
		v := Verdict{Segment: seg}
		var known bool
		v.Want, known = want(seg.Base)
		c.judge(&v, known)
		tell(v)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// scrubber reads the sealed segments of one log at a pace.
type scrubber struct {
	ctx   context.Context
	log   *Log
	pacer *pace.Pacer
}

// judge fills in the verdict on one segment. known says that the catalogue has it, with root v.Want.
func (c *scrubber) judge(v *Verdict, known bool) {
	switch {
	case v.Segment.Hole != "" && known && c.readsWell(v):
		v.Health = HealthOK
		return
	case v.Segment.Hole != "":
		v.Health, v.Reason = HealthBad, v.Segment.Hole
		return
	case v.Segment.State == SegmentClosed && known:
		v.Reason = "the catalogue has it, and it is not sealed here yet"
		return
	case v.Segment.State == SegmentClosed:
		v.Reason = "it is closed and not sealed yet: there is nothing to compare with"
		return
	case c.ctx.Err() != nil:
		v.Reason = fmt.Sprintf("not looked at: %v", context.Cause(c.ctx))
		return
	}
	err := c.compare(v, known)
	switch {
	case errors.Is(err, vtop.ErrDamaged):
		v.Health, v.Reason = HealthBad, err.Error()
	case err != nil:
		v.Reason = err.Error()
	case !known:
		v.Reason = "its bytes agree with its manifest; the catalogue does not tell its root"
	default:
		v.Health = HealthOK
	}
}

// readsWell reads a damaged segment once more. If its file has the bytes that the catalogue names, then the damage was
// not on the disk, or the file was put back: the segment is served again.
func (c *scrubber) readsWell(v *Verdict) bool {
	l, base := c.log, v.Segment.Base
	m, err := layout.ReadManifest(l.fs, l.path(base, layout.Manifest), base)
	if err != nil || m.Root != v.Want {
		return false
	}
	f, err := l.fs.Open(l.path(base, layout.Log))
	if err != nil {
		return false
	}
	defer f.Close()
	if size, err := f.Size(); err != nil || size != m.Size {
		return false
	}
	err = c.readChunks(m, v, func(i int, into []byte) error {
		at, _ := m.ChunkRange(i)
		if _, err := f.ReadAt(into, at); err != nil {
			return err
		}
		return m.VerifyChunk(i, into)
	})
	if err != nil {
		return false
	}
	v.Root = m.Root
	return l.closeHole(m)
}

// closeHole takes back that a segment is damaged.
func (l *Log) closeHole(m *manifest.Manifest) bool {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	if needed, err := l.holeFor(m.Base, m.Root, m.End); !needed {
		return err == nil
	}
	err := l.fs.Remove(l.path(m.Base, layout.Hole))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		l.log.Warn("a segment reads well again, and the note of its damage is not removed", "segment", m.Base, "error", err)
		return false
	}
	l.mu.Lock()
	old := l.fillHoleLocked(m)
	l.mu.Unlock()
	l.store.files.retire(old)
	l.log.Info("a segment that had read as damaged reads well again", "segment", m.Base, "end", m.End)
	return true
}

// compare reads a sealed segment. vtop.ErrDamaged if it is not what it should be, and then it is a hole; other errors
// say why it could not be compared.
func (c *scrubber) compare(v *Verdict, known bool) error {
	r := SealedReader{store: c.log.store, log: c.log, at: -1}
	if err := r.open(v.Segment.Base, v.Segment.Root); err != nil {
		return err
	}
	defer r.Close()
	if err := r.sameName(); err != nil { // the open file may be read long after its name is gone
		return err
	}
	m, err := r.readChunks() // anew: the one at hand was read long ago, maybe
	if err != nil {
		return err
	}
	r.chunks, v.Root = m, m.Root
	if known && m.Root != v.Want {
		return r.damaged(fmt.Sprintf("its root is %x, the catalogue has %x", m.Root, v.Want))
	}
	if size, err := r.file.Size(); err != nil || size != m.Size {
		return r.damaged(fmt.Sprintf("its file has %d bytes, want %d (%v)", size, m.Size, err))
	}
	return c.readChunks(m, v, r.readChunk)
}

// readChunks has each chunk of a segment read, at the pace, and counts the bytes.
func (c *scrubber) readChunks(m *manifest.Manifest, v *Verdict, read func(i int, into []byte) error) error {
	buf := c.log.store.pieces.Get().(*[manifest.ChunkSize]byte)
	defer c.log.store.pieces.Put(buf)
	for i := range m.Chunks {
		_, length := m.ChunkRange(i)
		if err := c.pacer.Take(c.ctx, length); err != nil {
			return fmt.Errorf("read up to byte %d of %d: %w", v.Read, m.Size, err)
		}
		if err := read(i, buf[:length]); err != nil {
			return err
		}
		v.Read += int64(length)
	}
	return nil
}
