package well

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Disk is the content of a directory store/.
type Disk struct {
	// Entries has the names in store/. For ranges/, staging/, aside/, deleted/ and trash/, it has their children instead,
	// such as "staging/NAME".
	Entries map[string]Entry
}

// Entry is a file, or a directory with all that it contains.
type Entry struct {
	// Files has the size of each file, by its path below the entry.
	Files map[string]int64
	// Damaged is set for a replica in aside/ that has no id, or only damaged segments.
	Damaged bool
}

func (e Entry) bytes() (sum int64) {
	for _, size := range e.Files {
		sum += size
	}
	return sum
}

var areas = []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, layout.DeletedDir, layout.TrashDir}

// ReadDisk reads a directory store/. It fails if a file vanishes meanwhile.
func ReadDisk(fsys vfs.FS, store string) (Disk, error) {
	d := Disk{Entries: map[string]Entry{}}
	names, err := fsys.ReadDir(store)
	for i := 0; i < len(names) && err == nil; i++ {
		name, at := names[i], filepath.Join(store, names[i])
		if info, statErr := fsys.Stat(at); statErr == nil && info.IsDir && slices.Contains(areas, name) {
			var children []string
			children, err = fsys.ReadDir(at)
			for _, child := range children {
				names = append(names, path.Join(name, child))
			}
			continue
		}
		e := Entry{Files: map[string]int64{}}
		err = e.add(fsys, at, ".")
		if _, isFile := e.Files["."]; err == nil && !isFile && path.Dir(name) == layout.AsideDir {
			e.Damaged = e.onlyDamage(fsys, at)
		}
		d.Entries[name] = e
	}
	return d, err
}

func (e Entry) add(fsys vfs.FS, root, name string) error {
	info, err := fsys.Stat(filepath.Join(root, name))
	if err != nil || !info.IsDir {
		e.Files[name] = info.Size
		return err
	}
	children, err := fsys.ReadDir(filepath.Join(root, name))
	for _, child := range children {
		err = errors.Join(err, e.add(fsys, root, path.Join(name, child)))
	}
	return err
}

// onlyDamage reports whether a replica lacks its id, or has segments that all have a hole or an invalid batch. It does
// not ask the code that deletes such directories, so that a mistake there is found.
func (e Entry) onlyDamage(fsys vfs.FS, dir string) (damaged bool) {
	id, err := vfs.ReadFile(fsys, filepath.Join(dir, layout.ReplicaFile), e.Files[layout.ReplicaFile])
	if err != nil || !endsWithChecksum(id) {
		return true
	}
	for file, size := range e.Files {
		if name, isLog := manifest.ParseName(file, layout.Log); isLog {
			_, hasHole := e.Files[name.File(layout.Hole)]
			data, err := vfs.ReadFile(fsys, filepath.Join(dir, file), size)
			if !hasHole && err == nil && validBatches(data, name.Base) {
				return false
			}
			damaged = true
		}
	}
	return damaged
}

// endsWithChecksum checks a small file, as docs/internals/format.md describes it.
func endsWithChecksum(data []byte) bool {
	n := len(data) - 4
	return n > 0 && binary.BigEndian.Uint32(data[n:]) == crc32.Checksum(data[:n], crc32.MakeTable(crc32.Castagnoli))
}

// validBatches reports whether data consists of batches with correct checksums and rising offsets.
func validBatches(data []byte, next vtop.Offset) bool {
	for len(data) > 0 {
		b, rest, err := batch.Parse(data, len(data))
		if err != nil || b.CRC() != b.ComputeCRC() || b.BaseOffset() < next {
			return false
		}
		data, next = rest, b.LastOffset()+1
	}
	return true
}
