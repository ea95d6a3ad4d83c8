package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/storage/internal/notebook"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// storeDir finds, builds and moves the directories in a data directory. It has no mutable state and takes no lock.
// Store.createMu ensures that a replica's directory has one mover at a time.
type storeDir struct {
	fs    vfs.FS
	dir   string
	log   hclog.Logger
	notes *notebook.Book
}

// newPrefix marks a replica directory that is still being created.
const newPrefix = ".new-"

func (d *storeDir) rangeDir(r vtop.Range) *replicaDir {
	return &replicaDir{d.fs, r, layout.RangePath(d.dir, r)}
}

func (d *storeDir) stageDir(r vtop.Range) *replicaDir {
	return &replicaDir{d.fs, r, layout.StagingPath(d.dir, r)}
}

// newDir is the directory of a new replica under its temporary name. It gets its final name once it is durable. As a
// result, a replica directory without a valid file `replica` always indicates damage.
func (d *storeDir) newDir(r vtop.Range) replicaDir {
	return replicaDir{d.fs, r, filepath.Join(d.dir, layout.RangesDir, newPrefix+layout.DirName(r))}
}

// rangesIn lists the ranges that have a directory in parent, which is layout.RangesDir or layout.StagingDir. others are
// the entries that don't name a range.
func (d *storeDir) rangesIn(parent string) (ranges []vtop.Range, others []string, err error) {
	names, err := d.fs.ReadDir(filepath.Join(d.dir, parent))
	for _, name := range names {
		if r, ok := layout.ParseDirName(name); ok {
			ranges = append(ranges, r)
		} else {
			others = append(others, name)
		}
	}
	return ranges, others, err
}

// committedAdoption reads the file `replica` of a staging area, and returns the zero value if it does not exist. The
// file is created by a rename, so a crash cannot leave it partly written.
func (d *storeDir) committedAdoption(r vtop.Range) (replicaMeta, error) {
	meta, err := d.stageDir(r).readMeta()
	if errors.Is(err, fs.ErrNotExist) {
		return replicaMeta{}, nil
	}
	if err != nil && !errors.Is(err, vtop.ErrDamaged) {
		return replicaMeta{}, fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	if err == nil && (meta.rng != r || meta.replicaID == 0) {
		err = fmt.Errorf("%w: the file belongs to replica %d of range %s", vtop.ErrDamaged, meta.replicaID, meta.rng)
	}
	return meta, err
}

// move durably moves a directory to another parent. It syncs the new parent first, so that a crash cannot lose the
// directory.
func (d *storeDir) move(from, to string) error {
	if err := d.fs.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(d.fs.SyncDir(filepath.Dir(to)), d.fs.SyncDir(filepath.Dir(from)))
}

// moveAside moves a directory from ranges/ to aside/, and writes its note first.
func (d *storeDir) moveAside(name string, note asidenote.Note) error {
	to, err := vfs.FreeName(d.fs, filepath.Join(d.dir, layout.AsideDir), strings.TrimPrefix(name, newPrefix))
	if err != nil {
		return err
	}
	d.log.Info("setting a replica directory aside", "directory", name, "to", to, "reason", note.Cause)
	if err := d.notes.Write(filepath.Base(to), note); err != nil {
		d.log.Warn("failed to record why the directory was set aside", "error", err)
	}
	return d.move(filepath.Join(d.dir, layout.RangesDir, name), to)
}

// noteSalvaged writes the note for the blocks of the write journal that a range's segments cannot take.
func (d *storeDir) noteSalvaged(r vtop.Range) {
	note := asidenote.Note{Cause: "the latest records of a lost replica", Automatic: true, Inherited: true}
	if err := d.notes.Write(salvage.Name(r), note); err != nil {
		d.log.Warn("failed to record why the records were set aside", "error", err)
	}
}

// sweepTrash removes the remains of deleted replicas.
func (d *storeDir) sweepTrash() {
	dir := d.trashPath()
	names, err := d.fs.ReadDir(dir)
	for _, name := range names {
		err = errors.Join(err, d.fs.RemoveAll(filepath.Join(dir, name)))
	}
	if err != nil {
		d.log.Warn("failed to empty the trash directory", "error", err)
	}
}

// Release 0.1 takes an identity that it cannot read for damaged, and replaces it. But it first creates the
// directory trash, and exits if that fails. So before the store records a level, it puts a file in that place, and from
// then on uses the directory deleted.

// trashOf returns the name of the directory for replicas that are being deleted.
func trashOf(fsys vfs.FS, dir string) string {
	if info, err := fsys.Stat(filepath.Join(dir, layout.TrashDir)); err == nil && !info.IsDir {
		return layout.DeletedDir
	}
	return layout.TrashDir
}

// trashPath returns the directory for replicas that are being deleted. It does not change while createMu is held.
func (d *storeDir) trashPath() string { return filepath.Join(d.dir, trashOf(d.fs, d.dir)) }

// keepFormat1Out durably replaces the directory trash by a file. It can be repeated after a crash or an error.
// The caller holds Store.createMu.
func (d *storeDir) keepFormat1Out() error {
	if err := vfs.MkdirAllSync(d.fs, filepath.Join(d.dir, layout.DeletedDir)); err != nil {
		return err
	}
	trash := filepath.Join(d.dir, layout.TrashDir)
	if trashOf(d.fs, d.dir) == layout.DeletedDir {
		return d.fs.SyncDir(d.dir)
	}
	// The file is written first, so that a full disk leaves the directory in place.
	if err := vfs.WriteFileAtomic(d.fs, trash+vfs.TempSuffix, []byte(layout.TrashText)); err != nil {
		return err
	}
	if err := d.fs.RemoveAll(trash); err != nil {
		return err
	}
	if err := d.fs.Rename(trash+vfs.TempSuffix, trash); err != nil {
		return err
	}
	return d.fs.SyncDir(d.dir)
}
