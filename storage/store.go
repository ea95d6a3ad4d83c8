package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/repeat"
	"github.com/vtop-log/vtop/storage/internal/notebook"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Store manages one data directory. It is safe for concurrent use.
type Store struct {
	// outputs numbers the temporary files of compaction.
	outputs atomic.Uint64

	// Set once.
	*storeDir
	opt     Options
	lock    io.Closer
	journal *journal.Journal
	writes  *writejournal.Journal
	salvage *salvage.Area
	// unsearched is true if Open did not wait until all replicas were searched for files of a newer build.
	unsearched bool

	// Each of these parts is safe for concurrent use.
	table      *logTable
	identity   identityFile
	space      space
	prober     prober
	stagings   stagings
	unreplayed unreplayed
	stopMark   stopMark
	throttle   throttle
	committer  *committer
	files      *fileCache
	chunks     chunkPool
	// pieces pools buffers of one manifest chunk, and leadCalls pools leadCall.
	pieces, leadCalls sync.Pool
	// repeats judges the batches that have the sequence number of a stored one.
	repeats repeat.Judge

	// flushers tracks the running flushers and the committer, and background the store's other goroutines.
	flushers, background sync.WaitGroup
	stop                 context.CancelFunc
	stopped              context.Context

	// allLost, which is set only during Open, is the reason why every replica is lost.
	allLost string
	// createMu is held while replicas are created, adopted or removed.
	createMu iolock.Mutex
}

// newStore returns a store that has not touched the disk yet.
func newStore(fsys vfs.FS, dir string, opt Options) *Store {
	d := &storeDir{dir: dir, log: opt.Log.Named("storage")}
	s := &Store{
		storeDir: d, opt: opt, table: newLogTable(), files: &fileCache{fs: fsys, limit: opt.OpenFiles},
		identity: identityFile{storeDir: d}, stopMark: stopMark{storeDir: d}, throttle: newThrottle(opt),
		space:    space{storeDir: d, fixed: opt.Reserve},
		stagings: stagings{storeDir: d, areas: map[vtop.Range]*staging.Area{}},
	}
	d.fs = watchedFS{fsys, &s.stopMark.dirSyncFailed}
	d.notes = notebook.New(d.fs, filepath.Join(dir, layout.AsideDir), func() uint32 { return s.Identity().Level })
	s.salvage = salvage.New(d.fs, dir, d.log)
	s.salvage.Created = d.noteSalvaged
	s.unreplayed = unreplayed{storeDir: d, salvage: s.salvage}
	s.prober = prober{storeDir: d, journalDir: opt.JournalDir, space: &s.space, rescue: s.RescueJournaled}
	s.pieces.New, s.leadCalls.New = func() any { return new([manifest.ChunkSize]byte) }, newLeadCall
	s.committer = newCommitter(s)
	return s
}

// Open creates the data directory if necessary, locks it, increments the incarnation, reads the journal and recovers
// every replica. It fails only for problems that affect the entire directory: it is locked, the identity or journal
// cannot be written, or the identity is damaged (ErrBadDirectory). A damaged replica is opened as StateLost and does
// not affect the others (E7). See Options.OpenLazily for a start that does not wait for the replicas.
func Open(fsys vfs.FS, dir string, opt Options) (*Store, error) {
	if opt.Fence == nil {
		return nil, errors.New("storage options: Fence is missing")
	}
	opt, err := opt.withDefaults()
	if err != nil {
		return nil, err
	}
	s := newStore(fsys, dir, opt)
	s.stopped, s.stop = context.WithCancel(context.Background())
	if err := (&startup{store: s}).run(); err != nil {
		s.stop()
		if s.writes != nil {
			err = errors.Join(err, s.writes.Close())
		}
		if s.lock != nil {
			err = errors.Join(err, s.lock.Close())
		}
		return nil, fmt.Errorf("open data directory %s: %w", dir, err)
	}
	if opt.TickInterval > 0 {
		s.background.Go(s.tickLoop)
		s.background.Go(newRecycler(s).run)
		s.background.Go(func() {
			s.openAll()
			s.verifySkipped()
		})
	}
	return s, nil
}

// Close rejects new appends, flushes every log that has not failed, writes the durable marks and releases the lock.
// It waits for the disk. Afterwards every method returns vtop.ErrClosed or an empty result.
func (s *Store) Close() error {
	if !s.table.close() {
		return nil
	}
	s.stop()
	if s.opt.JournalDir != "" { // the recycling may hang on that disk
		s.RescueJournaled()
	}
	s.background.Wait()
	logs := s.table.all()
	s.stagings.close()
	for _, l := range logs {
		l.mu.Lock()
		l.shut = true
		if l.flusher.owner == theCommitter { // the journal may hang
			l.flusher.rounds.urgent = l.flusher.rounds.ended
		}
		l.flusher.wakeLocked()
		l.progress.broadcast()
		l.mu.Unlock()
	}
	s.flushers.Wait()
	err := s.closeWrites()
	for _, l := range logs {
		l.close()
	}
	err = errors.Join(err, s.writeMarks(logs), s.journal.Close())
	if err == nil {
		s.stopMark.write(logs, s.table, &s.identity)
	}
	s.prober.end()
	return errors.Join(err, s.lock.Close())
}

// close releases the log's files. The flusher must have exited.
func (l *Log) close() {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	l.mu.Lock()
	segs := l.segs
	l.buffer.dropAll()
	l.shut = true
	l.progress.broadcast()
	l.mu.Unlock()
	l.store.files.retire(segs...)
}

// Get returns the replica of a range, even if it is lost (see Log.Err). It returns nil if no replica exists. If the
// replica is not open yet, Get recovers it first, and so waits for the disk.
func (s *Store) Get(r vtop.Range) *Log {
	l, u := s.table.find(r)
	if u != nil {
		return s.openReplica(r, u)
	}
	return l
}

// Has reports whether Get would return a replica. It never waits for the disk.
func (s *Store) Has(r vtop.Range) bool {
	l, u := s.table.find(r)
	return l != nil || u != nil
}

// List describes all replicas, ordered by range, without waiting for the disk. Replicas that exist only in the journal
// are listed as StateLost.
func (s *Store) List() []ReplicaInfo { return s.table.list() }

// tickLoop runs Tick until Close.
func (s *Store) tickLoop() {
	ticker := time.NewTicker(s.opt.TickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.stopped.Done():
			return
		case <-ticker.C:
			if err := s.Tick(); err != nil {
				s.log.Error("failed to write durable marks or measure free space", "error", err)
			}
		}
	}
}

// Tick writes all changed durable marks with one sync, writes the checkpoints that are due, and measures the free
// space. The store calls it every TickInterval.
func (s *Store) Tick() error {
	logs, tick := s.table.changed()
	err := errors.Join(s.space.measure(), s.writeMarks(logs))
	for _, l := range logs {
		if (tick+uint64(l.rng.Index)+uint64(l.rng.Topic[0]))%checkpointTicks == 0 { // the logs take turns
			l.checkpoints.take(false)
		}
		if l.checkpoints.isPending() {
			l.checkpoints.save()
			s.table.changes.note(l.rng) // it may have to wait for a sync, and newer records may need another one
		}
	}
	return err
}
