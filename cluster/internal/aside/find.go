package aside

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/internal/base/asidenote"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

const (
	// salvageDir is in store/aside, and has a directory for each range with records from the write journal.
	salvageDir = "write-journal"
	// maxDepth limits the subdirectories that are searched. vtop's own go two deep, but a link can form a loop.
	maxDepth = 4
)

// disk finds and reads the items of one data directory.
type disk struct {
	fs vfs.FS
	// store is the directory of the store.
	store string
	notes notebook
	// replicaIn identifies the replica in a directory.
	replicaIn func(dir string) (vtop.Range, vtop.ReplicaID, error)
}

// notebook is the store's collection of notes, which package notebook in storage/internal describes.
type notebook interface {
	Read(name string) (asidenote.Note, error)
	Write(name string, n asidenote.Note) error
	Save(name string) error
	Remove(name string) error
	Written() wait.Signal
}

// find lists all items with their files, and reads only their notes.
func (d disk) find() ([]*item, error) {
	root := filepath.Join(d.store, layout.AsideDir)
	names, err := d.fs.ReadDir(root)
	if err != nil {
		return nil, err
	}
	salvaged, _ := d.fs.ReadDir(filepath.Join(root, salvageDir)) // usually it does not exist
	for _, name := range salvaged {
		names = append(names, filepath.Join(salvageDir, name))
	}
	var items []*item
	for _, name := range names {
		if name != salvageDir && !strings.HasSuffix(strings.TrimSuffix(name, vfs.TempSuffix), layout.Why) {
			items = d.add(items, &item{path: filepath.Join(root, name), name: name})
		}
	}
	raft := filepath.Join(filepath.Dir(d.store), "raft")
	names, _ = d.fs.ReadDir(raft) // a simulation has none
	for _, name := range names {
		if strings.HasPrefix(name, "aside-") || strings.HasPrefix(name, "before-generation-") {
			items = d.add(items, &item{path: filepath.Join(raft, name), cause: OldMetadata})
		}
	}
	return items, nil
}

// add describes an item and appends it, unless it was just removed.
func (d disk) add(items []*item, it *item) []*item {
	it.files, it.failure = d.filesIn(it.path, "", maxDepth)
	switch {
	case errors.Is(it.failure, fs.ErrNotExist) && len(it.files) == 0:
		return items
	case it.cause != "":
	case len(it.files) == 1 && it.files[0].name == "":
		it.describeFile()
	default:
		var err error
		it.note, err = d.notes.Read(it.name)
		it.failure = errors.Join(it.failure, err)
		it.describeDirectory()
		it.inUse = it.hasSegments() && d.isInUse(it)
	}
	return append(items, it)
}

// isInUse reports whether a link makes a directory the node's present replica of its range.
func (d disk) isInUse(it *item) bool {
	present, err := d.fs.Open(filepath.Join(layout.RangePath(d.store, it.rng), layout.ReplicaFile))
	if err != nil {
		return false
	}
	defer present.Close()
	same, _ := d.fs.SameFile(filepath.Join(it.path, layout.ReplicaFile), present) // read reports a failure
	return same
}

// filesIn lists the file root/name, or the files below it. An empty subdirectory counts as a file.
func (d disk) filesIn(root, name string, depth int) (files []file, err error) {
	info, err := d.fs.Stat(filepath.Join(root, name))
	if err != nil {
		return nil, err
	}
	if !info.IsDir || depth == 0 {
		return []file{{name, info.Size, info.ModTime.UnixNano()}}, nil
	}
	names, err := d.fs.ReadDir(filepath.Join(root, name))
	if name != "" && len(names) == 0 {
		return []file{{name: name}}, err
	}
	for _, inner := range names {
		more, failed := d.filesIn(root, filepath.Join(name, inner), depth-1)
		if files = append(files, more...); err == nil {
			err = failed
		}
	}
	return files, err
}

func (it *item) describeFile() {
	r, hasRecords := rollback.RangeOf(it.name)
	hasEntries, lost := rollback.HasEntries(it.name)
	switch {
	case hasRecords || lost:
		it.cause, it.rng = Rollback, r
	case hasEntries:
		it.cause = RaftEntries
	case isNumbered(it.name, journal.FileName):
		it.cause = DamagedJournal
	default:
		it.cause = Unknown
	}
	it.name = ""
}

func (it *item) describeDirectory() {
	it.cause = Unknown
	if name, ok := strings.CutPrefix(it.name, salvageDir+"/"); ok {
		if r, ok := layout.ParseDirName(name); ok {
			it.cause, it.rng = WriteJournal, r
		}
		return
	}
	stem, _, _ := strings.Cut(it.name, ".")
	if r, ok := layout.ParseDirName(stem); ok && isNumbered(it.name, stem) {
		it.rng = r
	}
	// All releases use these words.
	if strings.Contains(it.note.Cause, "no replica of") {
		it.cause = Removed
	} else if strings.Contains(it.note.Cause, "replaced by") {
		it.cause = Replaced
	}
}

// isNumbered reports whether a name is one that vfs.FreeName returns for a stem. An operator's copy has another one.
func isNumbered(name, stem string) bool {
	number, ok := strings.CutPrefix(name, stem+".")
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}
