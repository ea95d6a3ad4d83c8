// Package rollback keeps committed data that the cluster has forgotten.
//
// If a majority runs on old copies of its disks, it continues from an earlier point. A node with the newer history must
// then follow, although it has the last copy of what was committed since. So before it truncates its Raft log or a
// replica, it copies what it would lose into the directory aside. The files stay until an operator deletes them.
//
// A restarted node does not remember its high watermarks. But each report of a floor in its Raft log proves that the
// records below that floor were committed, whether or not the report itself was.
package rollback

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The names of the files are PREFIX-FROM-TO, or for records PREFIX-FROM-TO-RANGE, and a suffix.
const (
	recordsPrefix, recordsSuffix = "committed-records", ".log"
	// committedPrefix is for Raft entries that were known to be committed, and undecidedPrefix for all others.
	committedPrefix, undecidedPrefix, entriesSuffix = "committed-raft", "replaced-raft", ".jsonl"
	// forkedPrefix is for the entries of KeepFork, until their records are kept too.
	forkedPrefix = "forked-raft"
)

// Kept is one file with committed data.
type Kept struct {
	Path string
	// Range is zero for Raft entries.
	Range vtop.Range
	// First and Last are offsets or Raft indexes, both inclusive.
	First, Last int64
}

// Keeper writes and lists the files. It is safe for concurrent use.
type Keeper struct {
	fs  vfs.FS
	dir string
	log hclog.Logger

	mu sync.Mutex
	// floors has the topic ids as the reports have them, so some are short (floorpack.Short).
	floors map[vtop.Range]floor
	kept   []Kept
}

// floor says that the records below an offset were committed, up to an epoch.
type floor struct {
	epoch vtop.Epoch
	below vtop.Offset
}

// Open finds the files in the store's directory, and reads the floors from those with Raft entries: the node may have
// stopped after truncating its Raft log, but before truncating the replicas.
func Open(fsys vfs.FS, storeDir string, log hclog.Logger) (*Keeper, error) {
	k := &Keeper{fs: fsys, dir: filepath.Join(storeDir, layout.AsideDir), log: log, floors: map[vtop.Range]floor{}}
	names, err := fsys.ReadDir(k.dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		k.list(name)
		if strings.HasSuffix(name, entriesSuffix) {
			if err := k.readCommands(name, k.noteCommand); err != nil {
				log.Warn("failed to read Raft entries that were set aside", "file", name, "error", err)
			}
		}
	}
	return k, nil
}

// RangeOf returns the range of a file with committed records.
func RangeOf(name string) (vtop.Range, bool) {
	kept, ok := parseName(name)
	return kept.Range, ok && kept.Range != vtop.Range{}
}

// HasEntries reports whether a file has Raft entries, and whether the cluster may have lost committed ones.
func HasEntries(name string) (has, lost bool) {
	for _, prefix := range []string{committedPrefix, forkedPrefix, undecidedPrefix} {
		if _, ok := cutAround(name, prefix+"-", entriesSuffix); ok {
			return true, prefix != undecidedPrefix
		}
	}
	return false, false
}

// parseName recognizes the name of a file with committed data.
func parseName(name string) (kept Kept, ok bool) {
	rest, isEntries := cutAround(name, committedPrefix+"-", entriesSuffix)
	if !isEntries {
		if rest, ok = cutAround(name, recordsPrefix+"-", recordsSuffix); !ok {
			return kept, false
		}
	}
	parts := append(strings.SplitN(rest, "-", 3), "", "")
	first, firstErr := strconv.ParseInt(parts[0], 10, 64)
	last, lastErr := strconv.ParseInt(parts[1], 10, 64)
	r, isRange := layout.ParseDirName(parts[2])
	return Kept{Range: r, First: first, Last: last}, firstErr == nil && lastErr == nil && (isEntries || isRange)
}

func cutAround(s, prefix, suffix string) (inner string, ok bool) {
	s, hasPrefix := strings.CutPrefix(s, prefix)
	s, hasSuffix := strings.CutSuffix(s, suffix)
	return s, hasPrefix && hasSuffix
}

// List returns the files with committed data that still exist. It touches the disk only if there were any.
func (k *Keeper) List() []Kept {
	k.mu.Lock()
	all := slices.Clone(k.kept)
	k.mu.Unlock()
	return slices.DeleteFunc(all, func(kept Kept) bool {
		_, err := k.fs.Stat(kept.Path)
		return err != nil
	})
}

// write creates a file durably. fill passes its content to emit, in pieces.
func (k *Keeper) write(name string, fill func(emit func([]byte) error) error) error {
	path := filepath.Join(k.dir, name)
	err := vfs.WriteAtomic(k.fs, path, func(f vfs.File) error {
		var size int64
		return fill(func(piece []byte) error {
			n, err := f.WriteAt(piece, size)
			size += int64(n)
			return err
		})
	})
	if err != nil {
		return fmt.Errorf("set data aside before truncating it: %w", err)
	}
	k.list(name)
	return nil
}

// list adds a file to those that List returns, if it has committed data.
func (k *Keeper) list(name string) {
	if kept, ok := parseName(name); ok {
		kept.Path = filepath.Join(k.dir, name)
		k.mu.Lock()
		defer k.mu.Unlock()
		if !slices.Contains(k.kept, kept) {
			k.kept = append(k.kept, kept)
		}
	}
}
