package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/inside"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// AsReplayed returns a view for tools that read segment files. Its Open adds the records that are only in the write
// journal, if the file is in its place in a data directory. warn receives the reasons why records may be missing. The
// view takes no lock, and is not safe for concurrent use.
func AsReplayed(_ inside.Key, fsys vfs.FS, warn func(error)) vfs.FS {
	return &replayedView{FS: fsys, warn: warn}
}

type replayedView struct {
	vfs.FS
	warn func(error)
	// blocks are those of the data directory dir, which had the last opened segment.
	dir    string
	blocks map[vtop.Range][]writejournal.Block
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

func (v *replayedView) patches(name string) ([]patch, error) {
	name, err := filepath.Abs(name)
	replica := filepath.Dir(name)
	dir := filepath.Dir(filepath.Dir(replica))
	r, ok := layout.ParseDirName(filepath.Base(replica))
	if err != nil || !ok || layout.RangePath(dir, r) != replica || filepath.Ext(name) != layout.Log {
		return nil, err
	}
	if dir != v.dir {
		var blocks []writejournal.Block
		blocks, err = readWrites(v.FS, dir)
		v.dir, v.blocks = dir, byRange(blocks)
	}
	if len(v.blocks[r]) == 0 {
		return nil, err
	}
	d := replicaDir{v.FS, r, replica}
	_, unknownTag := d.readMeta()
	plan, unplanned := d.planReplay(v.blocks[r])
	return plan.files[name], errors.Join(err, unknownTag, unplanned)
}

// readWrites returns the intact blocks of a data directory. Format 1, or a copy of only the ranges, has no journal.
func readWrites(fsys vfs.FS, dir string) ([]writejournal.Block, error) {
	if err := writejournal.CheckState(fsys, dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	id, err := readIdentity(fsys, dir)
	if err != nil {
		return nil, err
	}
	return writejournal.Read(fsys, dir, id.Storage)
}
