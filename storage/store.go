package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/repeat"
	"github.com/vtop-log/vtop/storage/internal/lane"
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
	fs      vfs.FS
	dir     string
	opt     Options
	log     hclog.Logger
	lock    io.Closer
	journal *journal.Journal
	writes  *writejournal.Journal
	salvage *salvage.Area
	notes   *notebook.Book
	files   *fileCache
	chunks  chunkPool
	// pieces pools buffers of one manifest chunk.
	pieces sync.Pool
	// leadCalls pools leadCall.
	leadCalls sync.Pool
	// repeats judges the batches that have the sequence number of a stored one.
	repeats repeat.Judge
	// ioSlots limits how many flushes do I/O at the same time.
	ioSlots chan struct{}
	// largeSlots keeps large rounds, which may wait for the lane, from taking all ioSlots.
	largeSlots chan struct{}
	lane       *lane.Lane
	queue      *lane.Queue
	committer  *committer
	// flushers tracks the running flushers and the committer, and background the store's other goroutines.
	flushers, background sync.WaitGroup
	stop                 context.CancelFunc
	stopped              context.Context

	// buffered counts the pending bytes in the write buffers of all logs.
	buffered atomic.Int64
	// free is the last measured free space. reserve is the amount that must stay free.
	free, reserve atomic.Uint64
	// unmeasured counts the bytes that logs have written since free was measured.
	unmeasured atomic.Uint64

	// previous says how far the files of the previous process are trusted. Set once.
	previous trust
	// unsearched is true if Open did not wait until all replicas were searched for files of a newer build. Set once.
	unsearched bool
	// allLost, which is set only during Open, is the reason why every replica is lost.
	allLost       string
	dirSyncFailed atomic.Bool
	ticks         atomic.Uint64
	changes       changes

	identityMu sync.Mutex
	identity   Identity

	probeTimer probeTimer

	// probeMu guards the running probe and the result of the last one.
	probeMu               sync.Mutex
	probing               chan struct{}
	probed, journalProbed error
	probesEnded           bool

	// createMu is held while replicas are created, adopted or removed.
	createMu iolock.Mutex

	// stageMu is held while staging areas are opened or removed. It is taken after createMu.
	stageMu  iolock.Mutex
	stagings map[vtop.Range]*staging.Area

	// mu guards the maps, not the logs in them.
	mu sync.Mutex
	// A replica is either in logs or in unopened. sorted caches the logs in order, or is nil.
	logs     map[vtop.Range]*Log
	unopened map[vtop.Range]*unopened
	sorted   []*Log
	closed   bool
	// missing lists the replicas that are in the journal but have no directory.
	missing map[journal.Key]string
	// unreplayed holds the blocks of the write journal that are not in their segment files yet.
	unreplayed map[vtop.Range][]writejournal.Block
}

// storeInside is the part of a Store that is hidden from other modules.
type storeInside struct{ store *Store }

// Inside is for this module only.
func (s *Store) Inside(inside.Key) storeInside { return storeInside{s} }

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
	s := &Store{
		dir: dir, opt: opt, log: opt.Log.Named("storage"), unopened: map[vtop.Range]*unopened{},
		files: &fileCache{fs: fsys, limit: opt.OpenFiles}, ioSlots: make(chan struct{}, opt.FlushParallel),
		largeSlots: make(chan struct{}, opt.FlushParallel-opt.FlushParallel/4),
		lane:       newLane(opt), queue: lane.NewQueue(),
		logs: map[vtop.Range]*Log{}, missing: map[journal.Key]string{}, stagings: map[vtop.Range]*staging.Area{},
	}
	s.pieces.New = func() any { return new([manifest.ChunkSize]byte) }
	s.committer = newCommitter(s)
	s.leadCalls.New = newLeadCall
	s.fs = watchedFS{fsys, &s.dirSyncFailed}
	s.notes = notebook.New(s.fs, filepath.Join(dir, layout.AsideDir), func() uint32 { return s.Identity().Level })
	s.salvage = salvage.New(s.fs, dir, s.log)
	s.salvage.Created = s.noteSalvaged
	s.stopped, s.stop = context.WithCancel(context.Background())
	if err := s.open(); err != nil {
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
		s.background.Go(s.recycleLoop)
		s.background.Go(func() {
			s.openAll()
			s.verifySkipped()
		})
	}
	return s, nil
}

func (s *Store) open() error {
	if err := vfs.MkdirAllSync(s.fs, s.dir); err != nil {
		return err
	}
	lock, err := s.fs.Lock(filepath.Join(s.dir, layout.LockFile))
	if err != nil {
		return err
	}
	s.lock = lock
	id, err := readIdentity(s.fs, s.dir) // before anything is changed
	if err == nil {
		err = s.searchNewer(id)
	}
	if err != nil {
		return err
	}
	for _, name := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, trashOf(s.fs, s.dir)} {
		sub := filepath.Join(s.dir, name)
		if err := s.fs.MkdirAll(sub); err != nil {
			return err
		}
		// The previous process may have been killed between a rename and its sync. These entries decide which data is
		// used and which is removed, so a later power failure must not change them.
		if err := s.fs.SyncDir(sub); err != nil {
			return err
		}
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return err
	}
	if err := s.measureSpace(); err != nil {
		return err
	}
	s.previous = s.readStopMark(id)
	lost, err := s.openIdentity(id)
	if err != nil {
		return err
	}
	s.sweepTrash()
	s.finishAdoptions()
	return s.openReplicas(lost)
}

// openReplicas replays the write journal, and finds the replicas. lost is the result of openIdentity.
func (s *Store) openReplicas(lost string) (err error) {
	s.returnSalvaged()
	replayed := s.replayAll()
	if err := s.findReplicas(); err != nil {
		return err
	}
	// After the loss of a journal, every replica must be marked as lost before a new journal hides that loss (I10).
	if lost != "" || !s.opt.OpenLazily {
		s.allLost = lost
		s.openAll()
		s.allLost = ""
	}
	if lost != "" {
		err = s.releaseLost()
	} else {
		err = s.releaseReplayed(replayed)
	}
	if err != nil {
		return err
	}
	s.checkJournalRoom()
	return s.endAcceptedLoss()
}

// openIdentity opens or creates both journals and durably increments the incarnation, before anything else is used. If
// lost is not empty, every replica must be treated as lost for that reason.
//
// A new directory gets its identity first, with incarnation 0, and then its journal. A missing journal is therefore
// harmless at incarnation 0. At any later incarnation, it means that the journal was lost.
func (s *Store) openIdentity(id Identity) (lost string, err error) {
	if id.Storage.IsZero() {
		id.Storage = vtop.NewUUID()
		if err := s.writeIdentity(id); err != nil {
			return "", err
		}
	}
	if lost, err = s.openWrites(id); err != nil {
		return "", err
	}
	opened, damage, err := journal.Open(s.fs, s.dir, filepath.Join(s.dir, layout.AsideDir), id.Storage,
		id.Incarnation == 0, s.log)
	if err != nil {
		return "", err
	}
	s.journal = opened
	id.Incarnation++
	if err := s.writeIdentity(id); err != nil {
		return "", err
	}
	if damage != nil {
		return damage.Error() + ": promises may have been lost", nil
	}
	return lost, nil
}

// Close rejects new appends, flushes every log that has not failed, writes the durable marks and releases the lock.
// It waits for the disk. Afterwards every method returns vtop.ErrClosed or an empty result.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	s.mu.Unlock()
	s.stop()
	if s.opt.JournalDir != "" { // the recycling may hang on that disk
		inside.Of(s).RescueJournaled()
	}
	s.background.Wait()
	logs := s.allLogs()
	s.closeStagings()
	for _, l := range logs {
		l.mu.Lock()
		l.shut = true
		if l.flusher.owner == theCommitter { // the journal may hang
			l.flusher.rounds.urgent = l.flusher.rounds.ended
		}
		l.flusher.wakeLocked()
		l.broadcastLocked()
		l.mu.Unlock()
	}
	s.flushers.Wait()
	err := s.closeWrites()
	for _, l := range logs {
		l.close()
	}
	err = errors.Join(err, s.writeMarks(logs), s.journal.Close())
	if err == nil {
		s.prepareNextStart(logs)
	}
	s.endProbes()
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
	l.broadcastLocked()
	l.mu.Unlock()
	l.store.files.retire(segs...)
}

// sortedLocked returns the open logs ordered by range. The caller must not change the slice.
func (s *Store) sortedLocked() []*Log {
	if s.sorted == nil {
		s.sorted = slices.SortedFunc(maps.Values(s.logs), func(a, b *Log) int { return a.rng.Compare(b.rng) })
	}
	return s.sorted
}

func (s *Store) allLogs() []*Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sortedLocked()
}

// setLog publishes the replica of a range, or removes it if l is nil.
func (s *Store) setLog(r vtop.Range, l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unopened, r)
	s.sorted = nil
	if l == nil {
		delete(s.logs, r)
	} else {
		s.logs[r] = l
		s.changes.note(r)
	}
}

// Get returns the replica of a range, even if it is lost (see Log.Err). It returns nil if no replica exists. If the
// replica is not open yet, Get recovers it first, and so waits for the disk.
func (s *Store) Get(r vtop.Range) *Log {
	s.mu.Lock()
	l, u := s.logs[r], s.unopened[r]
	s.mu.Unlock()
	if u != nil {
		return s.openReplica(r, u)
	}
	return l
}

// Has reports whether Get would return a replica. It never waits for the disk.
func (s *Store) Has(r vtop.Range) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[r] != nil || s.unopened[r] != nil
}

// List describes all replicas, ordered by range, without waiting for the disk. Replicas that exist only in the journal
// are listed as StateLost.
func (s *Store) List() []ReplicaInfo {
	s.mu.Lock()
	logs := s.sortedLocked()
	out := make([]ReplicaInfo, len(logs), len(logs)+len(s.unopened)+len(s.missing))
	for r := range s.unopened {
		out = append(out, ReplicaInfo{Range: r, State: StateOpening, Reason: "the node has just started",
			Start: -1, End: -1, Durable: -1})
	}
	for key, reason := range s.missing {
		out = append(out, ReplicaInfo{Range: key.Range, ReplicaID: key.ReplicaID, State: StateLost,
			Reason: lostReason(reason)})
	}
	s.mu.Unlock()
	for i, l := range logs {
		out[i] = l.Info()
	}
	slices.SortFunc(out, func(a, b ReplicaInfo) int { return a.Range.Compare(b.Range) })
	return out
}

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
	logs := s.changedLogs()
	err := errors.Join(s.measureSpace(), s.writeMarks(logs))
	tick := s.ticks.Add(1)
	for _, l := range logs {
		if (tick+uint64(l.rng.Index)+uint64(l.rng.Topic[0]))%checkpointTicks == 0 { // the logs take turns
			l.checkpoints.take(false)
		}
		if l.checkpoints.isPending() {
			l.checkpoints.save()
			s.changes.note(l.rng) // it may have to wait for a sync, and newer records may need another one
		}
	}
	return err
}

func (s *Store) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}
