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
		if err := l.progress.wait(ctx, &l.mu); err != nil {
			return err
		}
	}
}

// flusher makes a log's pending batches durable in one of two ways. It passes small writes to the store's committer.
// For all others, it writes and syncs the log's files on a goroutine of its own, one flushJob at a time. That goroutine
// also moves journaled bytes to their file, while the committer continues. The log's mu guards all fields but log.
type flusher struct {
	log     *Log
	running bool
	// owner is the one that may make the pending batches durable now.
	owner owner
	// closing are the closed segments whose files are not finished yet.
	closing []*segment
	// undone are the empty tails that unrollLocked dropped and whose files are not removed yet.
	undone []*segment

	// tag marks the log's blocks in the write journal. blocksEnd is above the offsets of all records that may be there
	// with this tag.
	tag       uint64
	blocksEnd vtop.Offset
	rounds    journalRounds
	// refused is true if the pending batches did not get into the write journal, or got no disk space in advance.
	refused bool
	// bulk is true if a recent job was large. The next batches then pass awaitTurn before the committer may take them.
	// lastLarge is when that job ended.
	bulk      bool
	lastLarge time.Time
}

type owner uint8

const (
	nobody owner = iota
	theCommitter
	theFlusher
)

// bulkFor is how long a log counts as a bulk writer after a large job.
const bulkFor = time.Second

// wakeLocked starts whatever work is due. The flusher exits when it has none, so an idle range has no goroutine.
func (f *flusher) wakeLocked() {
	if f.owner == nobody && f.mayCommitLocked() {
		f.owner = theCommitter
		f.log.store.committer.add(f.log)
	}
	if !f.running && f.nextLocked() != noJob {
		f.running = true
		f.log.store.flushers.Add(1)
		go f.run()
	}
}

// drainLocked waits until no work is left. The caller must have stopped appends.
func (f *flusher) drainLocked(ctx context.Context) error {
	f.wakeLocked()
	for f.running || f.owner != nobody {
		if err := f.log.progress.wait(ctx, &f.log.mu); err != nil {
			return err
		}
	}
	return nil
}

// mayCommitLocked reports whether the log has batches for the committer. Their file must have room for them, because
// they are acknowledged before they are written there (E9).
func (f *flusher) mayCommitLocked() bool {
	l := f.log
	return l.failure == nil && l.buffer.bytes > 0 && f.isSmallLocked() && l.segs.tail().size <= l.segs.tail().allocated
}

// isSmallLocked reports whether the pending batches belong in the write journal. The first and the last write of a
// segment never do, so replay never has to create a file, and a closed segment does not depend on the journal.
func (f *flusher) isSmallLocked() bool {
	return !f.isLargeLocked() && !f.bulk && !f.refused && f.log.segs.tail().synced > 0 &&
		len(f.closing)+len(f.undone) == 0 && !f.needsFilesLocked()
}

func (f *flusher) isLargeLocked() bool { return f.log.buffer.bytes > f.log.store.opt.SmallRoundBytes }

// needsFilesLocked reports whether the files must be complete: for an exclusive operation, for closing, or for an
// operator who salvages the replica.
func (f *flusher) needsFilesLocked() bool {
	return f.log.exclusive.gate != nil || f.log.shut || f.log.state > StateHoles
}

// nextLocked returns the job that is due.
func (f *flusher) nextLocked() jobKind {
	l := f.log
	pending := l.buffer.bytes > 0
	switch {
	case l.failure != nil:
	case f.rounds.synced < f.rounds.urgent:
		return syncJournaled
	case len(f.closing) > 0 || pending && !f.isSmallLocked():
		if f.owner == nobody {
			return syncAll
		}
	case f.syncDueLocked():
		return syncJournaled
	case pending && l.segs.tail().size > l.segs.tail().allocated:
		return allocateOnly
	}
	return noJob
}

// run works until no job is left. It holds no lock during I/O.
func (f *flusher) run() {
	l := f.log
	defer l.store.flushers.Done()
	job := flushJob{dir: &l.replicaDir, files: l.store.files, onSync: l.store.opt.OnSync,
		lane: l.store.throttle.lane, log: l.log}
	for {
		place := f.awaitTurn()
		if !f.takeJob(&job) {
			place.Leave()
			return
		}
		err := f.runJob(&job)
		place.Leave()
		if err == nil && job.journaled {
			f.checkWritten(&job)
		}
		f.finishJob(&job, err)
	}
}

// throttle limits the I/O of all flushers of a store.
type throttle struct {
	// ioSlots limits how many flushes do I/O at the same time.
	ioSlots chan struct{}
	// largeSlots keeps large rounds, which may wait for the lane, from taking all ioSlots.
	largeSlots chan struct{}
	lane       *lane.Lane
	queue      *lane.Queue
}

func newThrottle(opt Options) throttle {
	return throttle{make(chan struct{}, opt.FlushParallel), make(chan struct{}, opt.FlushParallel-opt.FlushParallel/4),
		lane.New(2 * opt.SmallRoundBytes), lane.NewQueue()}
}

// awaitTurn lets a bulk writer wait for a busy disk. The batches that arrive meanwhile become part of the same job,
// instead of going through the write journal, which would double their bytes. A few small records never wait.
func (f *flusher) awaitTurn() lane.Place {
	l := f.log
	l.mu.Lock()
	growing := f.bulk && time.Since(f.lastLarge) < bulkFor && l.buffer.bytes >= l.store.opt.SmallRoundBytes/8
	waits := f.nextLocked() == syncAll && (f.isLargeLocked() || growing)
	l.mu.Unlock()
	if !waits {
		return lane.Place{}
	}
	return l.store.throttle.queue.Enter(func() int64 {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.buffer.bytes
	})
}

// takeJob fills job with the work that is due. It returns false when the flusher should exit.
func (f *flusher) takeJob(job *flushJob) bool {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.buffer.bytes > 0 {
		f.bulk = f.isLargeLocked()
		f.wakeLocked()
	}
	job.work = work{kind: f.nextLocked(), extents: job.extents[:0], rounds: f.rounds.ended}
	switch job.kind {
	case noJob:
		f.running = false
		l.progress.broadcast()
		return false
	case syncAll:
		f.owner, f.refused = theFlusher, false
		job.extents, job.end, job.pending = l.buffer.takeAll(job.extents), l.end, l.buffer.bytes
		job.closing, job.undone, job.large = slices.Clone(f.closing), slices.Clone(f.undone), f.isLargeLocked()
	case syncJournaled:
		job.extents = l.buffer.journaled(job.extents)
		fallthrough
	case allocateOnly:
		if !f.needsFilesLocked() && len(f.closing) == 0 {
			job.allocation = planAllocation(l.segs.tail())
		}
	}
	job.journaled = len(job.extents) > 0 && job.extents[0].pos < job.extents[0].seg.durable
	return true
}

// runJob runs a job within the store's limits.
func (f *flusher) runJob(job *flushJob) error {
	t := &f.log.store.throttle
	if job.large {
		t.largeSlots <- struct{}{}
		defer func() { <-t.largeSlots }()
	}
	t.ioSlots <- struct{}{}
	defer func() { <-t.ioSlots }()
	f.allocate(job.allocation)
	defer f.log.store.space.wrote(job.pending)
	return job.run()
}

// finishJob publishes the result of a job, or fails the log, and wakes all waiters.
func (f *flusher) finishJob(job *flushJob, err error) {
	l := f.log
	l.mu.Lock()
	if err != nil {
		// The committer may be reading the pending batches. With refused, it gets no more.
		for f.refused = true; f.owner == theCommitter; {
			_ = l.progress.wait(context.Background(), &l.mu)
		}
		f.refused = false
		l.failLocked(err)
		err = l.usableLocked()
	} else {
		f.publishLocked(job)
	}
	end, notify := l.durable, l.onDurable
	l.progress.broadcast()
	l.mu.Unlock()
	clear(job.extents)
	if err != nil {
		l.logFailure(end, err)
	}
	if notify != nil && (err != nil || job.pending > 0) {
		notify(end, err)
	}
	if job.kind == syncAll {
		f.release()
	}
}

func (f *flusher) publishLocked(job *flushJob) {
	if job.kind == allocateOnly {
		return
	}
	for _, e := range job.extents {
		e.seg.synced, e.seg.durable = e.end(), max(e.seg.durable, e.end())
	}
	f.rounds.synced = job.rounds
	f.log.buffer.dropSynced()
	for _, seg := range job.closing {
		seg.finished, seg.snapshot, seg.allocated = true, nil, 0
	}
	f.closing = slices.Delete(f.closing, 0, len(job.closing))
	f.undone = slices.Delete(f.undone, 0, len(job.undone))
	if job.large {
		f.lastLarge = time.Now()
	}
	if job.kind == syncAll {
		f.advanceLocked(job.end, job.pending)
	}
}

// advanceLocked raises the durable end by some pending bytes.
func (f *flusher) advanceLocked(end vtop.Offset, bytes int64) {
	l := f.log
	l.durable = end
	l.buffer.giveBack(bytes)
	l.store.table.changes.noteOnce(l.rng, &l.noted)
}

// release ends the turn of the owner.
func (f *flusher) release() {
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	f.releaseLocked()
}

func (f *flusher) releaseLocked() {
	f.owner = nobody
	f.wakeLocked()
	f.log.progress.broadcast()
}

// logFailure must be called without mu. Logging may block, and appends wait for mu while they hold the lease lock
// (I4).
func (l *Log) logFailure(durable vtop.Offset, err error) {
	l.log.Error("the log has failed with a disk error; its epoch ends on this node", "durable", durable, "error", err)
}

// failLocked ends the log's epoch after a disk error. It stops all writes, discards the pending batches and wakes
// all waiters. Use Reopen to recover.
func (l *Log) failLocked(err error) {
	l.failed(err)
	l.bannedEpoch = max(l.bannedEpoch, l.ledEpoch)
	l.buffer.dropPending(l.durable)
	l.progress.broadcast()
}
