package rollback

import (
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/floorpack"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/layout"
)

// readBytes is the size of one read while records are copied.
const readBytes = 1 << 20

// KeepRecords is called when the epoch table contradicts the records of a log from an offset on. If the first of them
// is known to be committed, it copies them all. The caller must not truncate the log after an error.
//
// known is the offset below which the caller itself knows the records to be committed.
func (k *Keeper) KeepRecords(r vtop.Range, log *storage.Log, from, known vtop.Offset) error {
	end, _, runs := log.Position()
	if from >= end || from >= known && !k.WasCommitted(r, from, runs) {
		return nil
	}
	name := fmt.Sprintf("%s-%d-%d-%s%s", recordsPrefix, from, end-1, layout.DirName(r), recordsSuffix)
	if _, err := k.fs.Stat(filepath.Join(k.dir, name)); err == nil {
		return k.fs.SyncDir(k.dir) // an earlier attempt may have ended before this sync
	}
	k.log.Error("the cluster has lost committed records that this node still has; setting them aside", "range", r,
		"first", from, "last", end-1, "file", filepath.Join(k.dir, name))
	return k.write(name, func(emit func([]byte) error) error {
		var batches []byte
		for at := from; at < end; {
			var err error
			if batches, at, _, err = log.ReadPeer(at, readBytes, end, batches); err != nil {
				return err
			} else if len(batches) == 0 {
				return fmt.Errorf("%w: the log ends at %d, not at %d", vtop.ErrNotReady, at, end)
			}
			if err := emit(batches); err != nil {
				return err
			}
		}
		return nil
	})
}

// WasCommitted reports whether a floor covers the record at an offset. A record of a later epoch than the floor's is
// another one: it was written after an operator had accepted a loss.
func (k *Keeper) WasCommitted(r vtop.Range, at vtop.Offset, runs []vtop.EpochRun) bool {
	k.mu.Lock()
	whole, short := k.floors[r], k.floors[vtop.Range{Topic: floorpack.Short(r.Topic), Index: r.Index}]
	k.mu.Unlock()
	epoch := vtop.NoEpoch
	for _, run := range runs {
		if run.Start <= at {
			epoch = run.Epoch
		}
	}
	return at < whole.below && epoch <= whole.epoch || at < short.below && epoch <= short.epoch
}

// NoteState remembers the floors of a state that is about to be replaced.
func (k *Keeper) NoteState(state *fsm.State) {
	for r := range state.Ranges() {
		k.noteFloor(r.ID, floor{r.LastEpoch, r.Floor})
	}
}

// noteCommand remembers the floors that a command reports.
func (k *Keeper) noteCommand(cmd fsm.Command) {
	report, ok := cmd.(*fsm.ReportFloors)
	if !ok {
		return
	}
	for _, item := range report.Items {
		k.noteFloor(item.Range, floor{item.Epoch, item.Floor})
	}
	packed, _ := floorpack.Decode(report.Packed, fsm.MaxItems) // an invalid report proves nothing
	for _, item := range packed {
		k.noteFloor(item.Range, floor{item.Epoch, item.Floor})
	}
}

func (k *Keeper) noteFloor(r vtop.Range, f floor) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if f.below > k.floors[r].below {
		k.floors[r] = f
	}
}
