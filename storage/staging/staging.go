// Package staging holds the segments that a repair copies to this node, until the store adopts them as a new replica or
// uses them to replace damaged segments.
package staging

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Config configures an Area. All fields are required.
type Config struct {
	FS      vfs.FS
	DataDir string
	Cluster vtop.ClusterID
	Range   vtop.Range
	// MaxPartial limits how many segments may be partly received at the same time.
	MaxPartial int
	// CheckSpace returns vtop.ErrNoSpace if the disk has no room for this many more bytes.
	CheckSpace func(bytes int64) error
	Log        hclog.Logger
}

// Area is what a node has received of a replica, or of single segments, that is not one yet. It has a directory of
// its own, survives a restart, is never opened as a replica, never served and never listed as one (I11). Every byte in
// it was verified against a manifest whose root the caller gave. All methods may be called by many goroutines at once.
type Area struct {
	// Set once.
	cfg Config
	dir string
	// stopped ends with the staging, and with it whoever reads for long.
	stopped context.Context
	stop    context.CancelFunc

	// mu is never held across I/O. It comes after stagedSegment.io.
	mu     sync.Mutex
	closed bool
	segs   map[vtop.Offset]*stagedSegment
}

// stagedSegment is one segment of a staging. Its fields are under the staging's mu; file and want are changed only
// while io is held for writing, too.
type stagedSegment struct {
	// io is held across I/O: for reading by those who write chunks, for writing by whoever begins, finishes or drops.
	io sync.RWMutex

	info Segment
	// file and want are there while the segment is partial received; have tells its chunks.
	file vfs.File
	want *manifest.Manifest
	have []bool
}

// Segment describes one segment of a staging.
type Segment struct {
	Base, End vtop.Offset
	Bytes     int64
	Root      [32]byte
	// Complete is true once all of it is durable. Have counts the bytes that are verified, durable or not.
	Complete bool
	Have     int64
}

// Open opens or creates the staging area of a range. The caller must not have another Area open for the same range.
func Open(cfg Config) (*Area, error) {
	a := &Area{cfg: cfg, dir: layout.StagingPath(cfg.DataDir, cfg.Range), segs: map[vtop.Offset]*stagedSegment{}}
	if err := a.open(); err != nil {
		return nil, err
	}
	a.stopped, a.stop = context.WithCancel(context.Background())
	return a, nil
}

// wrap adds the range to an error.
func (a *Area) wrap(err error) error {
	return fmt.Errorf("staging area of range %s: %w", a.cfg.Range, err)
}

// Closed reports whether Close was called.
func (a *Area) Closed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.closed
}

// open reads the directory, or makes it. One that does not say that it is of this range and cluster is removed: all of
// it can be had again.
func (a *Area) open() error {
	fsys := a.cfg.FS
	meta := stageMeta{cluster: a.cfg.Cluster, rng: a.cfg.Range}
	data, err := vfs.ReadFile(fsys, filepath.Join(a.dir, layout.StageFile), codec.MaxFile)
	if err == nil {
		var have stageMeta
		if have, err = decodeStageMeta(data); err == nil && have == meta {
			return a.load()
		}
	}
	if _, missing := fsys.Stat(a.dir); missing == nil {
		a.cfg.Log.Warn("a staging that cannot be used is removed", "directory", a.dir, "error", err)
	}
	if err := fsys.RemoveAll(a.dir); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(fsys, a.dir); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(a.dir, layout.StageFile), meta.encode())
}

// load takes what is there.
func (a *Area) load() error {
	fsys := a.cfg.FS
	names, err := fsys.ReadDir(a.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasSuffix(name, vfs.TempSuffix) {
			if err := fsys.Remove(filepath.Join(a.dir, name)); err != nil {
				return err
			}
			continue
		}
		base, ok := layout.ParseFileName(name, filepath.Ext(name))
		if !ok || a.segs[base] != nil {
			continue
		}
		if a.segs[base], err = a.loadSegment(base, names); err != nil {
			return err
		}
	}
	return nil
}

// loadSegment tells a whole segment from a partial one. The two renames that make a segment whole may have come to the
// disk in any order: one of the two names alone is undone.
func (a *Area) loadSegment(base vtop.Offset, names []string) (*stagedSegment, error) {
	fsys := a.cfg.FS
	has := func(suffix string) bool {
		_, ok := slices.BinarySearch(names, layout.FileName(base, suffix))
		return ok
	}
	seg := &stagedSegment{info: Segment{Base: base}}
	if has(layout.Log) && has(layout.Manifest) {
		m, err := layout.ReadManifest(fsys, a.path(base, layout.Manifest), base)
		info, missing := fsys.Stat(a.path(base, layout.Log))
		if err == nil && missing == nil && info.Size == m.Size {
			seg.info = Segment{Base: base, End: m.End, Bytes: m.Size, Root: m.Root, Complete: true, Have: m.Size}
			return seg, nil
		}
	}
	if has(layout.Log) {
		if err := fsys.Rename(a.path(base, layout.Log), a.path(base, layout.Part)); err != nil {
			return nil, err
		}
	}
	if has(layout.Manifest) {
		if err := fsys.Rename(a.path(base, layout.Manifest), a.path(base, layout.Want)); err != nil {
			return nil, err
		}
	}
	if m, err := layout.ReadManifest(fsys, a.path(base, layout.Want), base); err == nil {
		seg.info.End, seg.info.Bytes, seg.info.Root = m.End, m.Size, m.Root
	}
	return seg, nil
}

func (a *Area) path(base vtop.Offset, suffix string) string {
	return filepath.Join(a.dir, layout.FileName(base, suffix))
}

// Range returns the range.
func (a *Area) Range() vtop.Range { return a.cfg.Range }

// Segments lists what is staged, in order: also partial segments of an earlier life that Begin has not named yet, of
// which
// Have is 0 then.
func (a *Area) Segments() []Segment {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make([]Segment, 0, len(a.segs))
	for _, seg := range a.segs {
		out = append(out, seg.info)
	}
	slices.SortFunc(out, func(a, b Segment) int { return int(a.Base - b.Base) })
	return out
}

// Close waits for whoever writes. Nothing of the staging changes after it.
func (a *Area) Close() {
	a.mu.Lock()
	a.closed = true
	a.stop()
	segs := make([]*stagedSegment, 0, len(a.segs))
	for _, seg := range a.segs {
		segs = append(segs, seg)
	}
	a.mu.Unlock()
	for _, seg := range segs {
		seg.io.Lock()
		if seg.file != nil {
			_ = seg.file.Close() // what was not finished is hashed anew
			seg.file = nil
		}
		seg.io.Unlock()
	}
}

// removeStaged removes the files of a segment.
func (a *Area) removeStaged(base vtop.Offset) error {
	for _, suffix := range []string{layout.Manifest, layout.Want, layout.Log, layout.Part} {
		if err := a.cfg.FS.Remove(a.path(base, suffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
