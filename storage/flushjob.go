package storage

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/internal/lane"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// flushJob is one round of a log's flusher. It writes everything that has arrived since the last round (group
// commit). It has no access to the Log and holds no lock. This is safe because its slices are copies, and it reads
// only segment fields that don't change during the round.
type flushJob struct {
	// Set once for each flusher.
	dir    *replicaDir
	files  *fileCache
	writes *writejournal.Journal
	lane   *lane.Lane
	onSync func(time.Duration)
	log    hclog.Logger

	chunks  []*chunk
	closing []*segment
	undone  []*segment
	bytes   int64
	// start and end are the durable end before and after the round.
	start, end vtop.Offset

	tag      uint64
	unsynced *unsynced
	// large is true if the round exceeds Options.SmallRoundBytes.
	large bool
	// small is true if the round may use the write journal. submitted is true once the journal may have the round's
	// blocks, and journaled once they are durable there.
	small, submitted, journaled bool
}

// syncError marks a failed sync. The file must never be synced again: the kernel may have dropped the unwritten
// pages, so a second sync could succeed although the data is not on disk.
type syncError struct{ err error }

func (e *syncError) Error() string { return e.err.Error() }
func (e *syncError) Unwrap() error { return e.err }

// run writes and syncs each segment's chunks in order, and finishes the closed segments. It creates a segment's file
// only after all earlier segments are durable. Recovery relies on this order.
func (job *flushJob) run() error {
	if err := job.removeUndone(); err != nil {
		return err
	}
	chunks, closing := job.chunks, job.closing
	if len(chunks)+len(closing) == 0 { // the round only syncs the tail; see syncDueLocked
		return job.writeSegment(job.unsynced.seg, nil)
	}
	for len(chunks) > 0 || len(closing) > 0 {
		var seg *segment
		if len(closing) > 0 {
			seg = closing[0]
		} else {
			seg = chunks[0].seg
		}
		n := 0
		for n < len(chunks) && chunks[n].seg == seg {
			n++
		}
		if err := job.writeSegment(seg, chunks[:n]); err != nil {
			return err
		}
		chunks = chunks[n:]
		if len(closing) > 0 {
			if err := job.finishSegment(seg); err != nil {
				return err
			}
			closing = closing[1:]
		}
	}
	return nil
}

// removeUndone durably removes the files of the empty tails that unrollLocked dropped.
func (job *flushJob) removeUndone() error {
	if len(job.undone) == 0 {
		return nil
	}
	job.files.retire(job.undone...)
	for _, seg := range job.undone {
		if err := job.dir.remove(seg.path); err != nil {
			return fmt.Errorf("remove %s: %w", seg.path, err)
		}
	}
	if err := job.dir.fs.SyncDir(job.dir.dir); err != nil {
		return &syncError{fmt.Errorf("sync directory %s: %w", job.dir.dir, err)}
	}
	return nil
}

// writeSegment writes chunks to a segment's file and makes them durable.
func (job *flushJob) writeSegment(seg *segment, chunks []*chunk) error {
	hasUnsynced := job.unsynced != nil && job.unsynced.seg == seg
	if len(chunks) == 0 && seg.exists && !hasUnsynced {
		return nil
	}
	h, err := job.files.acquire(seg, !seg.exists, false)
	if err != nil {
		return fmt.Errorf("open %s: %w", seg.path, err)
	}
	defer job.files.release(h)
	created := !seg.exists
	seg.exists = true
	if err := job.writeDurably(seg, h, chunks); err != nil || job.journaled {
		return err
	}
	// If the file was closed since the first unsynced write, the sync may not report a failed write-back. The kernel
	// discards that error only together with the cached pages, so reading the bytes again detects the loss.
	if hasUnsynced && seg.synced < seg.durable && job.unsynced.writer != h {
		if err := job.unsynced.verify(h.file); err != nil {
			return &syncError{err}
		}
	}
	if created {
		if err := job.dir.fs.SyncDir(job.dir.dir); err != nil {
			return &syncError{fmt.Errorf("sync directory of %s: %w", seg.path, err)}
		}
	}
	return nil
}

// writeDurably writes chunks, and commits them to the write journal or syncs the file.
func (job *flushJob) writeDurably(seg *segment, h *handle, chunks []*chunk) error {
	w := chunkWriter{file: h.file, path: seg.path, chunks: chunks, onSync: job.onSync}
	if job.large && len(chunks) > 0 {
		return job.lane.Write(sizeOf(chunks), w.write, w.sync)
	}
	if err := w.write(sizeOf(chunks)); err != nil {
		return err
	}
	if job.journaled = job.small && job.commit(h); job.journaled {
		return nil
	}
	return w.sync()
}

// commit copies a small round to the write journal, and reports whether it is durable there.
func (job *flushJob) commit(writer *handle) bool {
	u := job.unsynced
	blocks, sum := make([]writejournal.Block, 0, 4), u.sum
	for _, c := range job.chunks {
		blocks = append(blocks, writejournal.Block{Range: job.dir.rng, Tag: job.tag, Segment: u.seg.base, Pos: c.pos,
			Durable: job.start, Data: c.data})
		sum = codec.Extend(sum, c.data)
	}
	job.submitted = true
	if !job.writes.Commit(blocks) {
		return false
	}
	u.sum = sum
	if u.writer == nil {
		u.writer = writer
	}
	return true
}

// finishSegment completes a closed segment whose records are synced. It trims any zeros that a power cut left after
// them, and writes the producer snapshot and the index, which recovery would otherwise have to compute.
func (job *flushJob) finishSegment(seg *segment) error {
	h, err := job.files.acquire(seg, false, false)
	if err != nil {
		return fmt.Errorf("open %s: %w", seg.path, err)
	}
	defer job.files.release(h)
	if now, err := h.file.Size(); err != nil {
		return fmt.Errorf("size of %s: %w", seg.path, err)
	} else if now != seg.size {
		if err := h.file.Truncate(seg.size); err != nil {
			return fmt.Errorf("truncate %s: %w", seg.path, err)
		}
		if err := h.file.Sync(); err != nil {
			return &syncError{fmt.Errorf("sync %s: %w", seg.path, err)}
		}
	}
	if err := job.dir.writeSnapshot(seg.end, seg.snapshot); err != nil {
		return err
	}
	job.dir.writeIndex(seg.name(), seg.index.encode(seg.base, seg.size), job.log)
	return nil
}
