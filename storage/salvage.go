package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// After a crash, the write journal has this node's only copy of the latest records. Replay cannot apply them if their
// replica's files are missing, or if an earlier block is damaged. They are then set aside as plain batches before the
// journal is emptied, so that an operator can export them. If the files return, a later start completes them.

const (
	salvageDir = "write-journal"
	// salvageName has the segment's base, the position in its file, and the tag.
	salvageName = "%020d-%010d-%016x" + layout.Log
)

func parseSalvageName(name string) (b writejournal.Block, ok bool) {
	_, _ = fmt.Sscanf(name, salvageName, &b.Segment, &b.Pos, &b.Tag)
	return b, b.Segment >= 0 && b.Pos >= 0 && fmt.Sprintf(salvageName, b.Segment, b.Pos, b.Tag) == name
}

func (s *Store) salvagePath() string { return filepath.Join(s.dir, layout.AsideDir, salvageDir) }

// salvage sets aside the blocks that replay has left, if their replica is lost. Otherwise they were never acknowledged,
// or were deleted on purpose. A failure must not keep the other replicas from starting (E7).
func (s *Store) salvage(left map[vtop.Range][]writejournal.Block) {
	for r := range left {
		s.Get(r) // recovery decides whether it is lost
	}
	for _, info := range s.List() {
		blocks := left[info.Range]
		if len(blocks) == 0 || info.State != StateLost {
			continue
		}
		dir := filepath.Join(s.salvagePath(), layout.DirName(info.Range))
		if err := writeSalvaged(s.fs, dir, blocks); err != nil {
			s.log.Error("failed to set aside the latest records of a lost replica", "range", info.Range.String(),
				"error", err)
		} else {
			s.log.Warn("set aside the latest records of a lost replica; vtopctl segment export prints them",
				"range", info.Range.String(), "directory", dir)
		}
	}
}

func writeSalvaged(fsys vfs.FS, dir string, blocks []writejournal.Block) error {
	err := vfs.MkdirAllSync(fsys, dir)
	tags := map[uint64]bool{}
	for _, b := range blocks {
		tags[b.Tag] = true
	}
	for tag := range tags {
		for base, patches := range patchesOf(blocks, tag) {
			for i := 0; i < len(patches) && err == nil; i++ {
				name := fmt.Sprintf(salvageName, base, patches[i].pos, tag)
				err = vfs.WriteFileAtomic(fsys, filepath.Join(dir, name), patches[i].data)
			}
		}
	}
	return err
}

// returnSalvaged moves the records that an earlier start has set aside into the segments that have returned since.
// After an error they stay aside, and recovery finds that the replica is short.
func (s *Store) returnSalvaged() {
	dirs, _ := s.fs.ReadDir(s.salvagePath())
	for _, dir := range dirs {
		r, ok := layout.ParseDirName(dir)
		if !ok {
			continue
		}
		dir = filepath.Join(s.salvagePath(), dir)
		names, _ := s.fs.ReadDir(dir)
		for _, name := range names {
			if err := s.rangeDir(r).takeBack(dir, name); err != nil {
				s.log.Error("failed to return records that were set aside", "file", filepath.Join(dir, name), "error", err)
			}
		}
	}
}

// takeBack replays one salvaged file and removes it, if it continues its segment. It never overwrites other bytes (I2).
func (d *replicaDir) takeBack(dir, name string) error {
	b, ok := parseSalvageName(name)
	if !ok {
		return nil
	}
	plan, err := d.planReplay([]writejournal.Block{b})
	if err != nil || len(plan.files) == 0 {
		return err
	}
	f, size, err := vfs.OpenSized(d.fs, d.path(b.Segment, layout.Log))
	if err != nil {
		return err
	}
	defer f.Close()
	b.Data, err = vfs.ReadFile(d.fs, filepath.Join(dir, name), 2*writejournal.MaxFileBytes)
	if err != nil || size < b.Pos {
		return err
	}
	if have := make([]byte, min(size-b.Pos, int64(len(b.Data)))); len(have) > 0 {
		if _, err := f.ReadAt(have, b.Pos); err != nil || !bytes.HasPrefix(b.Data, have) {
			return err
		}
	}
	if _, err := d.replay([]writejournal.Block{b}); err != nil {
		return err
	}
	return errors.Join(d.fs.Remove(filepath.Join(dir, name)), d.fs.SyncDir(dir))
}

// leftOver returns the blocks that are not in the replica's files after a replay, and are not known to be stale.
func (d *replicaDir) leftOver(blocks []writejournal.Block) (left []writejournal.Block) {
	meta, err := d.readMeta()
	if err != nil {
		return blocks
	}
	sizes := map[vtop.Offset]int64{}
	for _, b := range blocks {
		if _, known := sizes[b.Segment]; !known {
			info, _ := d.fs.Stat(d.path(b.Segment, layout.Log)) // a missing file has no bytes
			sizes[b.Segment] = info.Size
		}
		if b.Tag == meta.tag && b.Segment >= meta.base && b.Pos+int64(len(b.Data)) > sizes[b.Segment] {
			left = append(left, b)
		}
	}
	return left
}
