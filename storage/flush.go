package storage

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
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
		l.wakeFlusherLocked()
		if err := l.waitLocked(ctx); err != nil {
			return err
		}
	}
}

// wakeFlusherLocked starts the flusher if it is not running. The flusher exits when it has no work, so an idle range
// has no goroutine.
func (l *Log) wakeFlusherLocked() {
	if l.flusherOn || !l.hasWorkLocked() {
		return
	}
	l.flusherOn = true
	l.store.flushers.Add(1)
	go l.runFlusher()
}

func (l *Log) hasWorkLocked() bool {
	return l.failure == nil && (len(l.buffer.chunks) > 0 || len(l.closing) > 0 || l.syncDueLocked())
}

// runFlusher writes and syncs until no work is left. It holds no lock during I/O.
func (l *Log) runFlusher() {
	defer l.store.flushers.Done()
	job := flushJob{dir: &l.replicaDir, files: l.store.files, writes: l.store.writes, onSync: l.store.opt.OnSync,
		log: l.log}
	for l.takeJob(&job) {
		l.store.ioSlots <- struct{}{}
		err := job.run()
		<-l.store.ioSlots
		l.finishJob(&job, err)
	}
}

// takeJob moves all pending work into job. It returns false when the flusher should exit.
func (l *Log) takeJob(job *flushJob) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasWorkLocked() {
		l.flusherOn = false
		l.broadcastLocked()
		return false
	}
	job.chunks = append(job.chunks[:0], l.buffer.chunks...)
	job.closing = append(job.closing[:0], l.closing...)
	job.undone = append(job.undone[:0], l.undone...)
	job.start, job.end, job.bytes = l.durable, l.durable, 0
	for _, c := range job.chunks {
		c.taken = true
		job.end = c.end
		job.bytes += int64(len(c.data))
	}
	if job.small = l.isSmallLocked(job); job.small && l.unsynced == nil {
		l.unsynced = &unsynced{seg: l.tailLocked()} // before the commit, so that recycling cannot overlook this log
	}
	job.tag, job.unsynced = l.tag, l.unsynced
	job.submitted, job.journaled = false, false
	return true
}

// finishJob publishes the result of a round, or fails the log, and wakes all waiters.
func (l *Log) finishJob(job *flushJob, err error) {
	l.mu.Lock()
	if job.submitted {
		l.blocksEnd = job.end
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
		if u := l.unsynced; u != nil && !job.journaled {
			u.seg.synced, l.unsynced = u.seg.durable, nil
		}
		for _, seg := range job.closing {
			seg.finished, seg.snapshot = true, nil
		}
		l.closing = l.closing[:copy(l.closing, l.closing[len(job.closing):])]
		l.undone = l.undone[:copy(l.undone, l.undone[len(job.undone):])]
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
