package storage

import (
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// chunk is a piece of the write buffer. It holds complete, consecutive batches of one segment. Appends extend it
// under the log's mu until the flusher takes it; after that it is immutable. It is reference counted, so it is not
// reused while a reader has it.
type chunk struct {
	seg *segment
	// pos is the position of data in the segment's file. base is the offset of the first batch.
	pos  int64
	base vtop.Offset
	// end is the offset after the last batch.
	end  vtop.Offset
	data []byte
	// taken is true once the flusher has it.
	taken bool
	users atomic.Int32
	class int
}

func sizeOf(chunks []*chunk) (bytes int64) {
	for _, c := range chunks {
		bytes += int64(len(c.data))
	}
	return bytes
}

// Chunk sizes are powers of two from 4 KiB to 1 MiB. A larger batch gets an unpooled chunk of its exact size.
const (
	minChunkShift = 12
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
	*c = chunk{data: c.data[:0], class: class}
	p.classes[class].Put(c)
}

// writeBuffer holds the batches that a log has accepted but not synced yet, in order. The log's mu guards it.
type writeBuffer struct {
	pool *chunkPool
	// all counts the buffered bytes of all logs in the store.
	all *atomic.Int64

	chunks []*chunk
	// bytes counts the data in the chunks, plus bytes that are reserved but not copied yet.
	bytes int64
}

// admit reserves n bytes within the buffer limits (I13). The caller must follow up with put or giveBack.
func (w *writeBuffer) admit(n int, opt *Options) error {
	size := int64(n)
	if w.bytes > 0 && w.bytes+size > opt.LogBufferBytes {
		return fmt.Errorf("%w: %d bytes are waiting to be written to disk, the limit is %d", vtop.ErrOverloaded, w.bytes,
			opt.LogBufferBytes)
	}
	if total := w.all.Add(size); total > opt.StoreBufferBytes && total > size {
		w.all.Add(-size)
		return fmt.Errorf("%w: %d bytes across all ranges are waiting to be written to disk, the limit is %d",
			vtop.ErrOverloaded, total-size, opt.StoreBufferBytes)
	}
	w.bytes += size
	return nil
}

// force is like admit, but ignores the limits.
func (w *writeBuffer) force(n int) {
	w.bytes += int64(n)
	w.all.Add(int64(n))
}

// giveBack releases a reservation of n bytes.
func (w *writeBuffer) giveBack(n int64) {
	w.bytes -= n
	w.all.Add(-n)
}

// put copies an admitted batch into the buffer. The tail's size and end must not include the batch yet.
func (w *writeBuffer) put(b batch.Batch, tail *segment) {
	c := w.room(len(b), tail)
	c.data = append(c.data, b...)
	c.end = b.LastOffset() + 1
}

// room returns a chunk of the tail with room for n bytes. Each new chunk is larger than the previous one, so a busy
// log needs few chunks and an idle log holds little memory.
func (w *writeBuffer) room(n int, tail *segment) *chunk {
	size := n
	if len(w.chunks) > 0 {
		c := w.chunks[len(w.chunks)-1]
		if !c.taken && c.seg == tail && cap(c.data)-len(c.data) >= n {
			return c
		}
		size = max(n, min(4*cap(c.data), 1<<maxChunkShift))
	}
	c := w.pool.get(size)
	c.seg, c.pos, c.base, c.end = tail, tail.size, tail.end, tail.end
	w.chunks = append(w.chunks, c)
	return c
}

// find returns the chunk that contains an offset and adds a reference to it. It returns nil if no chunk does.
func (w *writeBuffer) find(o vtop.Offset) *chunk {
	for _, c := range w.chunks {
		if c.base <= o && o < c.end {
			c.users.Add(1)
			return c
		}
	}
	return nil
}

// drop removes the first n chunks, once they are durable or abandoned.
func (w *writeBuffer) drop(n int) {
	var bytes int64
	for _, c := range w.chunks[:n] {
		bytes += int64(len(c.data))
		w.pool.release(c)
	}
	w.chunks = slices.Delete(w.chunks, 0, n)
	w.giveBack(bytes)
}
