package storage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

const (
	// maxSmallRound is the largest round that uses the write journal. Above it, writing the bytes twice costs more than
	// the faster sync saves.
	maxSmallRound = 64 << 10
	// maxUnsynced limits a tail's unsynced bytes, because all small writes of the disk wait while they are synced.
	maxUnsynced = 256 << 10
	// recycleTicks is the longest time, in ticks, for which a journal file stays active. It is below the 30 s after which
	// Linux writes dirty pages by itself, so that a disk error is normally reported before any page is evicted.
	recycleTicks = 20
	// recycleRetryTicks is the pause after a failure to recycle.
	recycleRetryTicks = 5
	// recycleParallel is how many logs sync at the same time for recycling. Clients' syncs queue behind them.
	recycleParallel = 4
	// Recycling pauses between these groups for at most recyclePause. Together, the pauses take at most one part in
	// recycleShare of the time for which the journal file was active, so they end long before the next file is full.
	recyclePause = 20 * time.Millisecond
	recycleShare = 5
)

// unsynced describes the bytes from seg.synced to seg.durable. They are written to the segment's file, but are durable
// only in the write journal. Only the flusher syncs such a file, so that a disk error always fails the log.
type unsynced struct {
	seg *segment
	// sum is the CRC32C of the bytes, and writer is the handle that wrote the first of them. The flusher sets both.
	sum    uint32
	writer *handle
	// due asks the flusher to sync the file. The log's mu guards it.
	due bool
}

// syncDueLocked reports whether the flusher must sync the tail's file even without new records. Exclusive operations
// and closing therefore always find the files complete, unless the log has failed.
func (f *flusher) syncDueLocked() bool {
	return f.unsynced != nil && (f.unsynced.due || f.log.gate != nil || f.log.shut)
}

// isSmallLocked reports whether a round may use the write journal. The first and the last round of a segment never do,
// so replay never has to create a file, and a closed segment does not depend on the journal.
func (f *flusher) isSmallLocked(job *flushJob) bool {
	tail := f.log.segs.tail()
	return !job.large && tail.size-tail.synced <= f.unsyncedLimit() &&
		tail.exists && len(job.closing)+len(job.undone) == 0 && !f.syncDueLocked()
}

// unsyncedLimit is between half of maxUnsynced and all of it. It differs between replicas, because those of a topic
// grow at the same rate, and would all sync at the same moment.
func (f *flusher) unsyncedLimit() int64 {
	const spread = maxUnsynced / 2
	const step = spread * 618 / 1000 // the golden ratio keeps the limits of consecutive ids far apart
	return maxUnsynced - int64(uint64(f.log.replicaID)*step%spread)
}

// verify checks that a file has the unsynced bytes.
func (u *unsynced) verify(f vfs.File) error {
	data := make([]byte, u.seg.durable-u.seg.synced)
	n, err := f.ReadAt(data, u.seg.synced)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if sum := codec.Checksum(data[:n]); sum != u.sum {
		return fmt.Errorf("bytes %d to %d of %s have CRC32C %08x, want %08x: %w", u.seg.synced, u.seg.durable, u.seg.path,
			sum, u.sum, errWriteLost)
	}
	return nil
}

var errWriteLost = errors.New("the disk has lost a write")

// syncFailedTail makes a failed log independent of the write journal. It requires exclusive access. With rewrite, the
// file may have lost its unsynced bytes, so it is replaced by a copy that takes them from the journal (E10). If that
// lacks them too, the error is vtop.ErrReplicaLost.
func (f *flusher) syncFailedTail(u *unsynced, rewrite bool) error {
	file, err := f.log.fs.OpenRW(u.seg.path)
	if err != nil {
		return err
	}
	defer file.Close()
	if rewrite {
		err = f.restore(u, file)
	} else if err = file.SyncData(); err == nil {
		err = u.verify(file)
	}
	if err == nil {
		f.log.mu.Lock()
		f.unsynced = nil
		f.log.mu.Unlock()
	}
	return err
}

// restore replaces the segment's file with a copy whose unsynced bytes come from the write journal.
func (f *flusher) restore(u *unsynced, file vfs.File) error {
	var blocks []writejournal.Block
	var unread error
	if u.seg.synced < u.seg.durable {
		blocks, unread = f.log.store.writes.Blocks() // an error may concern a file that this log does not need
	}
	patched, err := withPatches(file, patchesOf(byRange(blocks)[f.log.rng], f.tag)[u.seg.base])
	if err != nil {
		return err
	}
	if err := u.verify(patched); errors.Is(err, errWriteLost) && !isIOError(unread) {
		return fmt.Errorf("%w: %w, and the write journal has no copy", vtop.ErrReplicaLost, err)
	} else if err != nil {
		return errors.Join(err, unread)
	}
	return vfs.CopyAtomic(f.log.fs, u.seg.path, patched, u.seg.durable)
}

// recycleLoop recycles the write journal when it asks for a new file and at regular times, until Close.
func (s *Store) recycleLoop() {
	for due, ticks := s.writes.Due(), recycleTicks; ; {
		began := time.Now()
		select {
		case <-s.stopped.Done():
			return
		case <-due:
		case <-time.After(time.Duration(ticks) * s.opt.TickInterval):
		}
		due, ticks = s.writes.Due(), recycleTicks
		spread := time.Since(began) / recycleShare
		err := s.writes.Recycle(func() error { return s.syncTails(spread) })
		if err != nil && s.stopped.Err() == nil {
			s.log.Warn("failed to recycle the write journal; small writes may be slower until a retry succeeds", "error", err)
			due, ticks = nil, recycleRetryTicks
		}
	}
}

// syncTails returns nil once the segment files have everything that was committed to the write journal before the
// call (I1). It spreads the syncs over at most the given time, unless the journal needs its next file earlier.
func (s *Store) syncTails(spread time.Duration) (failed error) {
	s.mu.Lock()
	logs := slices.Collect(maps.Values(s.logs))
	for r := range s.unreplayed {
		failed = fmt.Errorf("range %s: %w: its part of the write journal is not replayed yet", r, vtop.ErrStorage)
	}
	s.mu.Unlock()
	tails := map[*Log]*unsynced{}
	for _, l := range logs {
		l.mu.Lock()
		if l.flusher.unsynced != nil {
			tails[l] = l.flusher.unsynced
		}
		l.mu.Unlock()
	}
	pause := min(spread*recycleParallel/time.Duration(len(tails)+1), recyclePause)
	for i, group := range slices.Collect(slices.Chunk(slices.Collect(maps.Keys(tails)), recycleParallel)) {
		if i > 0 && pause > 0 && s.writes.Due().WaitAtMost(s.stopped, pause) {
			pause = 0 // the journal repeats the signal with each write
		}
		for _, l := range group {
			l.mu.Lock()
			tails[l].due = true
			l.flusher.wakeLocked()
			l.mu.Unlock()
		}
		for _, l := range group {
			if err := l.flusher.waitSynced(tails[l]); err != nil {
				failed = err
			}
		}
	}
	return failed
}

// waitSynced waits until the log no longer needs the write journal for the bytes of u.
func (f *flusher) waitSynced(u *unsynced) error {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for f.unsynced == u {
		if l.failure != nil && l.state == StateLost { // it is never reopened
			return nil
		}
		if l.failure != nil {
			return fmt.Errorf("range %s still needs the write journal: %w: %w", l.rng, vtop.ErrStorage, l.failure)
		}
		if err := l.waitLocked(l.store.stopped); err != nil {
			return err
		}
	}
	return nil
}

// closeWrites leaves the write journal empty, unless a failed log needs it. All flushers must have exited.
func (s *Store) closeWrites() (err error) {
	if s.writes.InUse() {
		if err = s.syncTails(0); err == nil {
			err = s.writes.Clear()
		}
	}
	return errors.Join(err, s.writes.Close())
}
