package vfs

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

func fdatasync(f *os.File) error { return control(f, unix.Fdatasync) }

// Allocate gets disk blocks for some bytes of the file, without changing its length. Truncate frees those beyond the
// end.
func (f osFile) Allocate(off, length int64) error {
	return f.wrap("fallocate", control(f.File, func(fd int) error {
		return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, off, length)
	}))
}

// blockSize returns the unit of the block counts. Bsize is only the preferred size of a write, which is much larger on
// some file systems, such as virtiofs.
func blockSize(st *unix.Statfs_t) uint64 { return cmp.Or(uint64(st.Frsize), uint64(st.Bsize)) }

// writeOut waits for any write-back in progress and starts another for the dirty pages. For the new one it waits only
// for block allocation, not for the disk.
func writeOut(f *os.File) error {
	return control(f, func(fd int) error {
		return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	})
}

// control runs a system call through the raw connection, which keeps the descriptor open meanwhile. It retries only
// on EINTR, which means that the call was interrupted rather than failed.
func control(f *os.File, call func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var serr error
	err = conn.Control(func(fd uintptr) {
		for {
			if serr = call(int(fd)); serr != unix.EINTR {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return serr
}
