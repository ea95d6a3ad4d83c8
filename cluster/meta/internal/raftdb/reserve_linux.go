package raftdb

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocated returns how many bytes on disk a file uses.
func allocated(f *os.File) int64 {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0
	}
	return st.Blocks * 512
}

// allocate allocates blocks for a file without changing its length. If the file system does not support this,
// there is no reserve.
func allocate(f *os.File, from, size int64) error {
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, size)
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return err
}
