// Package staging holds the segments that a repair copies to this node, until the store adopts them as a new replica or
// uses them to replace damaged segments.
package staging

import (
	"bytes"
	"context"
	"fmt"
	"maps"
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

// Area holds the segments received for one range. It has its own directory and survives a restart, but is never
// opened, served or listed as a replica (I11). Every byte is verified against a manifest whose root the caller
// supplied. It is safe for concurrent use.
type Area struct {
	// Set once.
	cfg Config
	dir string
	// stopped is cancelled by Close, which interrupts long reads.
	stopped context.Context
	stop    context.CancelFunc

	// mu is never held across I/O. It is taken after stagedSegment.io.
	mu   sync.Mutex
	segs map[vtop.Offset]*stagedSegment
}

// stagedSegment is one segment in an Area. io guards file, and Area.mu guards the other fields. Changing want also
// requires the write lock on io.
type stagedSegment struct {
	// io is held across I/O. WriteChunk takes the read lock, and all other operations take the write lock.
	io sync.RWMutex

	info Segment
	// file and want are set while the segment is being received. have marks the chunks received so far.
	file vfs.File
	want *manifest.Manifest
	have []bool
}

// Segment describes one staged segment.
type Segment struct {
	Base, End vtop.Offset
	Bytes     int64
	Root      [32]byte
	// Complete is true once the entire segment is durable. Have counts the verified bytes, durable or not.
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
func (a *Area) Closed() bool { return a.stopped.Err() != nil }

// open loads or creates the directory. It discards a directory that is not marked as belonging to this range and
// cluster, because staged data can always be fetched again.
func (a *Area) open() error {
	fsys := a.cfg.FS
	owner := codec.AppendRange(slices.Clone(a.cfg.Cluster[:]), a.cfg.Range)
	data, err := vfs.ReadFile(fsys, filepath.Join(a.dir, layout.StageFile), codec.MaxFile)
	if err == nil {
		if data, err = codec.Decode(layout.StageMagic, data); err == nil && bytes.Equal(data, owner) {
			return a.load()
		}
	}
	if _, missing := fsys.Stat(a.dir); missing == nil {
		a.cfg.Log.Warn("removing an unusable staging area", "directory", a.dir, "error", err)
	}
	if err := fsys.RemoveAll(a.dir); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(fsys, a.dir); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, filepath.Join(a.dir, layout.StageFile), codec.Encode(layout.StageMagic, owner))
}

// load registers the segments in the directory and removes temporary files.
func (a *Area) load() error {
	fsys := a.cfg.FS
	names, err := a.dropGenerations()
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

// loadSegment determines whether a segment is complete or partial. The two renames in finish can reach the disk in
// any order. If only one survived a crash, loadSegment undoes it.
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

// Segments lists the staged segments in order. For a partial segment from before a restart, Have is 0 until Begin is
// called for it.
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

// Has reports whether the segment with a base and a root is complete.
func (a *Area) Has(base vtop.Offset, root [32]byte) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	seg := a.segs[base]
	return seg != nil && seg.info.Complete && seg.info.Root == root
}

// Close waits for writes in progress and closes the files. The staged data stays on disk, and later writes fail.
// Close may be called more than once.
func (a *Area) Close() {
	a.mu.Lock()
	a.stop()
	segs := slices.Collect(maps.Values(a.segs))
	a.mu.Unlock()
	for _, seg := range segs {
		seg.io.Lock()
		seg.closeFile() // Begin verifies unfinished data again
		seg.io.Unlock()
	}
}

// closeFile closes the part file without syncing it. The caller holds the write lock on io.
func (seg *stagedSegment) closeFile() {
	if seg.file != nil {
		_ = seg.file.Close()
		seg.file = nil
	}
}

// removeStaged removes the files of a segment.
func (a *Area) removeStaged(base vtop.Offset) error {
	for _, suffix := range []string{layout.Manifest, layout.Want, layout.Log, layout.Part} {
		if err := vfs.RemoveIfExists(a.cfg.FS, a.path(base, suffix)); err != nil {
			return err
		}
	}
	return nil
}
