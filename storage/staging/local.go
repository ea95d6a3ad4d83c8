package staging

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/pace"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Ref identifies a sealed segment as the catalogue lists it.
type Ref struct {
	Base, End vtop.Offset
	Bytes     int64
	Root      [32]byte
}

// TakeLocal stages segments from local copies, so that they need not be fetched. It searches the directory of the
// range's lost replica and those that were set aside. It verifies each file completely against the expected root, and
// skips files that are missing or damaged. It reads at most bytesPerSecond (0 means no limit).
//
// It returns the base offsets of the segments that it staged or found already complete. Errors: the cause of ctx,
// vtop.ErrNoSpace, ErrStorage, ErrClosed.
func (a *Area) TakeLocal(ctx context.Context, bytesPerSecond int64, wants []Ref) (taken []vtop.Offset, err error) {
	dirs, err := a.oldDirs()
	if err != nil {
		return nil, a.wrap(fmt.Errorf("%w: %w", vtop.ErrStorage, err))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(a.stopped, func() { cancel(a.wrap(vtop.ErrClosed)) })
	defer stop()
	copies := a.localCopies(dirs)
	pacer := pace.New(bytesPerSecond)
	for _, want := range wants {
		done, err := a.takeLocal(ctx, pacer, copies[want.Base], want)
		if err != nil {
			return taken, err
		}
		if done {
			taken = append(taken, want.Base)
		}
	}
	return taken, nil
}

// oldDirs returns the directories that may contain segments of the range.
func (a *Area) oldDirs() ([]string, error) {
	aside := filepath.Join(a.cfg.DataDir, layout.AsideDir)
	names, err := a.cfg.FS.ReadDir(aside)
	if err != nil {
		return nil, err
	}
	dirs := []string{layout.RangePath(a.cfg.DataDir, a.cfg.Range)}
	for _, name := range names {
		if strings.HasPrefix(name, layout.DirName(a.cfg.Range)+".") && !strings.HasSuffix(name, layout.Why) {
			dirs = append(dirs, filepath.Join(aside, name))
		}
	}
	return dirs, nil
}

// localCopy is a segment of any generation in an old directory.
type localCopy struct {
	dir  string
	name manifest.Name
}

func (c localCopy) path(suffix string) string { return filepath.Join(c.dir, c.name.File(suffix)) }

// localCopies lists the segments in the directories by base offset.
func (a *Area) localCopies(dirs []string) map[vtop.Offset][]localCopy {
	copies := map[vtop.Offset][]localCopy{}
	for _, dir := range dirs {
		files, _ := a.cfg.FS.ReadDir(dir) // the segments of an unreadable directory are fetched from peers
		for _, file := range files {
			if name, ok := manifest.ParseName(file, layout.Log); ok {
				copies[name.Base] = append(copies[name.Base], localCopy{dir, name})
			}
		}
	}
	return copies
}

func (a *Area) takeLocal(ctx context.Context, pacer *pace.Pacer, copies []localCopy, want Ref) (bool, error) {
	seg, err := a.lockSegment(want.Base, true)
	if err != nil {
		return false, err
	}
	defer seg.io.Unlock()
	if seg.info.Complete && seg.info.Root == want.Root {
		return true, nil
	}
	if seg.info.Root == want.Root && seg.info.Have > 0 {
		return false, nil // partly received from peers; let that transfer continue
	}
	for _, from := range copies {
		err := a.takeFrom(ctx, pacer, seg, from, want)
		switch {
		case err == nil:
			a.cfg.Log.Info("reusing a verified local copy of a segment", "segment", want.Base, "from", from.dir)
			return true, nil
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, vtop.ErrDamaged):
			continue
		default:
			err = a.wrap(fmt.Errorf("reuse segment %d from %s: %w", want.Base, from.dir, diskError(err)))
		}
		a.forget(seg)
		return false, errors.Join(err, a.removeStaged(want.Base))
	}
	a.forget(seg)
	return false, nil
}

// takeFrom stages a segment from one directory. A sealed file is immutable, so it is hard-linked; any other file is
// copied. It returns vtop.ErrDamaged if the file does not match want.
func (a *Area) takeFrom(ctx context.Context, pacer *pace.Pacer, seg *stagedSegment, from localCopy, want Ref) error {
	fsys := a.cfg.FS
	old := from.path(layout.Log)
	if info, err := fsys.Stat(old); err != nil {
		return err
	} else if info.Size != want.Bytes {
		return fmt.Errorf("%w: %s has %d bytes, want %d", vtop.ErrDamaged, old, info.Size, want.Bytes)
	}
	if err := a.empty(seg); err != nil {
		return err
	}
	m, err := layout.ReadManifest(fsys, from.path(layout.Manifest), want.Base)
	part := a.path(want.Base, layout.Part)
	if sealed := err == nil && m.Root == want.Root; sealed {
		if err = fsys.Link(old, part); err != nil && !errors.Is(err, fs.ErrNotExist) {
			err = a.copyIn(old, part, want.Bytes)
		}
	} else if m, err = a.computeOld(ctx, pacer, from, want); err == nil {
		err = a.copyIn(old, part, want.Bytes)
	}
	if err == nil {
		err = a.takePart(ctx, pacer, seg, m)
	}
	if err != nil {
		return errors.Join(err, a.empty(seg))
	}
	return nil
}

// copyIn copies a file that cannot be hard-linked.
func (a *Area) copyIn(old, part string, size int64) error {
	if err := a.cfg.CheckSpace(0); err != nil {
		return err
	}
	from, err := a.cfg.FS.Open(old)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := a.cfg.FS.CreateNew(part)
	if err != nil {
		return err
	}
	return errors.Join(vfs.Copy(to, from, size), to.Close())
}

// computeOld computes the manifest of a segment that was never sealed or has lost its manifest. It uses the data and
// the producer snapshot at the segment's end.
func (a *Area) computeOld(ctx context.Context, pacer *pace.Pacer, from localCopy,
	want Ref) (*manifest.Manifest, error) {
	fsys := a.cfg.FS
	data, err := vfs.ReadFile(fsys, filepath.Join(from.dir, layout.FileName(want.End, layout.Producers)), codec.MaxFile)
	if err != nil {
		return nil, err
	}
	state, err := producers.DecodeSnapshot(data, a.cfg.Range, want.End)
	if err != nil {
		return nil, err
	}
	f, err := fsys.Open(from.path(layout.Log))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	m, err := manifest.ComputeIndexed(pacer.Reader(ctx, f), want.Bytes, want.Base, state)
	if err == nil && from.name.Generation > 0 {
		m = m.Compacted(from.name.Generation, state)
	}
	if err == nil {
		m = m.ForRoot(want.Root)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && m.Root != want.Root {
		err = fmt.Errorf("%w: segment %d in %s has a different root", vtop.ErrDamaged, want.Base, from.dir)
	}
	return m, err
}

// takePart verifies and finishes a segment whose part file was linked or copied into place.
func (a *Area) takePart(ctx context.Context, pacer *pace.Pacer, seg *stagedSegment, m *manifest.Manifest) error {
	f, err := a.cfg.FS.OpenRW(a.path(m.Base, layout.Part)) // writable, so that it can be synced
	if err != nil {
		return err
	}
	a.mu.Lock()
	seg.file, seg.want = f, m
	seg.info = Segment{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root}
	a.mu.Unlock()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if bad := m.Verify(pacer.Reader(ctx, f), size); len(bad) > 0 {
		return bad[0]
	}
	if err := vfs.WriteFileAtomic(a.cfg.FS, a.path(m.Base, layout.Want), m.Encode()); err != nil {
		return err
	}
	return a.finish(seg)
}
