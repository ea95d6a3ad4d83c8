package writejournal

import (
	"context"
	"fmt"
)

// growthStep is the most that a file grows with one sync. Small writes may have to wait for that sync.
const growthStep = 1 << 20

// Filled returns the used bytes of the active file, and whether they are enough to ask for the next file.
func (j *Journal) Filled() (bytes int64, nearlyFull bool) {
	j.writeMu.Lock()
	defer j.writeMu.Unlock()
	return j.pos, j.isNearlyFull()
}

// Resize brings the released files closer to a size, which is at least Config.FileBytes. Any other size needs
// feature.GrowingJournal. StateFile does not name a released file, so a crash may leave it in any state.
//
// Commits continue meanwhile. After an error, the file is removed, and Recycle creates a new one.
func (j *Journal) Resize(ctx context.Context, size int64) error {
	for i, s := range j.salts {
		if s.inUse() || j.files[i] == nil {
			continue
		}
		var err error
		if size < j.sizes[i] {
			err = j.shrink(i, size)
		} else if j.active != none {
			err = j.grow(ctx, i, size)
		}
		if err != nil {
			j.discard(i) // it must never be synced again (E10)
			return fmt.Errorf("resize %s to %d bytes: %w", j.cfg.path(i), size, err)
		}
	}
	return nil
}

func (j *Journal) shrink(file int, size int64) error {
	if err := j.files[file].Truncate(size); err != nil {
		return err
	}
	j.setSize(file, size)
	return j.files[file].Sync()
}

// grow ends early if writes need the file. It still adds as much as a new file has, because a disk that is too slow
// for a small journal always needs the next file.
func (j *Journal) grow(ctx context.Context, file int, size int64) error {
	enough := j.sizes[file] + j.cfg.FileBytes
	for from := j.sizes[file]; from < size && ctx.Err() == nil; from = j.sizes[file] {
		if from >= enough && len(j.due) > 0 {
			break
		}
		to := min(from+growthStep, size)
		if err := j.fill(j.files[file], from, to); err != nil {
			return err
		}
		j.setSize(file, to)
	}
	return nil
}

func (j *Journal) setSize(file int, size int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sizes[file] = size
}
