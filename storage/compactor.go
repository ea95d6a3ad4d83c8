package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
)

// ErrCompacted means that a peer asked for batches of a compacted segment. They no longer imply the producer state, so
// the peer must copy the entire segment by its root.
var ErrCompacted = errors.New("segment is compacted")

// Compactor runs package compact on the files of one log. Prepare and Receive create prepared segments, which are
// durable but not part of the log. Switch installs one after the catalogue has listed it. A Compactor keeps all its
// state on disk, and is safe for concurrent use.
type Compactor struct{ log *Log }

// Compactor returns the log's Compactor.
func (l *Log) Compactor() Compactor { return Compactor{l} }

// Scan adds the keys of sealed segments to a key map. It skips the segments that the map does not need. All data is
// verified against its manifest (I9). Errors are those of Store.OpenSealed, Log.Aborted and yield.
func (c Compactor) Scan(inputs []staging.Ref, keys *compact.Keys, yield compact.Yield) error {
	for _, ref := range inputs {
		if !keys.Needs(ref.Base, ref.End) {
			continue
		}
		r, err := c.log.openSealed(ref.Base, ref.Root)
		if err != nil {
			return err
		}
		if err := errors.Join(keys.Scan(r.input(), yield), r.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (r *SealedReader) input() compact.Input {
	return compact.Input{Base: r.info.Base, End: r.info.End, Size: r.info.Bytes, Data: r, Spans: r}
}

// Aborted implements compact.Spans. Its errors are those of Log.Aborted.
func (r *SealedReader) Aborted() ([]vtop.AbortedSpan, error) {
	return r.log.AbortedBetween(r.info.Base, r.info.End)
}

// Prepare compacts adjacent sealed segments into one prepared segment. It has the bounds and epochs of the inputs, the
// producer state of the last one, and a generation one above their highest.
//
// Errors: those of Scan, vtop.ErrNoSpace. A failed call leaves the log usable.
func (c Compactor) Prepare(inputs []staging.Ref, keys *compact.Keys,
	yield compact.Yield) (info SegmentInfo, result compact.Result, err error) {
	var (
		data       []compact.Input
		runs       epochRuns
		generation uint32
		last       *manifest.Manifest
	)
	for _, ref := range inputs {
		r, err := c.log.openSealed(ref.Base, ref.Root)
		if err != nil {
			return info, result, err
		}
		defer r.Close()
		if last, err = r.readManifest(); err != nil {
			return info, result, err
		}
		runs.addAll(last.Runs)
		data, generation = append(data, r.input()), max(generation, last.Generation+1)
	}
	if last == nil {
		return info, result, fmt.Errorf("range %s: no segments to compact", c.log.rng)
	}
	info, err = c.create(func(w io.Writer) (err error) {
		result, err = compact.Rewrite(w, data, keys, yield)
		return err
	}, func(file io.ReaderAt, size int64) (*manifest.Manifest, error) {
		m, err := manifest.Compute(yielding{file, yield}, size, inputs[0].Base, nil)
		if err != nil {
			return nil, err
		}
		if m.End != last.End || !slices.Equal(runs, m.Runs) { // I2
			return nil, fmt.Errorf("the output ends at %d with epochs %v, want %d with %v", m.End, m.Runs, last.End, runs)
		}
		return m.Compacted(generation, last.Producers), nil
	})
	return info, result, err
}

// Receive makes a prepared segment from a copy of any generation. encoded is its manifest, and fetch must write its
// bytes in order. Writes are not buffered.
//
// Errors: those of fetch, vtop.ErrDamaged (the copy does not match root), ErrNoSpace, ErrStorage.
func (c Compactor) Receive(root [32]byte, encoded []byte, fetch func(w io.Writer) error) (SegmentInfo, error) {
	m, err := manifest.Decode(encoded)
	if err == nil && m.Root != root {
		err = fmt.Errorf("%w: the manifest has root %x", vtop.ErrDamaged, m.Root)
	}
	if err == nil {
		err = c.log.store.space.checkAbove(c.log.store.space.compactionReserve(), m.Size)
	}
	if err != nil {
		return SegmentInfo{}, fmt.Errorf("range %s: receive the segment with root %x: %w", c.log.rng, root, err)
	}
	return c.create(fetch, func(file io.ReaderAt, size int64) (*manifest.Manifest, error) {
		if bad := m.Verify(file, size); len(bad) > 0 {
			return nil, bad[0]
		}
		return m, nil
	})
}

// Switch verifies a prepared segment that the catalogue lists, and installs it in place of everything that the log has
// between its bounds: older generations, holes and unsealed segments. A log that ends at its base or inside it is
// extended to its end. A crash leaves either the old segments or the new one. Appends are refused meanwhile only if
// unsealed segments are replaced. If the log already has the segment, nothing happens.
//
// Errors: ErrNoSegment (not prepared, or damaged and now discarded), ErrWrongRoot (the log has the same or a newer
// generation), *GapError (the log ends before the segment), *DivergedError (reconcile first), *BoundaryError,
// vtop.ErrNotReady (seal the previous segment first), ErrOffsetOutOfRange (retention deleted the segment),
// ErrReplicaLost, ErrStorage.
func (c Compactor) Switch(base vtop.Offset, root [32]byte) error {
	l := c.log
	if has, err := l.has(base, root); err != nil {
		return err
	} else if has {
		return c.Discard(root)
	}
	m, source, err := c.verify(base, root)
	if err != nil {
		return err
	}
	err = c.changeFiles(func() error {
		if has, err := l.has(base, root); has || err != nil {
			return err
		}
		return (&installation{log: l, m: m}).run(source)
	})
	if err != nil {
		return err
	}
	if err := c.Discard(root); err != nil {
		l.log.Warn("failed to remove the manifest of a prepared segment", "segment", base, "error", err)
	}
	c.removeReplaced(m)
	return nil
}

// After freeing removeBurst bytes, removeReplaced pauses for as long as that took, but at most for removePause.
const (
	removeBurst = 16 << 20
	removePause = 50 * time.Millisecond
)

// removeReplaced removes the files that an installed segment has made obsolete. Freeing blocks delays the next sync of
// the file system, so it syncs and pauses between large files. If it fails, the next recovery removes the rest.
func (c Compactor) removeReplaced(m *manifest.Manifest) {
	l := c.log
	files, err := l.fs.ReadDir(l.dir)
	freed, began := int64(0), time.Now()
	for _, file := range files {
		suffix, path := filepath.Ext(file), filepath.Join(l.dir, file)
		if name, ok := manifest.ParseName(file, suffix); !ok || !(generations{m}).obsolete(name, suffix) {
			continue
		}
		if info, err := l.fs.Stat(path); err == nil {
			freed += info.Size
		}
		err = errors.Join(err, c.changeFiles(func() error { return l.remove(path) }))
		if freed >= removeBurst {
			err = errors.Join(err, l.fs.SyncDir(l.dir))
			time.Sleep(min(time.Since(began), removePause))
			freed, began = 0, time.Now()
		}
	}
	if err != nil && !errors.Is(err, vtop.ErrClosed) && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn("failed to remove the files of compacted segments; will retry at the next start", "error", err)
	}
}

// changeFiles runs fn under opMu, unless the log was closed, lost or quarantined. The directory of a closed log may
// already belong to another replica.
func (c Compactor) changeFiles(fn func() error) error {
	c.log.opMu.Lock()
	defer c.log.opMu.Unlock()
	if err := c.log.Err(); err != nil && !errors.Is(err, vtop.ErrStorage) {
		return err
	}
	return fn()
}
