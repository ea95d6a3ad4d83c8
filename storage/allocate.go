package storage

import "errors"

// Small writes are acknowledged before they are in their segment's file, so the file gets its disk space in advance.
// If another program then fills the disk, the log can still be completed, reopened and replayed (E9).

// allocationUnit is the usual size of a disk block.
const allocationUnit = 4 << 10

// allocator is a vfs.File that can get disk space without changing its length.
type allocator interface {
	Allocate(off, length int64) error
}

// allocation is a part of a tail's file that needs disk space. The zero value needs none.
type allocation struct {
	seg      *segment
	from, to int64
}

// planAllocation looks ahead by twice the unsynced bytes. So a busy tail needs one call for each sync, and a quiet one
// takes little space. The caller holds the log's mu.
func planAllocation(tail *segment) allocation {
	to := tail.size + min(2*(tail.size-tail.synced), maxUnsynced+2*maxSmallRound)
	return allocation{tail, max(tail.allocated, tail.synced), (to + allocationUnit - 1) / allocationUnit * allocationUnit}
}

// allocate gets the space. If that fails, the next batches are written to the file before they are acknowledged, which
// reports any error of the disk.
func (f *flusher) allocate(a allocation) {
	if a.to <= a.from {
		return
	}
	l := f.log
	h, err := l.store.files.acquire(a.seg, false, false)
	if err == nil {
		if file, ok := h.file.(allocator); ok {
			err = file.Allocate(a.from, a.to-a.from)
		}
		l.store.files.release(h)
	}
	l.store.space.wrote(a.to - a.from)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		f.refused = true
		return
	}
	a.seg.allocated = a.to
	f.wakeLocked()
}
