package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// AsReplayed returns a view for tools that read segment files. warn receives the reasons why records may be missing.
func AsReplayed(fsys vfs.FS, warn func(error)) *replayedView {
	return &replayedView{FS: fsys, warn: warn, durable: map[string]vtop.Offset{}}
}

// replayedView adds to each segment in a data directory the records that are only in the write journal, or were set
// aside from it. It takes no lock, and is not safe for concurrent use.
type replayedView struct {
	vfs.FS
	warn func(error)
	// durable has, for each opened tail, an offset that its records must reach.
	durable map[string]vtop.Offset

	// blocks and marks are those of the data directory dir, which had the last opened segment. marks may be nil.
	dir    string
	blocks map[vtop.Range][]writejournal.Block
	marks  *journal.Journal
}

// Open implements vfs.FS.
func (v *replayedView) Open(name string) (vfs.File, error) {
	f, err := v.FS.Open(name)
	if err != nil {
		return nil, err
	}
	patches, err := v.patches(name)
	if err != nil {
		v.warn(err)
	}
	patched, err := withPatches(f, patches)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if n := len(patched.patches); n < len(patches) {
		v.warn(fmt.Errorf("%s ends at byte %d, but the write journal continues it at byte %d", name, patched.size,
			patches[n].pos))
	}
	return patched, nil
}

// Durable returns the offset below which the node had synced the records of an opened tail. It is 0 for other files.
func (v *replayedView) Durable(name string) vtop.Offset { return v.durable[name] }

// RangeOf returns the range of a file, if its replica's directory is intact. That may have been moved or renamed.
func (v *replayedView) RangeOf(name string) (vtop.Range, bool) {
	d, _, _ := v.locate(name)
	meta, err := d.readMeta()
	return meta.rng, err == nil
}

// IsDeleted reports whether a segment no longer belongs to its log, so that any of its files may be gone.
func (v *replayedView) IsDeleted(name string) bool {
	d, file, _ := v.locate(name)
	segment, ok := manifest.ParseName(file, layout.Log)
	meta, err := d.readMeta()
	return ok && err == nil && segment.Base < meta.base
}

// IsSalvaged reports whether a file has records that were set aside from a write journal.
func (*replayedView) IsSalvaged(name string) bool {
	_, ok := salvage.ParseName(filepath.Base(name))
	return ok
}

// patches returns what it can, even with an error.
func (v *replayedView) patches(name string) ([]patch, error) {
	d, file, dataDir := v.locate(name)
	segment, ok := manifest.ParseName(file, layout.Log)
	if !ok {
		return nil, nil
	}
	if _, err := v.Stat(d.file(segment, layout.Manifest)); err == nil {
		return nil, v.checkSuccessor(&d, segment, dataDir)
	}
	base := segment.Base
	if dataDir == "" {
		if d.isLast(base) {
			return nil, fmt.Errorf("%s is not in a data directory, and is complete only if its node was stopped with "+
				"SIGTERM before", name)
		}
		return nil, nil
	}
	unread := v.load(dataDir)
	if v.blocks == nil {
		return nil, unread
	}
	meta, unknownTag := d.readMeta()
	area := salvage.New(v.FS, dataDir, hclog.NewNullLogger())
	fitting, others, unlisted := d.salvaged(area)
	for _, b := range others {
		if b.Segment == base && (b.Tag == meta.tag || unknownTag != nil) {
			v.warn(fmt.Errorf("%s has more records, which cannot be added to %s", area.Path(b), name))
		}
	}
	plan, unplanned := d.planReplay(slices.Concat(fitting, v.blocks[d.rng]))
	if base >= meta.base && d.isLast(base) {
		v.durable[name] = max(v.mark(&d), plan.durable)
	}
	return plan.files[d.file(segment, layout.Log)], errors.Join(unread, unlisted, unknownTag, unplanned)
}

// checkSuccessor returns an error if the tail after a sealed segment is missing.
func (v *replayedView) checkSuccessor(d *replicaDir, sealed manifest.Name, dataDir string) error {
	m, err := d.readManifest(sealed)
	if err != nil || dataDir == "" {
		return nil // verification reports a bad manifest
	}
	if _, err := v.Stat(d.path(m.End, layout.Log)); err == nil {
		return nil
	}
	err = v.load(dataDir)
	if mark := v.mark(d); m.End < mark && d.isLast(sealed.Base) && !v.IsDeleted(d.file(sealed, layout.Log)) {
		err = errors.Join(err, fmt.Errorf("%s has no file for the synced offsets %d to %d", d.dir, m.End, mark-1))
	}
	return err
}

// mark returns the durable mark of a replica in the loaded directory, or 0.
func (v *replayedView) mark(d *replicaDir) vtop.Offset {
	if v.marks == nil {
		return 0
	}
	meta, err := d.readMeta()
	if err != nil && d.dir == layout.RangePath(v.dir, d.rng) {
		meta.replicaID = newestReplicaID(v.marks, d.rng)
	}
	known := v.marks.Get(journal.Key{Range: d.rng, ReplicaID: meta.replicaID})
	return max(known.Mark, known.Raised)
}

// locate returns the directory and the name of a file. dataDir is empty unless it belongs to a replica in ranges/ or
// aside/. A symbolic link may lead into the data directory, or out of it.
func (v *replayedView) locate(name string) (d replicaDir, file, dataDir string) {
	name, _ = filepath.Abs(name)
	paths := []string{name}
	if target, err := filepath.EvalSymlinks(name); err == nil {
		paths = append(paths, target)
	}
	for _, path := range paths {
		stem, _, _ := strings.Cut(filepath.Base(filepath.Dir(path)), ".")
		r, ok := layout.ParseDirName(stem)
		d, file = replicaDir{v.FS, r, filepath.Dir(path)}, filepath.Base(path)
		dataDir = filepath.Dir(filepath.Dir(d.dir))
		if _, err := v.Stat(filepath.Join(dataDir, layout.IdentityFile)); ok && !errors.Is(err, fs.ErrNotExist) {
			return d, file, dataDir
		}
	}
	return d, file, ""
}

// load reads the marks before the blocks, and both before any segment. Records move in that direction, so a running
// node does not seem to lack any. It leaves blocks nil for format 1, which has no write journal.
func (v *replayedView) load(dir string) error {
	if dir == v.dir {
		return nil
	}
	v.dir, v.blocks, v.marks = dir, nil, nil
	id, err := readIdentity(v.FS, dir)
	if err != nil {
		if errors.Is(writejournal.CheckState(v.FS, dir), fs.ErrNotExist) {
			return nil
		}
		return err
	}
	marks, unmarked := journal.Read(v.FS, dir, id.Storage, hclog.NewNullLogger())
	blocks, err := writejournal.Read(v.FS, dir, id.Storage)
	if err != nil {
		err = fmt.Errorf("the write journal has the latest ones: %w", err)
	}
	v.blocks, v.marks = byRange(blocks), marks
	return errors.Join(err, unmarked)
}

// isLast reports whether no segment follows the one at base.
func (d *replicaDir) isLast(base vtop.Offset) bool {
	names, err := d.fs.ReadDir(d.dir)
	return err == nil && !slices.ContainsFunc(names, func(file string) bool {
		name, ok := manifest.ParseName(file, layout.Log)
		return ok && name.Base > base
	})
}
