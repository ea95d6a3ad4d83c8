//go:build !linux

package vfs

import (
	"errors"
	"fmt"
	"os"
)

// fdatasync falls back to fsync on other systems.
func fdatasync(f *os.File) error { return f.Sync() }

// writeOut does nothing, because SyncFS is not supported.
func writeOut(*os.File) error { return nil }

// dropCached is only known to work on Linux.
func dropCached(*os.File, int64) error { return errors.ErrUnsupported }

func (osFS) SyncFS(name string) (Syncer, error) {
	return nil, fmt.Errorf("sync the file system of %s: %w on this operating system", name, errors.ErrUnsupported)
}
