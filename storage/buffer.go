package storage

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// writeBuffer holds the batches that are not synced in their segment files yet, in order. The first of them may be
// journaled: durable, but only in the write journal, whose size limits them (I13). The others are pending. The log's mu
// guards the buffer.
type writeBuffer struct {
	pool *chunkPool
	// all counts the pending bytes of all logs in the store.
	all *atomic.Int64

	chunks []*chunk
	// bytes counts the pending data, plus bytes that are reserved but not copied yet.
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
	c.batches = append(c.batches, batchEnd{c.end, len(c.data)})
}

// room returns a chunk of the tail with room for n bytes. Each new chunk is larger than the previous one, so a busy
// log needs few chunks and an idle log holds little memory.
func (w *writeBuffer) room(n int, tail *segment) *chunk {
	size := n
	if len(w.chunks) > 0 {
		c := w.chunks[len(w.chunks)-1]
		if !c.closed && c.seg == tail && cap(c.data)-len(c.data) >= n {
			return c
		}
		size = max(n, min(2*cap(c.data), maxSmallRound), int(min(w.bytes, 1<<maxChunkShift)))
	}
	c := w.pool.get(size)
	c.seg, c.pos, c.base, c.end = tail, tail.size, tail.end, tail.end
	w.chunks = append(w.chunks, c)
	return c
}

// find returns the chunk that contains an offset and adds a reference to it. It returns nil if no chunk does.
func (w *writeBuffer) find(o vtop.Offset) *chunk {
	if rest := w.from(o); len(rest) > 0 && rest[0].base <= o {
		rest[0].users.Add(1)
		return rest[0]
	}
	return nil
}

// from returns the chunks that end above an offset. It searches from the end, where most readers are.
func (w *writeBuffer) from(o vtop.Offset) []*chunk {
	i := len(w.chunks)
	for i > 0 && w.chunks[i-1].end > o {
		if i--; w.chunks[i].base <= o {
			break
		}
	}
	return w.chunks[i:]
}

// fileEnd returns the position up to which readers use a segment's file, and the offset with which the buffer
// continues there, or 0.
func (w *writeBuffer) fileEnd(s *segment) (pos int64, rest vtop.Offset) {
	if len(w.chunks) > 0 && w.chunks[0].seg == s {
		return w.chunks[0].pos, w.chunks[0].base
	}
	return s.durable, 0
}

// journaled appends the bytes that are durable only in the write journal. They all belong to one segment.
func (w *writeBuffer) journaled(out []extent) []extent {
	for _, c := range w.chunks {
		if e := c.between(c.seg.synced, c.seg.durable); len(e.data) > 0 {
			out = append(out, e)
		}
	}
	return out
}

// takeAll appends all bytes that are not synced in their files. It closes the chunks, so that the sync frees them.
func (w *writeBuffer) takeAll(out []extent) []extent {
	for _, c := range w.chunks {
		c.closed = true
		out = append(out, c.between(c.seg.synced, c.seg.size))
	}
	return out
}

// dropSynced removes the chunks that are completely synced in their files.
func (w *writeBuffer) dropSynced() {
	w.dropIf(func(c *chunk) bool { return c.pos+int64(len(c.data)) <= c.seg.synced })
}

// dropPending abandons the batches that are not durable.
func (w *writeBuffer) dropPending(durable vtop.Offset) {
	w.dropIf(func(c *chunk) bool { return c.base >= durable })
	for _, c := range w.from(durable) {
		c.cut(durable)
	}
	w.giveBack(w.bytes)
}

// dropAll empties the buffer.
func (w *writeBuffer) dropAll() { w.dropPending(0) }

func (w *writeBuffer) dropIf(drop func(*chunk) bool) {
	w.chunks = slices.DeleteFunc(w.chunks, func(c *chunk) bool {
		dropped := drop(c)
		if dropped {
			w.pool.release(c)
		}
		return dropped
	})
}
