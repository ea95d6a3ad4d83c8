package vfs

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"
)

// maxParts is the most buffers that one pwritev accepts.
const maxParts = 1024

// WriteDirect implements DirectWriter on ext4 and XFS. Both keep the page cache of a file correct while it is read
// through the cache and written past it, which other file systems need not do.
//
// O_DIRECT would also apply to the readers of f, so the write has its own descriptor.
func (f osFile) WriteDirect(parts [][]byte, off int64) error {
	return f.wrap("direct write", control(f.File, func(fd int) error {
		var st unix.Statfs_t
		if err := unix.Fstatfs(fd, &st); err != nil || st.Type != unix.EXT4_SUPER_MAGIC && st.Type != unix.XFS_SUPER_MAGIC {
			return errors.ErrUnsupported
		}
		direct, err := unix.Open(fmt.Sprint("/proc/self/fd/", fd), unix.O_WRONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
		}
		defer unix.Close(direct)
		return writeParts(direct, parts, off)
	}))
}

func writeParts(fd int, parts [][]byte, off int64) error {
	for len(parts) > 0 {
		group, size := parts[:min(len(parts), maxParts)], 0
		for _, part := range group {
			size += len(part)
		}
		n, err := unix.Pwritev(fd, group, off)
		switch {
		case err == unix.EINVAL: // the device needs larger blocks
			return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
		case err != nil:
			return err
		case n < size: // a write through the cache will succeed, or name the cause
			return fmt.Errorf("%w: %w", errors.ErrUnsupported, io.ErrShortWrite)
		}
		parts, off = parts[len(group):], off+int64(size)
	}
	return nil
}
