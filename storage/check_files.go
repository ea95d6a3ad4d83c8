package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// FileCount is the number of files of one kind. Kind is their suffix or their name.
type FileCount struct {
	Kind  string `json:"kind"`
	Files int    `json:"files"`
}

// CheckFiles decodes every versioned file of a data directory and the first batch of every segment, and returns the
// first one that this build cannot read. It takes no lock and writes nothing, so the directory may be in use. It
// skips the kinds of files in except.
func CheckFiles(fsys vfs.FS, dir string, except ...string) ([]FileCount, error) {
	id, err := readIdentity(fsys, dir)
	if err == nil && id.Storage.IsZero() {
		err = fmt.Errorf("%s is empty: no node has used it", dir)
	}
	if err == nil {
		err = findNewer(fsys, dir, id)
	}
	if err == nil {
		err = checkJournals(fsys, dir, id, except)
	}
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	counts := map[string]int{layout.IdentityFile: 1, journal.FileName: 1, writejournal.StateFile: 1}
	maps.DeleteFunc(counts, func(kind string, _ int) bool { return slices.Contains(except, kind) })
	err = eachReplicaDir(fsys, dir, func(dir string) error {
		kinds, err := checkDir(fsys, dir, except)
		mu.Lock()
		defer mu.Unlock()
		for _, kind := range kinds {
			counts[kind]++
		}
		return err
	})
	var out []FileCount
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		out = append(out, FileCount{kind, counts[kind]})
	}
	return out, err
}

// checkJournals tries several times, because a running node may replace a journal while it is read.
func checkJournals(fsys vfs.FS, dir string, id Identity, except []string) (err error) {
	for range 5 {
		_, err = journal.Read(fsys, dir, id.Storage, hclog.NewNullLogger())
		if err == nil && !slices.Contains(except, writejournal.StateFile) {
			_, err = writejournal.Read(fsys, dir, id.Storage)
		}
		if err == nil {
			break
		}
	}
	return err
}

// checkDir returns the kind of each file that it has read.
func checkDir(fsys vfs.FS, dir string, except []string) (kinds []string, err error) {
	names, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		if slices.Contains(except, kindOf(name)) {
			continue
		}
		if read, err := checkFile(fsys, filepath.Join(dir, name)); err != nil {
			return kinds, err
		} else if read {
			kinds = append(kinds, kindOf(name))
		}
	}
	return kinds, nil
}

// checkFile reports whether it has read a file. It skips the files that a node may delete or rebuild.
func checkFile(fsys vfs.FS, path string) (read bool, err error) {
	kind, versioned := fileKinds[kindOf(path)]
	name, isSegment := manifest.ParseName(filepath.Base(path), layout.Log)
	switch {
	case versioned:
		err = kind.read(fsys, path)
	case isSegment:
		err = checkFirstBatch(fsys, path, name)
		// The first batch of an unsealed segment may be torn, or only in the write journal.
		_, unsealed := fsys.Stat(filepath.Join(filepath.Dir(path), name.File(layout.Manifest)))
		kind.disposable = unsealed != nil
	default:
		return false, nil
	}
	if errors.Is(err, fs.ErrNotExist) || kind.disposable && errors.Is(err, vtop.ErrDamaged) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("%s: %w", path, err)
	}
	return true, nil
}

func checkFirstBatch(fsys vfs.FS, path string, name manifest.Name) error {
	f, size, err := vfs.OpenSized(fsys, path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = manifest.Walk(f, size, name.Base, func(int64, batch.Batch) error { return errFound })
	if errors.Is(err, errFound) {
		return nil
	}
	return err
}
