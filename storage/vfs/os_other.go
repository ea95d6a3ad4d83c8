//go:build !linux

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// fdatasync falls back to fsync on other systems. On macOS, Go uses F_FULLFSYNC, which flushes the disk's cache.
func fdatasync(f *os.File) error { return f.Sync() }

// blockSize returns the unit of the block counts.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(st.Bsize) }

// writeOut does nothing, because other systems have no such call.
func writeOut(*os.File) error { return nil }

// dropCached is only known to work on Linux.
func dropCached(*os.File, int64) error { return errors.ErrUnsupported }
