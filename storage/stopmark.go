package storage

import (
	"bytes"
	"path/filepath"
	"sync/atomic"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// stopMark is the file that shows that a process has stopped with everything synced.
type stopMark struct {
	*storeDir
	// previous says how far the files of the previous process are trusted. Set once.
	previous      trust
	dirSyncFailed atomic.Bool
}

// write is the last step of an orderly stop. It writes the checkpoints, and then the stop mark if all logs
// are known to be synced. The mark saves the next start two syncs for each replica. It is a copy of the identity, so it
// expires when that start increments the incarnation.
func (m *stopMark) write(logs []*Log, table *logTable, id *identityFile) {
	parallel.For(len(logs), openParallel, func(i int) {
		logs[i].checkpoints.take(true)
		logs[i].checkpoints.save()
	})
	// An unopened replica is as the previous process left it, so it is synced only if that process wrote a stop mark.
	synced := !m.dirSyncFailed.Load() && (m.previous == trustSyncs || len(table.unopenedRanges()) == 0)
	for _, l := range logs {
		l.mu.Lock()
		synced = synced && l.failure == nil
		l.mu.Unlock()
	}
	if !synced {
		return
	}
	if err := vfs.WriteFileAtomic(m.fs, filepath.Join(m.dir, layout.StoppedFile), id.get().encode()); err != nil {
		m.log.Warn("failed to record the orderly stop; the next start will sync every replica", "error", err)
	}
}

// read finds out how far recovery can trust the files that the process with this identity has left.
func (m *stopMark) read(previous Identity) {
	m.previous = trustCheckpoint
	mark, err := vfs.ReadFile(m.fs, filepath.Join(m.dir, layout.StoppedFile), codec.MaxFile)
	if err == nil && bytes.Equal(mark, previous.encode()) {
		m.previous = trustSyncs
	}
}

// watchedFS records that a directory sync has failed. Sealing and retention don't fail a log for that, but they leave
// a rename that only the next start makes durable.
type watchedFS struct {
	vfs.FS
	failed *atomic.Bool
}

func (w watchedFS) SyncDir(name string) error {
	err := w.FS.SyncDir(name)
	if err != nil {
		w.failed.Store(true)
	}
	return err
}
