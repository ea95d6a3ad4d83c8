// Package lane keeps large writes from delaying small ones on the same disk.
//
// A sync waits for all bytes that reached the disk's queue before it. So while a node has small writes, its large
// writes are synced in pieces, and the pieces in progress share a window of bytes. Without small writes, there is no
// limit.
package lane

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// yieldFor is how long large writes are limited after a small one. Rarer small writes are not worth the
	// throughput that the limit costs.
	yieldFor = 250 * time.Millisecond
	// After maxDelay, the rest of a write ignores the window (I13). So a stuck file does not stop the others.
	maxDelay = time.Second
	// shares is the size of the semaphore. It counts parts of the window, because the window's size changes.
	shares = 1 << 20
)

// Lane admits the large writes of one disk. It is safe for concurrent use.
type Lane struct {
	room *semaphore.Weighted

	// mu is never held across I/O.
	mu        sync.Mutex
	window    window
	lastSmall time.Time
	// busy is the size of all pieces that are being synced.
	busy int64
	// writers counts the calls of Write that are in progress.
	writers atomic.Int64
}

// New returns a lane that measures the disk with pieces of probeBytes. Its window is always several times that size.
func New(probeBytes int64) *Lane {
	return &Lane{room: semaphore.NewWeighted(shares), window: window{probeBytes: probeBytes, bytes: extra * probeBytes}}
}

// NoteSmall reports a small write.
func (l *Lane) NoteSmall() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastSmall = time.Now()
}

// Write makes size bytes durable. For each piece in order, it calls write with the piece's size, and then sync. write
// should only fill the page cache, because it runs before the piece has its turn. The first error ends the call.
func (l *Lane) Write(size int64, write func(bytes int64) error, sync func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), maxDelay)
	defer cancel()
	l.writers.Add(1)
	defer l.writers.Add(-1)
	for whole := size; size > 0; {
		p, limited := l.plan(size, whole)
		if !limited {
			return writeAll(size, write, sync)
		}
		if err := write(p.bytes); err != nil {
			return err
		}
		size -= p.bytes
		if l.room.Acquire(ctx, p.share) != nil {
			return writeAll(size, write, sync)
		}
		if err := l.pass(p, sync); err != nil {
			return err
		}
	}
	return nil
}

func writeAll(size int64, write func(bytes int64) error, sync func() error) error {
	if err := write(size); err != nil {
		return err
	}
	return sync()
}

// piece is a part of a write, and its share of the window.
type piece struct {
	bytes, share int64
	probe        bool
}

// plan returns the next piece of a write of whole bytes, of which rest remain.
func (l *Lane) plan(rest, whole int64) (p piece, limited bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.lastSmall) > yieldFor {
		return p, false
	}
	if l.window.takeProbe(now) {
		return piece{bytes: min(rest, l.window.probeBytes), share: shares, probe: true}, true
	}
	bytes := min(rest, l.window.bytes)
	if l.writers.Load() > 1 && l.window.isWastedBy(whole) {
		bytes = min(rest, (whole+1)/2)
	}
	return piece{bytes: bytes, share: shares * bytes / l.window.bytes}, true
}

// pass syncs a piece, measures that, and releases its share.
func (l *Lane) pass(p piece, sync func() error) error {
	defer l.room.Release(p.share)
	l.mu.Lock()
	l.busy += p.bytes
	load := l.busy
	l.mu.Unlock()

	began := time.Now()
	err := sync()
	took := max(time.Since(began), time.Microsecond) // a coarse clock can measure 0

	l.mu.Lock()
	defer l.mu.Unlock()
	if p.probe {
		l.window.noteProbe(time.Now(), took)
	} else {
		l.window.noteSync(max(load, l.busy), took)
	}
	l.busy -= p.bytes
	return err
}
