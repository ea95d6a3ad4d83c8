package tierread

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage/manifest"
)

const (
	// The cache has room for minChunks to maxChunks of 1 MiB, including those that are on their way (I13).
	minChunks, maxChunks = 16, 256
	// aheadChunks is how far the downloads run ahead of a reader, in requests of runChunks.
	aheadChunks, runChunks = 24, 4
	// patience is how long a chunk waits for the reader that has asked for it.
	patience = 5 * time.Second
)

// use says how much a chunk is still needed. The cache gives up the lowest first.
type use uint8

const (
	// passed: its reader has moved on, or its download has failed.
	passed use = iota
	// abandoned: its reader has not come back in time.
	abandoned
	// begun: its reader has got records since it asked, and would ask again.
	begun
	// awaited: its reader has got nothing yet. Such a chunk stays, so every reader makes progress, however many there are.
	awaited
)

type chunkID struct {
	segmentID
	number int
}

// chunk is one slot of the cache. data belongs to the download until loading is false, and then does not change while
// the chunk has readers.
type chunk struct {
	id      chunkID
	data    []byte
	loading bool
	err     error
	readers int
	use     use
	at      time.Time
}

func (c *chunk) useAt(now time.Time) use {
	switch {
	case c.loading || c.readers > 0:
		return awaited
	case c.use > passed && now.Sub(c.at) > patience:
		return abandoned
	}
	return c.use
}

// chunkLimit returns how many chunks the cache may have: a quarter of the memory.
func (r *Reader) chunkLimit() int { return int(min(max(r.Memory/4/chunkSize, minChunks), maxChunks)) }

// chunkLocked returns a chunk of a segment, or nil if it has to be downloaded.
func (r *Reader) chunkLocked(seg *fsm.TieredSegment, number int) *chunk {
	c := r.chunks[chunkID{idOf(seg), number}]
	if c != nil && c.err != nil && time.Since(c.at) > failurePause {
		delete(r.chunks, c.id)
		return nil
	}
	return c
}

// requestLocked downloads the chunks from first to before end that the cache lacks. It takes the slots of chunks whose
// use is below limit. If these are too few, it does nothing and returns false.
func (r *Reader) requestLocked(seg *fsm.TieredSegment, m *manifest.Manifest, first, end int, limit use) bool {
	var missing []int
	for n := first; n < end; n++ {
		if r.chunkLocked(seg, n) == nil {
			missing = append(missing, n)
		}
	}
	if len(missing) == 0 {
		return true
	}
	// A batch that is larger than the cache must still be readable.
	for n := 0; n < len(missing) && len(r.slots) < max(r.chunkLimit(), end-first); n++ {
		r.slots = append(r.slots, new(chunk))
	}
	free := r.roomLocked(len(missing), limit, func(c *chunk) bool {
		return c.id.segmentID == idOf(seg) && c.id.number >= first && c.id.number < end && r.chunks[c.id] == c
	})
	for i, c := range free {
		if r.chunks[c.id] == c {
			delete(r.chunks, c.id)
		}
		*c = chunk{id: chunkID{idOf(seg), missing[i]}, data: c.data, loading: true, use: awaited}
		r.chunks[c.id] = c
	}
	for rest := free; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].id.number == rest[0].id.number+n {
			n++
		}
		run := rest[:n]
		r.Go(func() { r.loadChunks(seg, m, run) })
		rest = rest[n:]
	}
	return free != nil
}

// roomLocked returns count slots, or nil. Reading ahead, which has a limit below awaited, leaves half of the cache to
// the readers that have nothing.
func (r *Reader) roomLocked(count int, limit use, keep func(*chunk) bool) []*chunk {
	now := time.Now()
	var free []*chunk
	for _, c := range r.slots {
		if c.useAt(now) < limit && !keep(c) {
			free = append(free, c)
		}
	}
	if len(free) < count || limit < awaited && len(r.slots)-len(free)+count > r.chunkLimit()/2 {
		return nil
	}
	slices.SortStableFunc(free, func(a, b *chunk) int {
		if x, y := a.useAt(now), b.useAt(now); x != y {
			return int(x) - int(y)
		}
		return a.at.Compare(b.at)
	})
	return free[:count]
}

// loadChunks downloads consecutive chunks with one request, and publishes each when it is verified.
func (r *Reader) loadChunks(seg *fsm.TieredSegment, m *manifest.Manifest, run []*chunk) {
	from, _ := m.ChunkRange(run[0].id.number)
	length := min(int64(len(run))*manifest.ChunkSize, m.Size-from)
	err := r.download(seg, seg.Size-seg.Bytes+from, length, func(body io.ReadCloser, key string) error {
		for ; len(run) > 0; run = run[1:] {
			c := run[0]
			_, size := m.ChunkRange(c.id.number)
			if cap(c.data) < size {
				c.data = make([]byte, size)
			}
			c.data = c.data[:size]
			err := archive.ReadPart(body, c.data)
			if err == nil {
				err = m.VerifyChunk(c.id.number, c.data)
			}
			if err != nil {
				return fmt.Errorf("object %s: %w", key, err)
			}
			r.received.Add(uint64(size))
			r.publish(run[:1], nil)
		}
		return nil
	})
	if err != nil {
		r.publish(run, err)
	}
}

// publish ends the download of chunks. A failure is the answer for the first one. The others are requested again,
// because a damaged chunk says nothing about them.
func (r *Reader) publish(chunks []*chunk, err error) {
	r.mu.Lock()
	defer r.unlockAndWake(chunks[0].id.r)
	for i, c := range chunks {
		if c.loading, c.err, c.at = false, err, time.Now(); err != nil {
			c.use = passed
		}
		if i > 0 {
			delete(r.chunks, c.id)
		}
	}
}

// readAheadLocked requests what a reader needs after a chunk, also from the next segments.
func (r *Reader) readAheadLocked(st *fsm.State, from *fsm.TieredSegment, number int) {
	left := aheadChunks
	for seg := range st.TieredFrom(from.Range, from.Base) {
		count := int((seg.Bytes + manifest.ChunkSize - 1) / manifest.ChunkSize)
		if l, err := r.layoutLocked(seg); err == nil {
			for n := number; n < count; n = n - n%runChunks + runChunks {
				end := min(n-n%runChunks+runChunks, count)
				if end-number > left || !r.requestLocked(seg, l.manifest, n, end, begun) {
					return
				}
			}
		}
		if left, number = left-(count-number), 0; left <= 0 {
			return
		}
	}
}
