package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Store is one data directory. All methods may be called by many goroutines at once.
type Store struct {
	// Set once.
	fs      vfs.FS
	dir     string
	opt     Options
	log     hclog.Logger
	lock    io.Closer
	journal *journal.Journal
	files   *fileCache
	chunks  chunkPool
	// pieces pools buffers of one manifest chunk.
	pieces sync.Pool
	// leadCalls pools leadCall.
	leadCalls sync.Pool
	// ioSlots bounds the flushes inside the kernel.
	ioSlots chan struct{}
	gather  gather
	// flushers counts the flushers that run; background the store's own goroutines.
	flushers, background sync.WaitGroup
	stop                 context.CancelFunc
	stopped              context.Context

	// Atomic. buffered is what all logs have admitted and not synced; zeroAhead what they have zeroed and not used.
	buffered, zeroAhead atomic.Int64
	// free is the free space seen last, reserve what must stay.
	free, reserve atomic.Uint64

	identityMu sync.Mutex
	identity   Identity

	// probeMu is held while the disk is being probed.
	probeMu sync.Mutex
	probing chan struct{}
	probed  error

	// createMu is held while replicas are created, adopted or taken out.
	createMu iolock.Mutex

	// stageMu is held while stagings are opened or removed. It comes after createMu.
	stageMu  iolock.Mutex
	stagings map[vtop.Range]*staging.Area

	// mu guards the map, not the logs in it.
	mu     sync.Mutex
	logs   map[vtop.Range]*Log
	closed bool
	// missing are replicas that the journal knows and that have no directory.
	missing map[journal.Key]string
}

// Open locks the data directory, makes it if it is missing, counts the incarnation up, reads the journal and recovers
// every replica. It fails only for what concerns the whole directory: the lock, an identity or journal that cannot be
// written, or an identity that is damaged (ErrBadDirectory). A damaged replica is opened as StateLost and the others
// start (E7).
func Open(fsys vfs.FS, dir string, opt Options) (*Store, error) {
	opt, err := opt.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Store{
		fs: fsys, dir: dir, opt: opt, log: opt.Log.Named("storage"),
		files: &fileCache{fs: fsys, limit: opt.OpenFiles}, ioSlots: make(chan struct{}, opt.FlushParallel),
		logs: map[vtop.Range]*Log{}, missing: map[journal.Key]string{}, stagings: map[vtop.Range]*staging.Area{},
	}
	s.gather.threshold, s.gather.clock, s.gather.log = opt.GatherSyncs, opt.Clock, s.log
	s.gather.onSync = opt.OnSync
	if opt.GatherSyncs > 0 {
		s.gather.open = s.openGather
	}
	s.pieces.New = func() any { return new([manifest.ChunkSize]byte) }
	s.leadCalls.New = newLeadCall
	s.stopped, s.stop = context.WithCancel(context.Background())
	if err := s.open(); err != nil {
		s.stop()
		if s.lock != nil {
			err = errors.Join(err, s.lock.Close())
		}
		return nil, fmt.Errorf("open data directory %s: %w", dir, err)
	}
	if opt.TickInterval > 0 {
		s.background.Add(1)
		go s.tickLoop()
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
	if err != nil {
		return err
	}
	for _, name := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, layout.TrashDir} {
		sub := filepath.Join(s.dir, name)
		if err := s.fs.MkdirAll(sub); err != nil {
			return err
		}
		// The last process may have been killed between a rename and its sync. What is found here decides what is used and
		// what is removed, so it must not change with a power cut.
		if err := s.fs.SyncDir(sub); err != nil {
			return err
		}
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return err
	}
	if err := s.look(); err != nil {
		return err
	}
	lost, err := s.openIdentity(id)
	if err != nil {
		return err
	}
	s.sweepTrash()
	s.finishAdoptions()
	return s.openReplicas(lost)
}

// openIdentity reads the journal, or makes it, and counts the incarnation up, durably, before anything else is used.
// lost says why every replica has to count as lost; empty if none has.
//
// A new directory gets its identity first, with incarnation 0, then its journal: whatever has a higher one has a
// journal, or has lost it.
func (s *Store) openIdentity(id Identity) (lost string, err error) {
	if id.Storage.IsZero() {
		if id.Storage, err = newStorageID(); err != nil {
			return "", err
		}
		if err := s.writeIdentity(id); err != nil {
			return "", err
		}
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
		return damage.Error() + ": promises may be forgotten", nil
	}
	return "", nil
}

// Close refuses new appends, flushes every log, writes the durable marks and gives the lock up. It waits for the
// disk. A log that has failed is closed as it is. After it, every method returns vtop.ErrClosed or nothing.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	logs := s.sortedLocked()
	s.mu.Unlock()
	s.stop()
	s.background.Wait()
	s.closeStagings()
	for _, l := range logs {
		l.mu.Lock()
		l.shut = true
		l.broadcastLocked()
		l.mu.Unlock()
	}
	s.flushers.Wait()
	for _, l := range logs {
		l.close()
	}
	err := errors.Join(s.writeMarks(), s.journal.Close(), s.gather.close())
	return errors.Join(err, s.lock.Close())
}

// close lets go of the files. Nothing is left to flush.
func (l *Log) close() {
	l.opMu.Lock()
	defer l.opMu.Unlock()
	l.mu.Lock()
	segs := l.segs
	l.zero.forget()
	l.buffer.drop(len(l.buffer.chunks))
	l.shut = true
	l.broadcastLocked()
	l.mu.Unlock()
	l.store.files.retire(segs...)
}

// sortedLocked returns the logs by range.
func (s *Store) sortedLocked() []*Log {
	out := make([]*Log, 0, len(s.logs))
	for _, l := range s.logs {
		out = append(out, l)
	}
	slices.SortFunc(out, func(a, b *Log) int { return a.rng.Compare(b.rng) })
	return out
}

func (s *Store) allLogs() []*Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sortedLocked()
}

// Get returns the replica of a range, also a lost one (see Log.Err), or nil if there is none.
func (s *Store) Get(r vtop.Range) *Log {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[r]
}

// List describes all replicas, also those of which only the journal knows (StateLost), ordered by range.
func (s *Store) List() []ReplicaInfo {
	var out []ReplicaInfo
	for _, l := range s.allLogs() {
		out = append(out, l.Info())
	}
	s.mu.Lock()
	for key, reason := range s.missing {
		out = append(out, ReplicaInfo{Range: key.Range, ReplicaID: key.ReplicaID, State: StateLost,
			Reason: lostReason(reason)})
	}
	s.mu.Unlock()
	slices.SortFunc(out, func(a, b ReplicaInfo) int { return a.Range.Compare(b.Range) })
	return out
}

// tickLoop runs Tick until Close.
func (s *Store) tickLoop() {
	defer s.background.Done()
	ticker := time.NewTicker(s.opt.TickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.stopped.Done():
			return
		case <-ticker.C:
			if err := s.Tick(); err != nil {
				s.log.Error("tick", "error", err)
			}
		}
	}
}

// Tick writes the durable marks of all logs that moved, with one sync, and looks at the free space. The store calls it
// every TickInterval.
func (s *Store) Tick() error { return errors.Join(s.look(), s.writeMarks()) }

// writeMarks writes the durable end, and the end of what is sealed, of every log where it moved since. The journal
// collects under its own lock: a cut lowers its mark in the journal after it lowered the durable end, so no higher one
// can follow.
func (s *Store) writeMarks() error {
	logs := s.allLogs()
	return s.journal.WriteCollected(func() (entries []journal.Entry) {
		for _, l := range logs {
			l.mu.Lock()
			if l.durable != l.marked && l.replicaID != 0 && l.state != StateLost {
				l.marked = l.durable
				entries = append(entries, l.key().Mark(l.durable))
			}
			if l.sealedEnd != l.markedSealed && l.replicaID != 0 && l.state != StateLost {
				l.markedSealed = l.sealedEnd
				entries = append(entries, l.key().Sealed(l.sealedEnd))
			}
			l.mu.Unlock()
		}
		return entries
	})
}

func (s *Store) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}
