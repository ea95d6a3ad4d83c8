package migrate

import (
	"archive/zip"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/vtop-log/vtop/storage/vfs"
)

// tree has the contents of files by their path in a data directory. The names of directories end with a slash.
type tree map[string]string

// recordedTree is a data directory that release 0.1 left after a kill. TestFormat1_RecordDirectory in test/upgrade
// has written it.
func recordedTree(t testing.TB) tree {
	t.Helper()
	archive, err := zip.OpenReader("testdata/node.zip")
	must(t, err)
	defer archive.Close()
	files := tree{}
	must(t, fs.WalkDir(archive, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			files[name+"/"] = ""
			return err
		}
		data, err := fs.ReadFile(archive, name)
		files[name] = string(data)
		return err
	}))
	delete(files, "./")
	return files
}

// smallTree is recordedTree with only the last entries before its snapshot, as after a compaction of the log.
func smallTree(t testing.TB) tree {
	files := recordedTree(t)
	r, err := files.in(t, vfs.NewCrashFS(1), "/data").readRaft()
	must(t, err)
	files.editRaftDB(t, func(db *raftboltdb.BoltStore) error { return db.DeleteRange(1, r.snapshots[0].meta.Index-10) })
	return files
}

func (files tree) editRaftDB(t testing.TB, edit func(*raftboltdb.BoltStore) error) {
	t.Helper()
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
	must(t, os.WriteFile(from, []byte(files["raft/raft.db"]), 0o600))
	db, err := raftboltdb.NewBoltStore(from)
	must(t, err)
	must(t, errors.Join(edit(db), db.Close()))
	source, err := bbolt.Open(from, 0o600, nil)
	must(t, err)
	target, err := bbolt.Open(to, 0o600, nil)
	must(t, err)
	must(t, errors.Join(bbolt.Compact(target, source, 0), source.Close(), target.Close()))
	data, err := os.ReadFile(to)
	must(t, err)
	files["raft/raft.db"] = string(data)
}

// in writes the files durably into a directory.
func (files tree) in(t testing.TB, fsys vfs.FS, path string) Dir {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.HasSuffix(name, "/") {
			must(t, vfs.MkdirAllSync(fsys, filepath.Join(path, name)))
		} else {
			must(t, vfs.WriteFileAtomic(fsys, filepath.Join(path, name), []byte(files[name])))
		}
	}
	return Dir{FS: fsys, Path: path, Scratch: filepath.Join(t.TempDir(), "scratch"), workers: 1}
}

// find returns the first name with a suffix.
func (files tree) find(t testing.TB, suffix string) string {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.HasSuffix(name, suffix) {
			return name
		}
	}
	t.Fatalf("no file ends with %s", suffix)
	return ""
}

func (files tree) without(parts ...string) tree {
	rest := maps.Clone(files)
	maps.DeleteFunc(rest, func(name, _ string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) })
	})
	return rest
}

// difference names the files that are not the same in both.
func (files tree) difference(other tree) (names []string) {
	for name, data := range files {
		if same, ok := other[name]; !ok || same != data {
			names = append(names, name)
		}
	}
	for name := range other {
		if _, ok := files[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func treeOf(t testing.TB, d Dir) tree {
	t.Helper()
	files := tree{}
	var walk func(dir string)
	walk = func(dir string) {
		names, err := d.FS.ReadDir(d.path(dir))
		must(t, err)
		for _, name := range names {
			info, err := d.FS.Stat(d.path(dir, name))
			must(t, err)
			if name = dir + name; info.IsDir {
				files[name+"/"] = ""
				walk(name + "/")
				continue
			}
			data, err := vfs.ReadFile(d.FS, d.path(name), info.Size)
			must(t, err)
			files[name] = string(data)
		}
	}
	walk("")
	return files
}

func (d Dir) run() error { return d.Migrate(hclog.NewNullLogger(), func(Peers) error { return nil }) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
