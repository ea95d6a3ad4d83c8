package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// path returns one of the two files of a prepared segment: its data or its manifest. Both are in the replica's
// directory, are named after the root, and get their names only after they were synced.
func (c Compactor) path(root [32]byte, suffix string) string {
	return filepath.Join(c.log.dir, layout.PreparedName(root, suffix))
}

// create durably adds a segment. write produces its bytes, and describe checks them and returns their manifest.
func (c Compactor) create(write func(io.Writer) error,
	describe func(file io.ReaderAt, size int64) (*manifest.Manifest, error)) (info SegmentInfo, err error) {
	l := c.log
	temp := filepath.Join(l.dir, fmt.Sprintf("output-%d%s", l.store.outputs.Add(1), vfs.TempSuffix))
	out := &output{space: &l.store.space, reserve: l.store.space.compactionReserve()}
	err = c.changeFiles(func() (err error) {
		out.file, err = l.fs.CreateNew(temp)
		return diskError(err)
	})
	if err != nil {
		return info, fmt.Errorf("range %s: prepare a segment: %w", l.rng, err)
	}
	defer func() {
		_ = out.file.Close() // the data is synced or no longer needed
		if err != nil {
			err = fmt.Errorf("range %s: prepare a segment: %w", l.rng, errors.Join(err, l.remove(temp)))
			_ = l.store.space.measure() // clients may need the space; the next tick tries again
		}
	}()
	if err := write(out); err != nil {
		return info, err
	}
	if err := out.sync(); err != nil {
		return info, err
	}
	m, err := describe(out.file, out.size)
	if err != nil {
		return info, err
	}
	return l.newSealed(m).info(), c.changeFiles(func() error { return c.commit(temp, m) })
}

// commit gives a synced data file its name and adds its manifest.
func (c Compactor) commit(temp string, m *manifest.Manifest) error {
	l := c.log
	if _, err := c.manifest(m.Root); err == nil { // it may have been reported as durable, so an error must not remove it
		return diskError(errors.Join(l.fs.Rename(temp, c.path(m.Root, layout.Part)), l.fs.SyncDir(l.dir)))
	}
	err := l.fs.Rename(temp, c.path(m.Root, layout.Part))
	if err == nil {
		err = vfs.WriteFileAtomic(l.fs, c.path(m.Root, layout.Want), m.Encode())
	}
	if err != nil {
		return errors.Join(diskError(err), c.remove(m.Root))
	}
	return nil
}

func (c Compactor) manifest(root [32]byte) (*manifest.Manifest, error) {
	m, err := manifest.ReadFile(c.log.fs, c.path(root, layout.Want))
	if err == nil && m.Root != root {
		return nil, fmt.Errorf("%w: the manifest has root %x", vtop.ErrDamaged, m.Root)
	}
	return m, err
}

// Prepared lists the prepared segments, ordered by offset. It reads their manifests from disk.
func (c Compactor) Prepared() (out []SegmentInfo, err error) {
	files, err := c.log.fs.ReadDir(c.log.dir)
	if err != nil {
		return nil, fmt.Errorf("range %s: list the prepared segments: %w", c.log.rng, diskError(err))
	}
	for _, file := range files {
		root, ok := layout.ParsePreparedName(file, layout.Want)
		if !ok {
			continue
		}
		if m, err := c.manifest(root); err == nil {
			out = append(out, c.log.newSealed(m).info())
		} else if err := c.unreadable(root, err); !errors.Is(err, ErrNoSegment) {
			return nil, err
		}
	}
	slices.SortStableFunc(out, func(a, b SegmentInfo) int { return cmp.Compare(a.Base, b.Base) })
	return out, nil
}

// verify checks a segment against its root (I9), and returns its manifest and its data file.
func (c Compactor) verify(base vtop.Offset, root [32]byte) (*manifest.Manifest, string, error) {
	l := c.log
	m, err := c.manifest(root)
	if err == nil && m.Base != base {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, "", c.unreadable(root, err)
	}
	f, size, err := vfs.OpenSized(l.fs, c.path(root, layout.Part))
	if errors.Is(err, fs.ErrNotExist) && m.Generation > 0 { // an installation may have failed after moving it
		f, size, err = vfs.OpenSized(l.fs, l.file(m.Name(), layout.Log))
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: its file is missing", vtop.ErrDamaged)
	}
	if err != nil {
		return nil, "", c.unreadable(root, err)
	}
	defer f.Close()
	if bad := m.Verify(f, size); len(bad) > 0 {
		return nil, "", c.unreadable(root, bad[0])
	}
	return m, f.Name(), nil
}

// unreadable classifies a failure to read a prepared segment. It discards a damaged one.
func (c Compactor) unreadable(root [32]byte, err error) error {
	l := c.log
	switch {
	case errors.Is(err, vtop.ErrDamaged):
		l.log.Error("discarding a damaged prepared segment", "root", fmt.Sprintf("%x", root), "error", err)
		if err := c.Discard(root); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("range %s: read a prepared segment: %w", l.rng, diskError(err))
	}
	return fmt.Errorf("range %s: %w: no segment with root %x is prepared", l.rng, ErrNoSegment, root)
}

// Discard removes a prepared segment, if it exists.
func (c Compactor) Discard(root [32]byte) error {
	return c.changeFiles(func() error { return c.remove(root) })
}

func (c Compactor) remove(root [32]byte) error {
	return diskError(errors.Join(c.log.remove(c.path(root, layout.Part)), c.log.remove(c.path(root, layout.Want))))
}

// open returns a reader of a prepared segment, or nil if it cannot be read.
func (c Compactor) open(base vtop.Offset, root [32]byte) *SealedReader {
	l := c.log
	m, err := c.manifest(root)
	if err != nil || m.Base != base {
		return nil
	}
	s := l.newSealed(m)
	s.path, s.retired = c.path(root, layout.Part), true
	h, err := l.store.files.acquire(s, false, true)
	if err != nil {
		return nil
	}
	return &SealedReader{log: l, info: s.info(), chunks: m, handle: h, at: -1, prepared: true}
}

// preparedComplete reports whether a sorted list of files has both files of a prepared segment.
func preparedComplete(files []string, root [32]byte) bool {
	_, data := slices.BinarySearch(files, layout.PreparedName(root, layout.Part))
	_, described := slices.BinarySearch(files, layout.PreparedName(root, layout.Want))
	return data && described
}
