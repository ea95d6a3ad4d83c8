// Package salvage keeps the blocks of the write journal that their segment cannot take, because its file is gone or
// has a gap. It stores them as plain batches, so that an operator can export them.
package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

const (
	// Dir is in layout.AsideDir, and has a directory for each range.
	Dir = "write-journal"
	// fileName has the segment's base, the position in its file, and the tag.
	fileName = "%020d-%010d-%016x" + layout.Log
)

func nameOf(b writejournal.Block) string { return fmt.Sprintf(fileName, b.Segment, b.Pos, b.Tag) }

// ParseName returns the place that a file's batches belong in.
func ParseName(name string) (b writejournal.Block, ok bool) {
	_, _ = fmt.Sscanf(name, fileName, &b.Segment, &b.Pos, &b.Tag)
	return b, b.Segment >= 0 && b.Pos >= 0 && nameOf(b) == name
}

// Area is the salvaged blocks of one data directory. It is safe for concurrent use.
type Area struct {
	// Created, if set, is called before a range gets its directory. It must be set before the first Keep.
	Created func(vtop.Range)

	fs      vfs.FS
	dataDir string
	log     hclog.Logger

	// mu is held while files are written.
	mu iolock.Mutex
	// waiting has the blocks that could not be written yet. The journal has them too, so its size limits them (I13).
	waiting map[vtop.Range][]writejournal.Block
}

// New does no I/O.
func New(fsys vfs.FS, dataDir string, log hclog.Logger) *Area {
	return &Area{fs: fsys, dataDir: dataDir, log: log, waiting: map[vtop.Range][]writejournal.Block{}}
}

func (a *Area) root() string { return filepath.Join(a.dataDir, layout.AsideDir, Dir) }

// Name returns the directory of a range, relative to layout.AsideDir.
func Name(r vtop.Range) string { return filepath.Join(Dir, layout.DirName(r)) }

func (a *Area) dir(r vtop.Range) string { return filepath.Join(a.dataDir, layout.AsideDir, Name(r)) }

// Keep writes blocks of a range, which it then owns. If that fails, they wait in memory for Flush.
func (a *Area) Keep(r vtop.Range, blocks []writejournal.Block) {
	if len(blocks) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting[r] = append(a.waiting[r], blocks...)
	if err := a.writeLocked(r); err != nil {
		a.log.Error("keeping the write journal until a retry succeeds", "error", err)
	}
}

// Flush returns nil once all kept blocks are durable. Only then may the journal release them (I1).
func (a *Area) Flush() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for r := range a.waiting {
		if err := a.writeLocked(r); err != nil {
			return err
		}
	}
	return nil
}

// Delete durably removes the blocks of a deleted range.
func (a *Area) Delete(r vtop.Range) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, r)
	if _, err := a.fs.Stat(a.dir(r)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := a.fs.RemoveAll(a.dir(r)); err != nil {
		return err
	}
	return a.fs.SyncDir(a.root())
}

func (a *Area) writeLocked(r vtop.Range) error {
	// If the entire data directory was removed, a new file there would keep the node from starting.
	_, err := a.fs.Stat(filepath.Join(a.dataDir, layout.IdentityFile))
	if err == nil {
		err = a.makeDir(r)
	}
	for _, b := range joined(a.waiting[r]) {
		if err == nil {
			err = a.writeFile(filepath.Join(a.dir(r), nameOf(b)), b.Data)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: set aside the latest records of range %s: %w", vtop.ErrStorage, r, err)
	}
	delete(a.waiting, r)
	a.log.Warn("set aside the latest records of a lost replica; vtopctl segment export prints them",
		"range", r.String(), "directory", a.dir(r))
	return nil
}

func (a *Area) makeDir(r vtop.Range) error {
	if _, err := a.fs.Stat(a.dir(r)); errors.Is(err, fs.ErrNotExist) && a.Created != nil {
		if err := vfs.MkdirAllSync(a.fs, a.root()); err != nil {
			return err
		}
		a.Created(r)
	}
	return vfs.MkdirAllSync(a.fs, a.dir(r))
}

// writeFile never shortens a file: an earlier process may have had more of the same bytes.
func (a *Area) writeFile(name string, data []byte) error {
	if info, err := a.fs.Stat(name); err == nil && info.Size >= int64(len(data)) {
		return a.fs.SyncDir(filepath.Dir(name))
	}
	return vfs.WriteFileAtomic(a.fs, name, data)
}

// joined merges adjacent blocks.
func joined(blocks []writejournal.Block) (out []writejournal.Block) {
	slices.SortFunc(blocks, func(a, b writejournal.Block) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Pos, b.Pos))
	})
	for _, b := range blocks {
		if n := len(out) - 1; n >= 0 && out[n].Tag == b.Tag && out[n].Segment == b.Segment &&
			out[n].Pos+int64(len(out[n].Data)) == b.Pos {
			out[n].Data = append(out[n].Data, b.Data...)
		} else {
			b.Data = slices.Clip(b.Data)
			out = append(out, b)
		}
	}
	return out
}

// Ranges lists the ranges that may have files.
func (a *Area) Ranges() (ranges []vtop.Range) {
	names, _ := a.fs.ReadDir(a.root()) // usually it does not exist
	for _, name := range names {
		if r, ok := layout.ParseDirName(name); ok {
			ranges = append(ranges, r)
		}
	}
	return ranges
}

// List returns a block without data for each file of a range, ordered by segment and position.
func (a *Area) List(r vtop.Range) (blocks []writejournal.Block, err error) {
	names, err := a.fs.ReadDir(a.dir(r))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		if b, ok := ParseName(name); ok {
			b.Range = r
			blocks = append(blocks, b)
		}
	}
	return blocks, err
}

// Path returns the file of a listed block.
func (a *Area) Path(b writejournal.Block) string { return filepath.Join(a.dir(b.Range), nameOf(b)) }

// Read returns the data of a listed block.
func (a *Area) Read(b writejournal.Block) ([]byte, error) {
	return vfs.ReadFile(a.fs, a.Path(b), 2*writejournal.MaxFileBytes)
}

// Remove durably removes a listed block.
func (a *Area) Remove(b writejournal.Block) error {
	return errors.Join(a.fs.Remove(a.Path(b)), a.fs.SyncDir(a.dir(b.Range)))
}
