package vfs

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// largestFolio is the largest unit in which ext4 and xfs cache a file. The kernel only drops entire folios.
const largestFolio = 2 << 20

// dropCached evicts the pages from off onwards and verifies that they are gone. fadvise is only a hint: the kernel
// keeps pages that are locked, mapped or dirty, or that have no backing store.
func dropCached(f *os.File, off int64) error {
	off = off / largestFolio * largestFolio
	return control(f, func(fd int) error {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			return err
		}
		err := unix.Fadvise(fd, off, 0, unix.FADV_DONTNEED)
		left := 0
		if err == nil {
			left, err = cachedPages(fd, off, st.Size-off)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
		}
		if left > 0 {
			return fmt.Errorf("%w: %d pages are still cached", errors.ErrUnsupported, left)
		}
		return nil
	})
}

// cachedPages counts the pages of a part of a file that are in memory.
func cachedPages(fd int, off, size int64) (count int, err error) {
	if size <= 0 {
		return 0, nil
	}
	mapped, err := unix.Mmap(fd, off, int(size), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Munmap(mapped)) }()
	page := os.Getpagesize()
	present := make([]byte, (len(mapped)+page-1)/page)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)),
		uintptr(unsafe.Pointer(&present[0])))
	if errno != 0 {
		return 0, errno
	}
	for _, p := range present {
		count += int(p & 1)
	}
	return count, nil
}
