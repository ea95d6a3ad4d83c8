package main

import (
	"bytes"
	"io/fs"
)

// minDirectMemory is the lowest memory limit that leaves room for the 64 MiB of direct writes.
const minDirectMemory = 1 << 30

// whyNoDirectIO returns the reason why direct writes would not help on this machine, or "".
func whyNoDirectIO(root fs.FS) string {
	if limit, ok := cgroupMemory(root); ok && limit < minDirectMemory {
		return "the cgroup allows less than 1 GiB of memory"
	}
	// From ordinary pages, direct writes are slower than cached ones.
	if mode, err := fs.ReadFile(root, "sys/kernel/mm/transparent_hugepage/enabled"); err != nil ||
		bytes.Contains(mode, []byte("[never]")) {
		return "transparent huge pages are off"
	}
	return ""
}
