package rollback

import (
	"errors"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// KeepFork copies the entries of Raft's log from a fork on. The node must then rebuild its metadata and its replicas,
// and call KeepForkedRecords in between.
func (k *Keeper) KeepFork(log raft.LogStore, first uint64) error {
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	return k.writeEntries(forkedPrefix, log, first, last)
}

// KeepForkedRecords copies the records that belong to the entries of KeepFork. Without such entries, it does nothing.
// caughtUp waits for the cluster's state. No replica may have changed since KeepFork.
func (k *Keeper) KeepForkedRecords(caughtUp func() (*fsm.State, error), store *storage.Store) error {
	names, err := k.fs.ReadDir(k.dir)
	for _, name := range names {
		indexes, ok := cutAround(name, forkedPrefix+"-", entriesSuffix)
		if !ok {
			continue
		}
		state, stopped := caughtUp()
		if stopped != nil {
			return stopped
		}
		// The file is renamed after an error too: at the next start, the replicas have the cluster's records.
		err = errors.Join(err, k.keepRecordsOf(name, state, store),
			k.rename(name, committedPrefix+"-"+indexes+entriesSuffix))
	}
	return err
}

func (k *Keeper) keepRecordsOf(name string, state *fsm.State, store *storage.Store) error {
	lost := map[vtop.Range]vtop.Epoch{} // the lowest epoch that started after the fork
	err := k.readCommands(name, func(cmd fsm.Command) {
		if starts, ok := cmd.(*fsm.StartEpochs); ok {
			for _, s := range starts.Items {
				if epoch, known := lost[s.Range]; !known || s.Epoch < epoch {
					lost[s.Range] = s.Epoch
				}
			}
		}
	})
	for r := range state.Ranges() {
		log := store.Get(r.ID)
		if log == nil {
			continue
		}
		end, _, runs := log.Position()
		from, diverges := r.Epochs.Cut(runs, end)
		if !diverges {
			from = end
		}
		for _, run := range runs {
			if epoch, ok := lost[r.ID]; ok && run.Epoch >= epoch {
				from = min(from, run.Start)
			}
		}
		err = errors.Join(err, k.KeepRecords(r.ID, log, max(from, log.Start()), end))
	}
	return err
}

func (k *Keeper) rename(from, to string) error {
	if err := k.fs.Rename(filepath.Join(k.dir, from), filepath.Join(k.dir, to)); err != nil {
		return err
	}
	k.list(to)
	return k.fs.SyncDir(k.dir)
}
