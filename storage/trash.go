package storage

import (
	"path/filepath"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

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
func (s *Store) trashPath() string { return filepath.Join(s.dir, trashOf(s.fs, s.dir)) }

// keepFormat1Out durably replaces the directory trash by a file. It can be repeated after a crash or an error.
func (s *Store) keepFormat1Out() error {
	s.createMu.Lock()
	defer s.createMu.Unlock()
	if err := vfs.MkdirAllSync(s.fs, filepath.Join(s.dir, layout.DeletedDir)); err != nil {
		return err
	}
	trash := filepath.Join(s.dir, layout.TrashDir)
	if trashOf(s.fs, s.dir) == layout.DeletedDir {
		return s.fs.SyncDir(s.dir)
	}
	// The file is written first, so that a full disk leaves the directory in place.
	if err := vfs.WriteFileAtomic(s.fs, trash+vfs.TempSuffix, []byte(layout.TrashText)); err != nil {
		return err
	}
	if err := s.fs.RemoveAll(trash); err != nil {
		return err
	}
	if err := s.fs.Rename(trash+vfs.TempSuffix, trash); err != nil {
		return err
	}
	return s.fs.SyncDir(s.dir)
}
