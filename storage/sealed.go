package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
)

var (
	// ErrNoSegment means that the requested segment was never sealed on this node, or was deleted by retention or
	// compaction.
	ErrNoSegment = errors.New("no such sealed segment")
	// ErrWrongRoot means that the sealed segment exists, but its root differs from the requested one.
	ErrWrongRoot = errors.New("segment has a different root")
)

// SealedReader reads one sealed segment. The file stays readable until Close, even if retention or compaction
// deletes it.
type SealedReader struct {
	log  *Log
	info SegmentInfo
	// chunks is the manifest without the producer state.
	chunks *manifest.Manifest
	plan   readPlan
	handle *handle
	// piece caches a chunk for partial reads. at is the index of that chunk, or -1.
	piece  *[manifest.ChunkSize]byte
	at     int
	closed bool
	// prepared is true if the segment is not part of the log yet. plan is then unset, and chunks is complete.
	prepared bool
}

// OpenSealed opens the sealed or prepared segment with the given base and root, to send it to a peer. The caller must
// close it.
//
// Errors: ErrNoSegment, ErrWrongRoot, vtop.ErrDamaged for a hole, ErrUnknownRange, ErrReplicaLost, ErrStorage.
func (s *Store) OpenSealed(r vtop.Range, base vtop.Offset, root [32]byte) (*SealedReader, error) {
	l := s.Get(r)
	if l == nil {
		return nil, fmt.Errorf("%w: this node has no replica of range %s", vtop.ErrUnknownRange, r)
	}
	out, err := l.openSealed(base, root)
	if err != nil && l.Err() == nil {
		if prepared := l.Compactor().open(base, root); prepared != nil {
			return prepared, nil
		}
	}
	return out, err
}

// openSealed opens a segment that is part of the log.
func (l *Log) openSealed(base vtop.Offset, root [32]byte) (_ *SealedReader, err error) {
	r := &SealedReader{log: l, at: -1}
	l.mu.Lock()
	if r.plan, err = l.planSealedLocked(base); err == nil {
		r.info = r.plan.seg.info()
	}
	l.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if r.info.Root != root {
		return nil, fmt.Errorf("range %s segment %d: %w: found %x, requested %x", l.rng, base, ErrWrongRoot, r.info.Root,
			root)
	}
	if r.handle, err = l.store.files.acquire(r.plan.seg, false, true); err != nil {
		return nil, r.missing("its file", err)
	}
	if r.chunks = r.handle.manifest.Load(); r.chunks == nil {
		if r.chunks, err = r.readManifest(); err != nil {
			return nil, errors.Join(err, r.Close())
		}
		r.chunks.Producers = nil
		r.handle.manifest.Store(r.chunks)
	}
	return r, nil
}

// planSealedLocked finds a sealed segment that may be served to a peer.
func (l *Log) planSealedLocked(base vtop.Offset) (readPlan, error) {
	if err := l.usableLocked(); err != nil && l.state != StateFailed {
		if l.shut && l.state != StateLost && l.state != StateQuarantined { // deleted or replaced
			return readPlan{}, fmt.Errorf("%w: %w", ErrNoSegment, err)
		}
		return readPlan{}, err
	}
	if base < l.segs.base() {
		return readPlan{}, fmt.Errorf("range %s segment %d: %w: deleted by retention; the first segment is %d", l.rng, base,
			ErrNoSegment, l.segs.base())
	}
	s := l.segs.at(base)
	if s.hole != "" {
		return readPlan{}, fmt.Errorf("range %s segment %d: %w: %s", l.rng, base, vtop.ErrDamaged, s.hole)
	}
	if s.base != base || s.state != SegmentSealed {
		return readPlan{}, fmt.Errorf("range %s segment %d: %w: it is not sealed on this node", l.rng, base, ErrNoSegment)
	}
	return l.planLocked(s), nil
}

// missing classifies a failure to open a file as deletion by retention, damage, or a disk error.
func (r *SealedReader) missing(what string, err error) error {
	base := r.plan.seg.base
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("range %s: %w: open %s of segment %d: %w", r.log.rng, vtop.ErrStorage, what, base, err)
	}
	return r.damaged(what + " is missing")
}

// damaged marks the segment as a hole, unless it is no longer part of the log.
func (r *SealedReader) damaged(reason string) error {
	l := r.log
	if r.prepared {
		return l.Compactor().unreadable(r.info.Root, fmt.Errorf("%w: %s", vtop.ErrDamaged, reason))
	}
	l.mu.Lock()
	gone := r.plan.seg.gone
	r.plan.generation = l.generation // truncation never affects sealed segments
	l.mu.Unlock()
	err := r.plan.damaged(r.plan.seg.base, reason)
	if gone {
		return fmt.Errorf("range %s segment %d: %w: deleted by retention or compaction", l.rng, r.plan.seg.base, ErrNoSegment)
	}
	return err
}

// readManifest reads the segment's manifest from disk and checks its root.
func (r *SealedReader) readManifest() (*manifest.Manifest, error) {
	m, err := r.log.readManifest(r.info.name())
	switch {
	case errors.Is(err, vtop.ErrDamaged):
		return nil, r.damaged(fmt.Sprintf("its manifest cannot be read: %v", err))
	case err != nil:
		return nil, r.missing("the manifest", err)
	case m.Root != r.info.Root:
		return nil, r.damaged(fmt.Sprintf("its manifest has root %x, but it was sealed with root %x", m.Root, r.info.Root))
	}
	return m, nil
}

// ReadManifest returns the verified, encoded manifest of a sealed segment. Arguments and errors are as for
// OpenSealed.
func (s *Store) ReadManifest(r vtop.Range, base vtop.Offset, root [32]byte) ([]byte, error) {
	reader, err := s.OpenSealed(r, base, root)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	if reader.prepared {
		return reader.chunks.Encode(), nil
	}
	m, err := reader.readManifest()
	if err != nil {
		return nil, err
	}
	return m.Encode(), nil
}

// Size is the size of the segment in bytes.
func (r *SealedReader) Size() int64 { return r.info.Bytes }

// Info describes the segment.
func (r *SealedReader) Info() SegmentInfo { return r.info }

// ReplicaID returns the replica that is being read.
func (r *SealedReader) ReplicaID() vtop.ReplicaID { return r.log.replicaID }

// ReadAt implements io.ReaderAt, but is not safe for concurrent use. It verifies all data against the manifest (I9).
// Reads aligned to manifest.ChunkSize are cheapest, because other reads must load the surrounding chunks too. If a
// chunk is corrupt or unreadable, ReadAt marks the segment as a hole, calls OnDamage and returns vtop.ErrDamaged.
func (r *SealedReader) ReadAt(p []byte, off int64) (n int, err error) {
	switch {
	case r.closed:
		return 0, vtop.ErrClosed
	case off < 0:
		return 0, fmt.Errorf("read at %d: %w", off, fs.ErrInvalid)
	}
	for n < len(p) && off < r.info.Bytes {
		i := int(off / manifest.ChunkSize)
		pos, length := r.chunks.ChunkRange(i)
		if off == pos && len(p)-n >= length && i != r.at {
			err = r.readChunk(i, p[n:n+length])
			n, off = n+length, off+int64(length)
		} else {
			var chunk []byte
			if chunk, err = r.cachedChunk(i); err == nil {
				done := copy(p[n:], chunk[off-pos:])
				n, off = n+done, off+int64(done)
			}
		}
		if err != nil {
			return 0, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// cachedChunk returns chunk i for a partial read, and keeps it for the next one.
func (r *SealedReader) cachedChunk(i int) ([]byte, error) {
	if r.piece == nil {
		r.piece = r.log.store.pieces.Get().(*[manifest.ChunkSize]byte)
	}
	_, length := r.chunks.ChunkRange(i)
	chunk := r.piece[:length]
	if r.at == i {
		return chunk, nil
	}
	r.at = -1
	if err := r.readChunk(i, chunk); err != nil {
		return nil, err
	}
	r.at = i
	return chunk, nil
}

// readChunk reads and verifies one chunk.
func (r *SealedReader) readChunk(i int, into []byte) error {
	err := r.chunks.ReadChunk(r.handle.file, i, into)
	if err == nil {
		return nil
	}
	clear(into) // never expose unverified bytes
	return r.damaged(err.Error())
}

// Close releases the file. It may be called more than once.
func (r *SealedReader) Close() error {
	if r.closed {
		return nil
	}
	r.closed = true
	if r.piece != nil {
		r.log.store.pieces.Put(r.piece)
		r.piece = nil
	}
	r.log.store.files.release(r.handle)
	return nil
}
