package harness

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fitrim is FITRIM: the file system gives its free blocks back to the device.
const fitrim = 0xc0185879

// ThinDisk is an ext4 on a thin-provisioned device, whose blocks come from a pool. When the pool is empty, a write
// that has already succeeded fails during the kernel's writeback.
type ThinDisk struct {
	*Disk
	pool *Disk
}

// NewThinDisk creates and mounts a ThinDisk of the given size. If the machine does not support that, it skips the
// test with the reason.
func NewThinDisk(t testing.TB, bytes int64) *ThinDisk {
	t.Helper()
	pool := NewMemoryDisk(t, bytes+bytes/8)
	d := &ThinDisk{Disk: newDisk(t), pool: pool}
	// Use the pool's block size. Otherwise free blocks that share a pool block with used ones would stay writable.
	if err := d.make(filepath.Join(pool.Dir, "image"), bytes, "-b", "4096"); err != nil {
		t.Skipf("did not run: %v", err)
	}
	image, err := os.OpenFile(d.image, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()
	// Allocate all blocks first, so that the journal and the inodes stay writable when the pool is empty.
	if err := unix.Fallocate(int(image.Fd()), 0, 0, bytes); err != nil {
		t.Skipf("did not run: fallocate on a tmpfs: %v", err)
	}
	return d
}

// Exhaust empties the pool, and returns a function that refills it. Blocks in use can still be overwritten, but the
// device rejects writes to new blocks.
//
// Write only to new files afterwards. If a request covers both old and new blocks, Linux's loop device drops the
// second part and reports success, which no program can survive.
func (d *ThinDisk) Exhaust() (refill func()) {
	d.t.Helper()
	dir, err := os.Open(d.Dir)
	if err != nil {
		d.t.Fatal(err)
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil { // frees the blocks of truncated files
		d.t.Fatal(err)
	}
	all := struct{ start, length, least uint64 }{length: ^uint64(0)}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), fitrim, uintptr(unsafe.Pointer(&all)))
	if errors.Is(errno, unix.EOPNOTSUPP) {
		d.t.Skip("did not run: the loop device does not support discard")
	}
	if errno != 0 {
		d.t.Fatalf("trim %s: %v", d.Dir, errno)
	}
	return d.pool.FillUp()
}
