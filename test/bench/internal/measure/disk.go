package measure

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"
)

// sectorBytes is the unit of the kernel's counters, whatever the device.
const sectorBytes = 512

// DiskWork is what a block device has done.
type DiskWork struct {
	ReadBytes, WrittenBytes, Writes, Flushes uint64
	Busy                                     time.Duration
}

// Since returns the work after an earlier reading.
func (w DiskWork) Since(earlier DiskWork) DiskWork {
	return DiskWork{w.ReadBytes - earlier.ReadBytes, w.WrittenBytes - earlier.WrittenBytes, w.Writes - earlier.Writes,
		w.Flushes - earlier.Flushes, w.Busy - earlier.Busy}
}

// Plus returns the work of two devices together.
func (w DiskWork) Plus(other DiskWork) DiskWork {
	return DiskWork{w.ReadBytes + other.ReadBytes, w.WrittenBytes + other.WrittenBytes, w.Writes + other.Writes,
		w.Flushes + other.Flushes, w.Busy + other.Busy}
}

// ReadDiskWork returns the counters of the device with a directory. Some file systems, such as ZFS, name no device.
func ReadDiskWork(dir string) (work DiskWork, known bool) {
	var stat unix.Stat_t
	proc, err := blockdevice.NewDefaultFS()
	if err != nil || unix.Stat(dir, &stat) != nil {
		return work, false
	}
	disks, _ := proc.ProcDiskstats() // after an error, the device is not found
	for _, d := range disks {
		if unix.Mkdev(d.MajorNumber, d.MinorNumber) == stat.Dev {
			return DiskWork{ReadBytes: d.ReadSectors * sectorBytes, WrittenBytes: d.WriteSectors * sectorBytes,
				Writes: d.WriteIOs, Flushes: d.FlushRequestsCompleted,
				Busy: time.Duration(d.IOsTotalTicks) * time.Millisecond}, true
		}
	}
	return work, false
}

// CheckDisk returns an error unless a directory is on a disk with enough free space.
func CheckDisk(dir string, need uint64) error {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return fmt.Errorf("examine %s: %w", dir, err)
	}
	if stat.Type == unix.TMPFS_MAGIC {
		return fmt.Errorf("%s is in memory (tmpfs), where a sync costs nothing", dir)
	}
	if free := stat.Bavail * uint64(stat.Bsize); free < need {
		return fmt.Errorf("%s has %s free, but a run needs %s", dir, humanize.IBytes(free), humanize.IBytes(need))
	}
	return nil
}

// DiskUse returns the bytes that the files in some directories occupy.
func DiskUse(dirs []string) (bytes uint64) {
	eachFile(dirs, func(_ string, info fs.FileInfo) {
		bytes += uint64(info.Sys().(*syscall.Stat_t).Blocks) * sectorBytes
	})
	return bytes
}

// Evict removes the files of at least minBytes in some directories from the page cache. Unlike drop_caches, it needs no
// root.
func Evict(dirs []string, minBytes int64) {
	unix.Sync()
	eachFile(dirs, func(path string, info fs.FileInfo) {
		if info.Size() < minBytes {
			return
		}
		if f, err := os.Open(path); err == nil {
			_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // DiskWork shows whether it has worked
			_ = f.Close()
		}
	})
}

// eachFile ignores errors, because servers delete files at any time.
func eachFile(dirs []string, visit func(path string, info fs.FileInfo)) {
	for _, dir := range dirs {
		_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().IsRegular() {
				visit(path, info)
			}
			return nil
		})
	}
}
