package storage

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/lane"
)

// Flush waits until everything below the current log end is durable. It returns vtop.ErrStorage if the log fails
// during the wait, even if it has been reopened since. It returns vtop.ErrNotReady if the log is truncated or reset,
// because the records may be gone. If ctx ends first, it returns the cause.
func (l *Log) Flush(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	target, generation, failures := l.end, l.generation, l.failures
	for {
		if err := l.usableLocked(); err != nil {
			return err
		}
		if l.failures != failures {
			return fmt.Errorf("range %s: %w: the log has failed and was reopened", l.rng, vtop.ErrStorage)
		}
		if l.generation != generation {
			return fmt.Errorf("range %s: %w: the log was truncated during the flush", l.rng, vtop.ErrNotReady)
		}
		if l.durable >= target {
			return nil
		}
		l.flusher.wakeLocked()
		if err := l.waitLocked(ctx); err != nil {
			return err
		}
	}
}

// flusher writes a log's buffer to its files, one flushJob at a time. The log's mu guards all fields but log and
// lastLarge.
type flusher struct {
	log     *Log
	running bool
	// closing are the closed segments whose files are not finished yet.
	closing []*segment
	// undone are the empty tails that unrollLocked dropped and whose files are not removed yet.
	undone []*segment
	// unsynced is nil if the log does not depend on the write journal. tag marks its blocks there.
	unsynced *unsynced
	tag      uint64
	// blocksEnd is above the offsets of all records that may be in the write journal with this tag.
	blocksEnd vtop.Offset
	// lastLarge is when the last large round ended. Only the running flusher uses it, without mu.
	lastLarge time.Time
}

// wakeLocked starts the flusher if it is not running. The flusher exits when it has no work, so an idle range
// has no goroutine.
func (f *flusher) wakeLocked() {
	if f.running || !f.hasWorkLocked() {
		return
	}
	f.running = true
	f.log.store.flushers.Add(1)
	go f.run()
}

// drainLocked waits until the flusher has finished its work and exited. The caller must have stopped appends.
func (f *flusher) drainLocked(ctx context.Context) error {
	f.wakeLocked()
	for f.running {
		if err := f.log.waitLocked(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (f *flusher) hasWorkLocked() bool {
	return f.log.failure == nil && (len(f.log.buffer.chunks) > 0 || len(f.closing) > 0 || f.syncDueLocked())
}

// run writes and syncs until no work is left. It holds no lock during I/O.
func (f *flusher) run() {
	l := f.log
	defer l.store.flushers.Done()
	growStack(0)
	job := flushJob{dir: &l.replicaDir, files: l.store.files, writes: l.store.writes, onSync: l.store.opt.OnSync,
		lane: l.store.lane, log: l.log}
	for f.takeJob(&job) {
		f.finishJob(&job, f.runJob(&job))
	}
}

// growStack gives a new goroutine the stack that a round needs. Growing it in the middle of the round has to adjust
// every frame, which took 3 % of a node's CPU time with small writes.
//
//go:noinline
func growStack(i int) byte {
	var frame [5 << 10]byte
	return frame[i]
}

// newLane returns the lane for a store's large rounds.
func newLane(opt Options) *lane.Lane { return lane.New(2 * opt.SmallRoundBytes) }

// runJob runs a round within the store's limits.
func (f *flusher) runJob(job *flushJob) error {
	s := f.log.store
	switch {
	case job.large:
		s.largeSlots <- struct{}{}
		defer func() { <-s.largeSlots; f.lastLarge = time.Now() }()
	case !job.small:
	case s.opt.JournalDir != "": // on its own disk, the journal does not wait for large rounds
	case time.Since(f.lastLarge) < time.Second: // a bulk producer's odd small batch must not slow down that producer
	default:
		s.lane.NoteSmall()
		defer s.lane.NoteSmall() // the round may have waited for long
	}
	s.ioSlots <- struct{}{}
	defer func() { <-s.ioSlots }()
	defer s.wrote(job.bytes)
	return job.run()
}

// takeJob moves all pending work into job. It returns false when the flusher should exit.
func (f *flusher) takeJob(job *flushJob) bool {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if !f.hasWorkLocked() {
		f.running = false
		l.broadcastLocked()
		return false
	}
	job.chunks = append(job.chunks[:0], l.buffer.chunks...)
	job.closing = append(job.closing[:0], f.closing...)
	job.undone = append(job.undone[:0], f.undone...)
	job.start, job.end, job.bytes = l.durable, l.durable, 0
	for _, c := range job.chunks {
		c.taken = true
		job.end = c.end
		job.bytes += int64(len(c.data))
	}
	job.large = job.bytes > l.store.opt.SmallRoundBytes
	if job.small = f.isSmallLocked(job); job.small && f.unsynced == nil {
		f.unsynced = &unsynced{seg: l.segs.tail()} // before the commit, so that recycling cannot overlook this log
	}
	job.tag, job.unsynced = f.tag, f.unsynced
	job.submitted, job.journaled = false, false
	return true
}

// finishJob publishes the result of a round, or fails the log, and wakes all waiters.
func (f *flusher) finishJob(job *flushJob, err error) {
	l := f.log
	l.mu.Lock()
	if job.submitted {
		f.blocksEnd = job.end
	}
	if err != nil {
		l.failLocked(err)
		err = l.usableLocked()
	} else {
		for _, c := range job.chunks {
			c.seg.durable = c.pos + int64(len(c.data))
			if !job.journaled {
				c.seg.synced = c.seg.durable
			}
		}
		if u := f.unsynced; u != nil && !job.journaled {
			u.seg.synced, f.unsynced = u.seg.durable, nil
		}
		for _, seg := range job.closing {
			seg.finished, seg.snapshot = true, nil
		}
		f.closing = slices.Delete(f.closing, 0, len(job.closing))
		f.undone = slices.Delete(f.undone, 0, len(job.undone))
		l.buffer.drop(len(job.chunks))
		l.durable = job.end
		l.store.changes.note(l.rng)
	}
	end, notify := l.durable, l.onDurable
	l.broadcastLocked()
	l.mu.Unlock()
	clear(job.chunks)
	if err != nil {
		l.logFailure(end, err)
	}
	if notify != nil && (err != nil || len(job.chunks) > 0) {
		notify(end, err)
	}
}

// logFailure must be called without mu. Logging may block, and appends wait for mu while they hold the lease lock
// (I4).
func (l *Log) logFailure(durable vtop.Offset, err error) {
	l.log.Error("the log has failed with a disk error; its epoch ends on this node", "durable", durable, "error", err)
}

// failLocked ends the log's epoch after a disk error. It stops all writes, discards the unsynced batches and wakes
// all waiters. Use Reopen to recover.
func (l *Log) failLocked(err error) {
	l.failed(err)
	l.bannedEpoch = max(l.bannedEpoch, l.ledEpoch)
	l.buffer.drop(len(l.buffer.chunks))
	l.broadcastLocked()
}
