package storage

import (
	"fmt"
	"sync/atomic"

	"github.com/vtop-log/vtop/storage/vfs"
)

// Overwriting existing bytes does not change a file's metadata, which makes the sync a third to a half faster. The
// flusher therefore writes zeros ahead of the tail. After a few flushes, it writes a first "step" of 64 KiB of zeros.
// Whenever records have nearly filled the zeroed space, it writes another step of twice the size, up to
// Options.ZeroStepBytes.
//
// With zeroing, every byte of the file is written twice, so it is skipped for logs with large flushes, where
// bandwidth matters more than sync latency. Recovery can distinguish zeros from records because no record batch
// begins with 12 zero bytes.
const (
	firstZeroStep = 64 << 10
	// zeroAfterFlushes is the number of flushes before the first step, so that idle ranges are not zeroed.
	zeroAfterFlushes = 4
	// zeroMaxFlush is the average flush size, in bytes, above which zeroing costs more than it saves.
	zeroMaxFlush = 128 << 10
	// zeroPiece is how much the flusher zeroes between checks for new work.
	zeroPiece = 512 << 10
)

// zeroState tracks where a tail's zeros end and how fast they are used. While the flusher runs, only the flusher
// accesses it, with or without mu. At other times mu guards it.
type zeroState struct {
	// used counts the zeroed but unused bytes of all logs. charged is this log's share.
	used    *atomic.Int64
	charged int64

	seg *segment
	// ahead is the position up to which the file is written.
	ahead int64
	step  int64
	// flushes counts this tail's flushes, and average is the moving average of their sizes.
	flushes int
	average int64
}

// maxZeroInLine limits the zeros that are written as part of a flush, because they delay the records of that flush.
const maxZeroInLine = 1 << 20

// follow updates the state after the tail has grown or was replaced. Zeroed space that now holds records no longer
// counts against Options.ZeroStoreBytes. flushed is the size of the flush that just ended, or 0.
func (z *zeroState) follow(tail *segment, flushed int64) {
	if z.seg != tail {
		z.seg, z.ahead = tail, 0
	}
	z.ahead = max(z.ahead, tail.size)
	if left := z.ahead - tail.size; z.charged > left {
		z.used.Add(left - z.charged)
		z.charged = left
	}
	if flushed > 0 {
		z.flushes++
		z.average += (flushed - z.average) / 4
	}
}

// forget resets the state after the tail was replaced.
func (z *zeroState) forget() {
	z.used.Add(-z.charged)
	*z = zeroState{used: z.used}
}

// next returns how many bytes to zero now, from 0 to limit.
func (z *zeroState) next(limit int64) int64 {
	if z.flushes < zeroAfterFlushes || z.average > zeroMaxFlush || z.ahead-z.seg.size > z.step/4 {
		return 0
	}
	return max(min(max(2*z.step, firstZeroStep), limit), 0)
}

// nextZeroStepLocked returns how many bytes to zero now, from 0 to limit, and charges them to the store's budget.
func (l *Log) nextZeroStepLocked(limit int64) int64 {
	z := &l.zero
	step := z.next(min(limit, l.segLimit-z.ahead))
	if step == 0 || l.store.Admits() != nil || !takeBelow(z.used, step, l.store.opt.ZeroStoreBytes) {
		return 0
	}
	z.charged += step
	z.step = step
	return step
}

// zeroWhileIdleLocked zeroes one step while the log is idle. It returns true if it released mu to write; the caller
// must then check for new work.
func (l *Log) zeroWhileIdleLocked() bool {
	l.zero.follow(l.tailLocked(), 0)
	tail, from := l.zero.seg, l.zero.ahead
	if l.gate != nil || !tail.exists {
		return false
	}
	step := l.nextZeroStepLocked(l.store.opt.ZeroStepBytes)
	if step == 0 {
		return false
	}
	l.mu.Unlock()
	done := l.zeroTail(tail, from, step)
	l.mu.Lock()
	if l.zero.ahead = from + done; done < step {
		l.zero.flushes = 0 // interrupted or failed: wait a few flushes before retrying
	}
	return true
}

// zeroTail writes and syncs step bytes of zeros, starting at from. It stops early if new work arrives.
func (l *Log) zeroTail(tail *segment, from, step int64) (done int64) {
	h, err := l.store.files.acquire(tail, false, false)
	if err != nil {
		return 0
	}
	defer l.store.files.release(h)
	l.store.ioSlots <- struct{}{}
	defer func() { <-l.store.ioSlots }()
	for done < step && !l.hasWork() {
		n := min(step-done, zeroPiece)
		if writeZeros(h.file, from+done, n) != nil {
			break
		}
		done += n
	}
	if done == 0 {
		return 0
	}
	if err := h.file.SyncData(); err != nil {
		l.fail(&syncError{fmt.Errorf("sync %s: %w", tail.path, err)})
		return 0
	}
	return done
}

func (l *Log) hasWork() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.buffer.chunks) > 0 || len(l.closing) > 0 || l.gate != nil
}

// zeros is never written to.
var zeros [64 << 10]byte

func writeZeros(f vfs.File, at, n int64) error {
	for n > 0 {
		m, err := f.WriteAt(zeros[:min(n, int64(len(zeros)))], at)
		if err != nil {
			return err
		}
		at, n = at+int64(m), n-int64(m)
	}
	return nil
}

// takeBelow adds n to a counter unless that takes it above limit.
func takeBelow(counter *atomic.Int64, n, limit int64) bool {
	if counter.Add(n) > limit {
		counter.Add(-n)
		return false
	}
	return true
}
