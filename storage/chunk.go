package storage

import (
	"math/bits"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
)

// chunk is a piece of the write buffer. It holds complete, consecutive batches of one segment. Appends extend it under
// the log's mu, but never change its bytes, so copies of its slices stay valid without the lock. It is reference
// counted, so it is not reused while a reader has it.
type chunk struct {
	seg *segment
	// pos is the position of data in the segment's file. base is the offset of the first batch.
	pos  int64
	base vtop.Offset
	// end is the offset after the last batch.
	end     vtop.Offset
	data    []byte
	batches batchEnds
	// closed is true once the chunk takes no more batches.
	closed bool
	users  atomic.Int32
	class  int
}

// batchEnd is the offset after a batch, and the length of the chunk's data up to there.
type batchEnd struct {
	offset vtop.Offset
	length int
}

type batchEnds []batchEnd

// below returns the number of batches that are completely below an offset, and their size.
func (ends batchEnds) below(o vtop.Offset) (n, bytes int) {
	if n = sort.Search(len(ends), func(i int) bool { return ends[i].offset > o }); n == 0 {
		return 0, 0
	}
	return n, ends[n-1].length
}

// cut removes the batches from an offset on. It closes the chunk, because a reader may still have their bytes.
func (c *chunk) cut(at vtop.Offset) {
	n, bytes := c.batches.below(at)
	c.data, c.batches, c.end, c.closed = c.data[:bytes], c.batches[:n], at, true
}

// extent is some bytes of a chunk, and their place in a segment's file.
type extent struct {
	seg  *segment
	pos  int64
	data []byte
}

func (e extent) end() int64 { return e.pos + int64(len(e.data)) }

// between returns the part of the chunk between two positions of its file, which may be empty.
func (c *chunk) between(from, to int64) extent {
	within := func(pos int64) int64 { return min(max(pos-c.pos, 0), int64(len(c.data))) }
	return extent{c.seg, c.pos + within(from), c.data[within(from):within(to)]}
}

func sizeOf(extents []extent) (bytes int64) {
	for _, e := range extents {
		bytes += int64(len(e.data))
	}
	return bytes
}

// Chunk sizes are powers of two from 256 bytes to 1 MiB. A larger batch gets an unpooled chunk of its exact size.
const (
	minChunkShift = 8
	maxChunkShift = 20
	unpooled      = -1
)

// chunkPool reuses chunks. The limits of the write buffers bound its size.
type chunkPool struct {
	classes [maxChunkShift - minChunkShift + 1]sync.Pool
}

// get returns an empty chunk with room for at least n bytes and a reference count of one.
func (p *chunkPool) get(n int) *chunk {
	class := max(bits.Len(uint(n-1)), minChunkShift) - minChunkShift
	var c *chunk
	if class >= len(p.classes) {
		c = &chunk{data: make([]byte, 0, n), class: unpooled}
	} else if c, _ = p.classes[class].Get().(*chunk); c == nil {
		c = &chunk{data: make([]byte, 0, 1<<(class+minChunkShift)), class: class}
	}
	c.users.Store(1)
	return c
}

// release drops one reference. Dropping the last one returns the chunk to the pool.
func (p *chunkPool) release(c *chunk) {
	if c.users.Add(-1) > 0 || c.class == unpooled {
		return
	}
	class := c.class
	*c = chunk{data: c.data[:0], batches: c.batches[:0], class: class}
	p.classes[class].Put(c)
}
