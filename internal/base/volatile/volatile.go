// Package volatile finds the directories of a node that are kept in memory. A sync succeeds there, but a reboot loses
// the files. It recognizes them only on Linux, and writes nothing. It also finds a store that would be lost with the
// node's own directories.
package volatile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The settings that name directories.
const (
	DataDir    = "--data-dir"
	JournalDir = "--journal-dir"
	Store      = "--store"
)

// Dir is a directory in memory.
type Dir struct {
	// Setting leads to the directory. Path may be below the value of the setting.
	Setting, Path string
	// FileSystem is for people, such as "tmpfs" or "ext4 on zram0".
	FileSystem string
}

// Loss says what a reboot costs if the directory of a setting is in memory.
func Loss(setting string) string {
	if setting == Store {
		return "backups and tiered records will not survive a reboot"
	}
	return "acknowledged records will not survive a reboot"
}

// Remedy is the next step for the directory of a setting.
func Remedy(setting string) string {
	switch setting {
	case Store:
		return "use a bucket, or a directory on a disk, for --store"
	case JournalDir:
		return "stop the node with SIGTERM, and start it with --journal-dir on a disk, or without that setting"
	}
	return "stop the node with SIGTERM, move the directory to a disk, and run sync"
}

// storeWait limits the search in the store, which may be a network volume that hangs.
const storeWait = 2 * time.Second

// Find returns those of a node's directories that are in memory. They need not exist yet. journal and store are
// optional.
func Find(data, journal, store string) []Dir {
	table := readMounts()
	var found []Dir
	for _, name := range []string{"store", "raft", "meta"} { // the data directory has no other durable state
		found = append(found, table.search(DataDir, filepath.Join(data, name))...)
	}
	if kind := table.inMemory(data); kind != "" && len(found) > 0 {
		found = []Dir{{DataDir, data, kind}}
	}
	if journal != "" {
		if kind := table.inMemory(journal); kind != "" {
			found = append(found, Dir{JournalDir, journal, kind})
		}
	}
	if store == "" {
		return found
	}
	inStore := make(chan []Dir, 1)
	go func() { inStore <- table.search(Store, store) }()
	select {
	case dirs := <-inStore:
		return append(found, dirs...)
	case <-time.After(storeWait):
		return found
	}
}

// search returns dir if it is in memory. Otherwise it tries the mounts below dir, and the symbolic links in it.
func (t mounts) search(setting, dir string) (found []Dir) {
	if kind := t.inMemory(dir); kind != "" {
		return []Dir{{setting, dir, kind}}
	}
	real, err := filepath.EvalSymlinks(absolute(dir))
	if err != nil {
		return nil
	}
	var below []string
	for _, m := range t {
		if rest, ok := strings.CutPrefix(m.point, real+"/"); ok {
			below = append(below, rest)
		}
	}
	entries, _ := os.ReadDir(real) // the start reports a directory that cannot be read
	for _, e := range entries {
		if e.Type()&os.ModeSymlink != 0 {
			below = append(below, e.Name())
		}
	}
	slices.Sort(below)
	for _, name := range slices.Compact(below) {
		path := filepath.Join(dir, name)
		if kind := t.inMemory(path); kind != "" {
			found = append(found, Dir{setting, path, kind})
		}
	}
	return found
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
