package raftdb

import (
	"errors"
	"os"

	"github.com/vtop-log/vtop/storage/vfs"
)

// readBack makes sure that bbolt reads the contents of the disk. After a failed write, the page cache may still
// have data of an earlier process that never reached the disk. Otherwise a vote or an entry that was never
// durable would count. The file must not be in use meanwhile, so it is locked in the same way as by bbolt. If
// another process has the lock, bbolt will report that.
func readBack(path string) error {
	fsys := vfs.OS()
	if _, err := fsys.Stat(path); err != nil {
		return nil // bbolt creates the file or reports the error
	}
	lock, err := fsys.Lock(path)
	if errors.Is(err, vfs.ErrLocked) || errors.Is(err, os.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	f, err := fsys.OpenRW(path)
	if err == nil {
		f, err = vfs.ReadBack(fsys, f, 0)
		err = errors.Join(err, f.Close())
	}
	return errors.Join(err, lock.Close())
}
