package staging

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// lockSegment finds a segment, adding it if create is set, and takes the write lock on its io. The caller must unlock
// it.
func (a *Area) lockSegment(base vtop.Offset, create bool) (*stagedSegment, error) {
	for {
		seg, err := a.find(base, create)
		if err != nil {
			return nil, err
		}
		seg.io.Lock()
		if now, _ := a.find(base, false); now == seg {
			return seg, nil
		}
		seg.io.Unlock() // dropped or closed while we waited
	}
}

// find returns a segment of an open area, adding it if create is set.
func (a *Area) find(base vtop.Offset, create bool) (*stagedSegment, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.Closed():
		return nil, a.wrap(vtop.ErrClosed)
	case a.segs[base] == nil && !create:
		return nil, a.notBegun(base)
	case a.segs[base] == nil:
		a.segs[base] = &stagedSegment{info: Segment{Base: base}}
	}
	return a.segs[base], nil
}

// forget removes a segment from the map. The caller holds the write lock on its io.
func (a *Area) forget(seg *stagedSegment) {
	seg.closeFile()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.segs[seg.info.Base] == seg {
		delete(a.segs, seg.info.Base)
	}
}

// Begin prepares to receive a segment and returns its decoded manifest, which must match base and root. Chunks
// received earlier are verified again and kept; Missing lists the rest. A staged segment with the same base but a
// different root is dropped. For a complete segment, Begin changes nothing.
//
// Errors: vtop.ErrDamaged (the manifest does not match base and root), ErrNoSpace, ErrOverloaded (Config.MaxPartial
// is reached), ErrStorage, ErrClosed.
func (a *Area) Begin(base vtop.Offset, root [32]byte, encoded []byte) (*manifest.Manifest, error) {
	m, err := manifest.Decode(encoded)
	if err == nil && (m.Base != base || m.Root != root) {
		err = fmt.Errorf("%w: it describes segment %d with root %x", vtop.ErrDamaged, m.Base, m.Root)
	}
	if err != nil {
		return nil, a.wrap(fmt.Errorf("manifest of segment %d with root %x: %w", base, root, err))
	}
	seg, err := a.lockSegment(base, true)
	if err != nil {
		return nil, err
	}
	defer seg.io.Unlock()
	if seg.info.Root == root && (seg.info.Complete || seg.file != nil) {
		return m, nil
	}
	if err := a.admitPartial(m.Size); err != nil {
		if seg.info.Root == ([32]byte{}) {
			a.forget(seg)
		}
		return nil, err
	}
	if err := a.begin(seg, m, encoded); err != nil {
		a.forget(seg)
		return nil, a.wrap(fmt.Errorf("begin segment %d: %w", base, diskError(err)))
	}
	return m, nil
}

// diskError classifies an I/O error as a full disk or a failing disk.
func diskError(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: %w", vtop.ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
}

// admitPartial rejects a segment if too many are being received or the disk has no room for it (I13).
func (a *Area) admitPartial(size int64) error {
	a.mu.Lock()
	partial := 0
	for _, seg := range a.segs {
		if seg.want != nil {
			partial++
		}
	}
	a.mu.Unlock()
	if limit := a.cfg.MaxPartial; partial >= limit {
		return a.wrap(fmt.Errorf("%w: %d segments are partly received, the limit is %d",
			vtop.ErrOverloaded, partial, limit))
	}
	if err := a.cfg.CheckSpace(size); err != nil {
		return a.wrap(fmt.Errorf("segment of %d bytes: %w", size, err))
	}
	return nil
}

// begin opens a segment's part file, verifies the chunks already in it, and writes the manifest.
func (a *Area) begin(seg *stagedSegment, m *manifest.Manifest, encoded []byte) error {
	if seg.info.Root != m.Root {
		if err := a.empty(seg); err != nil {
			return err
		}
	}
	name := a.path(m.Base, layout.Part)
	f, err := a.cfg.FS.OpenRW(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = a.cfg.FS.CreateNew(name)
	} else if err == nil { // left by an earlier process: keep only the data that reached the disk
		f, err = vfs.ReadBack(a.cfg.FS, f, 0)
	}
	if err != nil {
		if f != nil {
			_ = f.Close()
		}
		return err
	}
	have, bytes, err := haveChunks(f, m)
	if err == nil && seg.info.Root != m.Root {
		err = vfs.WriteFileAtomic(a.cfg.FS, a.path(m.Base, layout.Want), encoded)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	seg.file, seg.want, seg.have = f, m, have
	seg.info = Segment{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root, Have: bytes}
	return nil
}

// empty discards a segment's data. The caller holds the write lock on its io.
func (a *Area) empty(seg *stagedSegment) error {
	seg.closeFile()
	a.mu.Lock()
	seg.want, seg.have = nil, nil
	seg.info = Segment{Base: seg.info.Base}
	a.mu.Unlock()
	return a.removeStaged(seg.info.Base)
}

// haveChunks finds the valid chunks in a part file.
func haveChunks(f vfs.File, m *manifest.Manifest) (have []bool, bytes int64, err error) {
	have = make([]bool, len(m.Chunks))
	size, err := f.Size()
	if err != nil {
		return nil, 0, err
	}
	if size > m.Size {
		if err := f.Truncate(m.Size); err != nil {
			return nil, 0, err
		}
	}
	buf := make([]byte, min(size, manifest.ChunkSize))
	for i := range m.Chunks {
		pos, length := m.ChunkRange(i)
		if pos+int64(length) > size {
			break
		}
		if n, err := f.ReadAt(buf[:length], pos); n < length {
			return nil, 0, err
		}
		if m.VerifyChunk(i, buf[:length]) == nil {
			have[i] = true
			bytes += int64(length)
		}
	}
	return have, bytes, nil
}

// Missing lists the chunks that a segment still needs, in order. Call Begin first.
func (a *Area) Missing(base vtop.Offset) ([]int, error) {
	seg, err := a.find(base, false)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !seg.info.Complete && seg.want == nil {
		return nil, a.notBegun(base)
	}
	var out []int
	for i, have := range seg.have {
		if !have {
			out = append(out, i)
		}
	}
	return out, nil
}

// WriteChunk verifies chunk i against the manifest and writes it, unless it was already received. The data is not
// durable until Finish.
//
// Errors: vtop.ErrDamaged (the source sent wrong data; nothing was written), ErrNoSpace, ErrStorage, ErrNotReady
// (call Begin first), ErrClosed.
func (a *Area) WriteChunk(base vtop.Offset, i int, data []byte) error {
	seg, err := a.find(base, false)
	if err != nil {
		return err
	}
	seg.io.RLock()
	defer seg.io.RUnlock()
	a.mu.Lock()
	m, f := seg.want, seg.file
	done := seg.info.Complete || m != nil && i >= 0 && i < len(seg.have) && seg.have[i]
	a.mu.Unlock()
	if done {
		return nil
	}
	if f == nil { // finished, dropped or closed meanwhile, or not begun since the restart
		return a.notBegun(base)
	}
	if err := m.VerifyChunk(i, data); err != nil {
		return a.wrap(fmt.Errorf("segment %d: %w", base, err))
	}
	if err := a.cfg.CheckSpace(0); err != nil {
		return a.wrap(err)
	}
	pos, _ := m.ChunkRange(i)
	if _, err := f.WriteAt(data, pos); err != nil {
		return a.wrap(fmt.Errorf("write chunk %d of segment %d: %w", i, base, diskError(err)))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !seg.have[i] {
		seg.have[i] = true
		seg.info.Have += int64(len(data))
	}
	return nil
}

// Finish makes a fully received segment durable. It is idempotent, and returns vtop.ErrNotReady if chunks are
// missing. After vtop.ErrStorage the segment is dropped and must be received again, because a failed sync cannot be
// retried.
func (a *Area) Finish(base vtop.Offset) error {
	seg, err := a.lockSegment(base, false)
	if err != nil {
		return err
	}
	defer seg.io.Unlock()
	if seg.info.Complete {
		return nil
	}
	if seg.file == nil || seg.info.Have < seg.info.Bytes {
		return a.wrap(fmt.Errorf("%w: segment %d has %d of %d bytes", vtop.ErrNotReady, base,
			seg.info.Have, seg.info.Bytes))
	}
	if err := a.finish(seg); err != nil {
		a.forget(seg)
		err = errors.Join(err, a.removeStaged(base))
		return a.wrap(fmt.Errorf("finish segment %d: %w", base, diskError(err)))
	}
	return nil
}

// finish syncs a fully received segment and gives both of its files their final names. The caller holds the write
// lock on its io.
func (a *Area) finish(seg *stagedSegment) error {
	base, fsys := seg.info.Base, a.cfg.FS
	err := seg.file.Sync()
	err = errors.Join(err, seg.file.Close())
	seg.file = nil
	if err != nil {
		return err
	}
	if err := fsys.Rename(a.path(base, layout.Part), a.path(base, layout.Log)); err != nil {
		return err
	}
	if err := fsys.Rename(a.path(base, layout.Want), a.path(base, layout.Manifest)); err != nil {
		return err
	}
	if err := fsys.SyncDir(a.dir); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	seg.info.Complete, seg.info.Have = true, seg.info.Bytes
	seg.want, seg.have = nil, nil
	return nil
}

// Drop removes a segment, whether complete or partial.
func (a *Area) Drop(base vtop.Offset) error {
	seg, err := a.lockSegment(base, true)
	if err != nil {
		return err
	}
	defer seg.io.Unlock()
	a.forget(seg)
	if err := a.removeStaged(base); err != nil {
		return a.wrap(fmt.Errorf("drop segment %d: %w: %w", base, vtop.ErrStorage, err))
	}
	return nil
}

func (a *Area) notBegun(base vtop.Offset) error {
	return a.wrap(fmt.Errorf("%w: Begin was not called for segment %d", vtop.ErrNotReady, base))
}
