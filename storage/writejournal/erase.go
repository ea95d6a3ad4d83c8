package writejournal

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/storage/vfs"
)

// A released file still has the records of its blocks, which may since have been deleted from their segments. So all
// of them are erased, without asking which. A busy journal gets most of that for free, because each use of a file
// overwrites the one before it. StateFile does not name a released file, so a crash may leave it in any state, and the
// next start removes it.

// remains describes the blocks that the finished uses of a file have left.
type remains struct {
	// last is the end of the latest use, and all the end of the longest one that is not erased. Both are 0 in a file
	// without blocks.
	last, all int64
}

func (r *remains) add(end int64) { r.last, r.all = end, max(r.all, end) }

// Erase overwrites blocks in the released files with zeros. While the other file is active, it spares those of the
// latest use, which the next use overwrites or leaves to a later call. Call it after each Recycle: no block then
// outlasts three of them, unless its file cannot be released.
//
// Commits continue meanwhile. A file that cannot be written is removed, and Recycle creates a new one.
func (j *Journal) Erase(ctx context.Context) (failed error) {
	for i, s := range j.salts {
		if s.inUse() || j.remains[i].all == 0 {
			continue
		}
		if j.files[i] != nil {
			err := j.erase(ctx, i)
			if err == nil {
				continue
			}
			failed = errors.Join(failed, fmt.Errorf("erase %s: %w", j.cfg.path(i), err))
		}
		failed = errors.Join(failed, j.remove(i)) // it must never be synced again (E10)
	}
	return failed
}

// erase works from the end of the file, and stops early if writes need the file.
func (j *Journal) erase(ctx context.Context, file int) error {
	r := &j.remains[file]
	r.all = min(r.all, j.sizes[file])
	if j.active == none {
		r.last = 0 // the salt goes too, so that an old copy of StateFile does not match an empty file (I10)
	}
	for r.all > r.last && ctx.Err() == nil {
		from := max(r.all-growthStep, r.last)
		if err := j.fill(j.files[file], from, r.all); err != nil {
			return err
		}
		if r.all = from; len(j.due) > 0 {
			break
		}
	}
	return nil
}

// RemoveReleased removes the released files that still have blocks. Call it before Close, because no later process
// uses them.
func (j *Journal) RemoveReleased() (failed error) {
	for i, s := range j.salts {
		if !s.inUse() && j.remains[i].all > 0 {
			failed = errors.Join(failed, j.remove(i))
		}
	}
	return failed
}

// remove durably removes a released file.
func (j *Journal) remove(file int) error {
	j.closeFile(file)
	err := vfs.RemoveIfExists(j.cfg.FS, j.cfg.path(file))
	if err == nil {
		err = j.cfg.FS.SyncDir(j.Dir())
	}
	if err == nil {
		j.remains[file] = remains{}
	}
	return err
}

// removeFromDataDir removes the released files of a journal that has since moved to a directory of its own. Those in
// another directory stay, because this data directory may be a copy whose original uses them.
func (j *Journal) removeFromDataDir(st state) {
	if st.dir != "" || j.cfg.Dir == "" {
		return
	}
	before := Config{DataDir: j.cfg.DataDir}
	for i, s := range st.salts {
		if !s.inUse() && j.cfg.FS.Remove(before.path(i)) == nil {
			_ = j.cfg.FS.SyncDir(before.DataDir) // the journal works without it
		}
	}
}
