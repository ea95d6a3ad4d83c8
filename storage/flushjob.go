package storage

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/lane"
)

// flushJob is one round of a log's flusher. It has no access to the Log and holds no lock. This is safe because its
// slices are copies, and it reads only segment fields that don't change during the round.
type flushJob struct {
	// Set once for each flusher.
	dir    *replicaDir
	files  *fileCache
	lane   *lane.Lane
	onSync func(time.Duration)
	log    hclog.Logger

	work
}

// work is the part of a flushJob that changes with each round.
type work struct {
	kind       jobKind
	allocation allocation
	extents    []extent
	// journaled is true if the first extent has bytes that were acknowledged from the write journal.
	journaled bool
	// rounds is the value of journalRounds.synced once the extents are synced.
	rounds uint64

	// Only syncAll has the remaining fields.
	closing, undone []*segment
	// pending is the number of bytes that become durable, and end is the offset after them.
	pending int64
	end     vtop.Offset
	// large is true if pending exceeds Options.SmallRoundBytes.
	large bool
}

type jobKind uint8

const (
	noJob jobKind = iota
	// allocateOnly gets disk space for batches that wait for the committer.
	allocateOnly
	// syncJournaled writes and syncs the bytes that are durable only in the write journal.
	syncJournaled
	// syncAll writes and syncs everything that has arrived (group commit), and finishes the closed segments.
	syncAll
)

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
	chunks, closing := job.extents, job.closing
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
func (job *flushJob) writeSegment(seg *segment, chunks []extent) error {
	if len(chunks) == 0 && seg.exists {
		return nil
	}
	h, err := job.files.acquire(seg, !seg.exists, false)
	if err != nil {
		return fmt.Errorf("open %s: %w", seg.path, err)
	}
	defer job.files.release(h)
	created := !seg.exists
	seg.exists = true
	if size, err := h.file.Size(); err == nil && size < seg.synced {
		seg.truncated.Store(true) // CheckNames reports it
	}
	if err := job.writeDurably(seg, h, chunks); err != nil {
		return err
	}
	if created {
		if err := job.dir.fs.SyncDir(job.dir.dir); err != nil {
			return &syncError{fmt.Errorf("sync directory of %s: %w", seg.path, err)}
		}
	}
	return nil
}

// writeDurably writes chunks and syncs the file.
func (job *flushJob) writeDurably(seg *segment, h *handle, chunks []extent) error {
	w := chunkWriter{file: h.file, path: seg.path, chunks: chunks, onSync: job.onSync}
	if job.large && len(chunks) > 0 {
		return job.lane.Write(sizeOf(chunks), w.write, w.sync)
	}
	if err := w.write(sizeOf(chunks)); err != nil {
		return err
	}
	return w.sync()
}

// finishSegment completes a closed segment whose records are synced. It trims any zeros that a power cut left after
// them, and writes the producer snapshot and the index, which recovery would otherwise have to compute.
func (job *flushJob) finishSegment(seg *segment) error {
	h, err := job.files.acquire(seg, false, false)
	if err != nil {
		return fmt.Errorf("open %s: %w", seg.path, err)
	}
	defer job.files.release(h)
	was, err := h.file.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", seg.path, err)
	}
	if was < seg.size {
		seg.truncated.Store(true)
	}
	if err := h.file.Truncate(seg.size); err != nil { // this also frees the space that was allocated in advance
		return fmt.Errorf("truncate %s: %w", seg.path, err)
	}
	if was != seg.size {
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
