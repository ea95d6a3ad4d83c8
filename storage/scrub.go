package storage

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/pace"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Health is the outcome of scrubbing one segment.
type Health uint8

const (
	// HealthUnknown means that the check could not be completed (I12).
	HealthUnknown Health = iota
	// HealthOK means that the data matches the manifest, and the manifest matches the catalogue.
	HealthOK
	// HealthBad means that there is a mismatch. The segment is now a hole.
	HealthBad
)

// String names the verdict as operators see it.
func (h Health) String() string { return nameOf(h, "unknown", "ok", "bad") }

// Verdict is the detailed result of scrubbing one segment.
type Verdict struct {
	Segment SegmentInfo
	Health  Health
	// Reason says why a segment is not ok; empty if it is.
	Reason string
	// Root is the root in the manifest on disk, and Want is the root in the catalogue. Each is zero if unavailable.
	Root, Want [32]byte
	// Read is how many bytes of the segment were read.
	Read int64
}

// Scrub reads every sealed segment of a range's replica. It compares the data with the manifest, and the manifest's
// root with the catalogue's root. The callback want looks up a segment's root in the catalogue, which must be that
// of the same generation. A bad segment becomes a hole and is reported to OnDamage.
//
// The verdict is unknown if a segment is closed but not sealed yet, if the catalogue does not list it, or if an I/O
// error prevents opening it or reading its manifest. A segment whose records cannot be read is bad. The tail is
// skipped. If ctx ends, the remaining segments are unknown and Scrub returns the cause. notify receives each verdict
// as soon as it is ready.
//
// Scrub reads at most bytesPerSecond (0 means no limit). Reads may be served from the page cache.
// Errors: vtop.ErrUnknownRange, ErrReplicaLost, the cause of ctx.
func (s *Store) Scrub(ctx context.Context, r vtop.Range, bytesPerSecond int64,
	want func(SegmentInfo) (root [32]byte, known bool), notify func(Verdict)) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("scrub: %w: this node has no replica of range %s", vtop.ErrUnknownRange, r)
	}
	if err := errors.Join(l.CheckNames(), l.Err()); err != nil && !errors.Is(err, vtop.ErrStorage) {
		return fmt.Errorf("scrub: %w", err)
	}
	c := scrubber{ctx: ctx, log: l, take: pace.New(bytesPerSecond).Take}
	for _, seg := range l.Segments() {
		if seg.State == SegmentTail {
			continue
		}
		v := Verdict{Segment: seg}
		var known bool
		v.Want, known = want(seg)
		c.check(&v, known)
		notify(v)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// VerifySegment checks an entire sealed segment against its manifest, at full speed. A damaged segment becomes a hole,
// and the error is vtop.ErrDamaged. The other errors are those of Store.OpenSealed.
func (l *Log) VerifySegment(ctx context.Context, base vtop.Offset) error {
	l.mu.Lock()
	root := l.segs.at(base).root
	l.mu.Unlock()
	c := scrubber{ctx: ctx, log: l, take: pace.New(0).Take}
	return c.compare(&Verdict{Segment: SegmentInfo{Base: base, Root: root}}, false)
}

// scrubber verifies the segments of one log at a limited rate.
type scrubber struct {
	ctx context.Context
	log *Log
	// take waits until that many more bytes may be read.
	take func(ctx context.Context, bytes int) error
}

// reader reads a file within the rate limit.
func (c *scrubber) reader(f io.ReaderAt) io.ReaderAt {
	return yielding{f, func(bytes int) error { return c.take(c.ctx, bytes) }}
}

// check fills in the verdict for one segment. known means that the catalogue lists it, with root v.Want.
func (c *scrubber) check(v *Verdict, known bool) {
	switch {
	case v.Segment.Hole != "" && known && c.recheck(v):
		v.Health = HealthOK
		return
	case v.Segment.Hole != "":
		v.Health, v.Reason = HealthBad, v.Segment.Hole
		return
	case v.Segment.State == SegmentClosed && known:
		v.Reason = "the segment is in the catalogue, but not sealed on this node yet"
		return
	case v.Segment.State == SegmentClosed:
		v.Reason = "the segment is closed but not sealed yet, so there is nothing to compare with"
		return
	case c.ctx.Err() != nil:
		v.Reason = fmt.Sprintf("not checked: %v", context.Cause(c.ctx))
		return
	}
	err := c.compare(v, known)
	switch {
	case errors.Is(err, vtop.ErrDamaged):
		v.Health, v.Reason = HealthBad, err.Error()
	case err != nil:
		v.Reason = err.Error()
	case !known:
		v.Reason = "the data matches the manifest, but the catalogue has no root for this segment"
	default:
		v.Health = HealthOK
	}
}

// recheck reads a damaged segment again, and returns it to service if it now matches the catalogue. That happens
// after a transient read error, when an operator has restored the file, or if only the manifest was damaged.
func (c *scrubber) recheck(v *Verdict) bool {
	l, name := c.log, v.Segment.name()
	f, size, err := vfs.OpenSized(l.fs, l.file(name, layout.Log))
	if err != nil {
		return false
	}
	defer f.Close()
	m, err := l.readManifest(name)
	rebuilt := err != nil
	if rebuilt {
		if m, err = l.manifestOf(name, c.reader(f), size); err == nil {
			m = m.ForRoot(v.Want)
		}
	}
	if err != nil || m.Root != v.Want || size != m.Size { // I9
		return false
	}
	if c.readChunks(m, v, func(i int, into []byte) error { return m.ReadChunk(f, i, into) }) != nil {
		return false
	}
	v.Root = m.Root
	return c.closeHole(m, rebuilt)
}

// closeHole clears a segment's damage marker. It first stores the manifest if that was rebuilt.
func (c *scrubber) closeHole(m *manifest.Manifest, rebuilt bool) bool {
	l := c.log
	l.opMu.Lock()
	defer l.opMu.Unlock()
	fill := installation{log: l, m: m}
	if fill.plan() != nil || !fill.refill {
		has, _ := l.has(m.Base, m.Root) // a repair may have filled it meanwhile
		return has
	}
	if rebuilt {
		if err := vfs.WriteFileAtomic(l.fs, fill.file(layout.Manifest), m.Encode()); err != nil {
			l.log.Warn("cannot store a rebuilt manifest", "segment", m.Base, "error", err)
			return false
		}
	}
	err := l.remove(fill.file(layout.Hole))
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		l.log.Warn("a damaged segment is valid again, but removing its damage marker failed", "segment", m.Base, "error", err)
		return false
	}
	fill.splice()
	l.log.Info("a segment that was marked as damaged is valid again", "segment", m.Base, "end", m.End)
	return true
}

// compare verifies a sealed segment. On a mismatch it marks the segment as a hole and returns vtop.ErrDamaged. Any
// other error means that the check could not be completed.
func (c *scrubber) compare(v *Verdict, known bool) error {
	r, err := c.log.openSealed(v.Segment.Base, v.Segment.Root)
	if err != nil {
		return err
	}
	defer r.Close()
	switch why, err := c.log.store.files.missing(r.plan.seg); { // an open file stays readable after it is deleted
	case err != nil:
		return fmt.Errorf("range %s: %w: look for segment %d: %w", c.log.rng, vtop.ErrStorage, v.Segment.Base, err)
	case why != "":
		return r.damaged(why)
	}
	m, err := r.readManifest() // read it from disk; the cached manifest may be old
	if err != nil {
		return err
	}
	r.chunks, v.Root = m, m.Root
	if known && m.Root != v.Want {
		return r.damaged(fmt.Sprintf("its root is %x, the catalogue has %x", m.Root, v.Want))
	}
	switch size, err := r.handle.file.Size(); {
	case err != nil:
		return r.damaged("the size of its file cannot be read: " + err.Error())
	case size != m.Size:
		return r.damaged(fmt.Sprintf("its file has %d bytes, want %d", size, m.Size))
	}
	return c.readChunks(m, v, r.readChunk)
}

// readChunks calls read for each chunk of a segment, within the rate limit, and counts the bytes.
func (c *scrubber) readChunks(m *manifest.Manifest, v *Verdict, read func(i int, into []byte) error) error {
	buf := c.log.store.pieces.Get().(*[manifest.ChunkSize]byte)
	defer c.log.store.pieces.Put(buf)
	for i := range m.Chunks {
		_, length := m.ChunkRange(i)
		if err := c.take(c.ctx, length); err != nil {
			return fmt.Errorf("stopped after %d of %d bytes: %w", v.Read, m.Size, err)
		}
		if err := read(i, buf[:length]); err != nil {
			return err
		}
		v.Read += int64(length)
	}
	return nil
}
