package volatile

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

// maxLayers limits how many overlays and devices are followed downwards.
const maxLayers = 8

// inMemory describes the file system of a path if that is in memory. It returns "" if it is not, or if that is unknown.
func (t mounts) inMemory(path string) string { return t.fileSystem(existing(path), maxLayers) }

func (t mounts) fileSystem(path string, layers int) string {
	var fs unix.Statfs_t
	if layers == 0 || unix.Statfs(path, &fs) != nil {
		return ""
	}
	m := t.holding(path)
	switch uint32(fs.Type) {
	case unix.TMPFS_MAGIC:
		return "tmpfs"
	case unix.RAMFS_MAGIC:
		return "ramfs"
	case unix.OVERLAYFS_SUPER_MAGIC:
		// In a container, the name of the upper layer may lead elsewhere. An overlay has the size of the real one.
		var upper unix.Statfs_t
		if unix.Statfs(m.upper, &upper) != nil || upper.Blocks != fs.Blocks {
			return ""
		}
		return on("overlay", t.fileSystem(existing(m.upper), layers-1))
	}
	var file unix.Stat_t
	if unix.Stat(path, &file) != nil {
		return ""
	}
	device := uint64(file.Dev)
	if unix.Major(device) == 0 && strings.HasPrefix(m.source, "/dev/") && unix.Stat(m.source, &file) == nil {
		device = uint64(file.Rdev) // Btrfs gives its files a virtual device
	}
	dir := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device))
	return on(cmp.Or(m.kind, "a file system"), t.device(dir, layers))
}

// memoryDevice matches the devices of zram and brd, and their partitions.
var memoryDevice = regexp.MustCompile(`^z?ram\d`)

// device describes a block device if it is in memory. dir is its directory in sysfs.
func (t mounts) device(dir string, layers int) string {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil || layers == 0 {
		return ""
	}
	name := filepath.Base(dir)
	if memoryDevice.MatchString(name) {
		return name
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		return t.device(filepath.Dir(dir), layers-1)
	}
	if file, err := os.ReadFile(filepath.Join(dir, "loop", "backing_file")); err == nil {
		return on(name, t.fileSystem(strings.TrimSuffix(string(file), "\n"), layers-1))
	}
	// LVM, encryption and RAID count only if all their parts do, because a part on a disk may be a mirror.
	parts, _ := os.ReadDir(filepath.Join(dir, "slaves"))
	below := ""
	for _, part := range parts {
		if below = t.device(filepath.Join(dir, "slaves", part.Name()), layers-1); below == "" {
			return ""
		}
	}
	return on(name, below)
}

func on(upper, lower string) string {
	if lower == "" {
		return ""
	}
	return upper + " on " + lower
}
