package aside

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// deletable returns the files of an item that a verdict lets go. While a segment stays, so do the small files that
// describe its replica.
func (it *item) deletable(v verdict) []file {
	keepsRecords, keep := slices.ContainsFunc(v.keep, it.isSegment), map[string]bool{}
	for _, name := range v.keep {
		keep[name] = true
	}
	return slices.DeleteFunc(slices.Clone(it.files), func(f file) bool {
		return keep[f.name] || keepsRecords &&
			(f.name == layout.ReplicaFile || f.name == layout.CheckpointFile || filepath.Ext(f.name) == layout.Producers)
	})
}

// remove deletes files of an item, and the item itself if they are all. The segments go first, so that the rest can
// still be judged after a crash at any point. It writes nothing, and so works on a full disk.
func (d disk) remove(ctx context.Context, it *item, files []file) error {
	if it.name == "" {
		return vfs.RemoveIfExists(d.fs, it.path)
	}
	for _, segments := range []bool{true, false} {
		for _, f := range files {
			if it.isSegment(f.name) != segments {
				continue
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := vfs.RemoveIfExists(d.fs, filepath.Join(it.path, f.name)); err != nil {
				return err
			}
		}
		if err := d.fs.SyncDir(it.path); err != nil {
			return err
		}
	}
	if len(files) < len(it.files) {
		return nil
	}
	// The note goes before the directory, because the store may then use the name again.
	if err := d.notes.Remove(it.name); err != nil {
		return err
	}
	return vfs.RemoveIfExists(d.fs, it.path)
}
