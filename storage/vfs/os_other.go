//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// fdatasync falls back to fsync on other systems.
func fdatasync(f *os.File) error { return f.Sync() }

// writeOut does nothing, because other systems have no such call.
func writeOut(*os.File) error { return nil }

// dropCached is only known to work on Linux.
func dropCached(*os.File, int64) error { return errors.ErrUnsupported }
