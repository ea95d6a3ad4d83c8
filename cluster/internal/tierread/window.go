package tierread

import (
	"sort"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/manifest"
)

const chunkSize = manifest.ChunkSize

// window is consecutive chunks of a segment, which stay in the cache until it is closed.
type window struct {
	chunks []*chunk
	// from is the position in the segment of a batch in the first chunk, and end the position after the last chunk.
	from, end int64
}

// open returns the chunks that have arrived, from the batch with an offset up to about maxBytes later.
func (r *Reader) open(st *fsm.State, seg *fsm.TieredSegment, offset vtop.Offset, maxBytes int) (w window, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l, err := r.layoutLocked(seg)
	if err != nil {
		return w, err
	}
	m := l.manifest
	after := sort.Search(len(m.Index), func(i int) bool { return m.Index[i].Offset > offset })
	bound := m.Size // of the batch with the offset
	if w.from = m.Index[after-1].Pos; after < len(m.Index) {
		bound = m.Index[after].Pos
	}
	first, needed := int(w.from/chunkSize), int((bound-1)/chunkSize)+1
	for n := first; n < min(needed+maxBytes/chunkSize+1, len(m.Chunks)); n++ {
		c := r.chunkLocked(seg, n)
		if c != nil && c.err != nil && n < needed {
			return window{}, c.err
		} else if c == nil || c.loading || c.err != nil {
			break
		}
		w.chunks, w.end = append(w.chunks, c), int64(n)*chunkSize+int64(len(c.data))
	}
	if w.end < bound {
		r.demandLocked(seg, m, first, needed)
		return window{}, errLoading
	}
	for _, c := range w.chunks {
		c.readers++
	}
	if first == 0 || r.chunkLocked(seg, first-1) != nil { // a look at one place costs no more than that
		r.readAheadLocked(st, seg, first)
	}
	return w, nil
}

// demandLocked gets all the chunks that one read needs, or none, so that readers never wait for each other's.
func (r *Reader) demandLocked(seg *fsm.TieredSegment, m *manifest.Manifest, first, end int) {
	if !r.requestLocked(seg, m, first, end, awaited) {
		r.waiting[seg.Range] = struct{}{}
		return
	}
	for n := first; n < end; n++ {
		if c := r.chunks[chunkID{idOf(seg), n}]; c != nil && c.err == nil {
			c.use, c.at = awaited, time.Now()
		}
	}
}

// close releases a window whose reader has got the bytes up to end.
func (r *Reader) close(w window, end int64) {
	r.mu.Lock()
	for _, c := range w.chunks {
		c.readers--
		switch start := int64(c.id.number) * chunkSize; {
		case start+int64(len(c.data)) <= end:
			c.use, c.at = passed, time.Now()
		case start < end+chunkSize:
			c.use, c.at = begun, time.Now()
		}
	}
	if len(r.waiting) == 0 {
		r.mu.Unlock()
		return
	}
	r.unlockAndWake(w.chunks[0].id.r)
}

// appendTo appends the bytes of the segment from one position to another.
func (w window) appendTo(dst []byte, from, to int64) []byte {
	for from < to {
		part := w.chunks[from/chunkSize-w.from/chunkSize].data[from%chunkSize:]
		part = part[:min(int64(len(part)), to-from)]
		dst, from = append(dst, part...), from+int64(len(part))
	}
	return dst
}

// batches returns the positions around the complete batches of the window that a fetch gets.
func (w window) batches(spec vtop.FetchSpec, limit vtop.Offset) (begin, end int64) {
	var room [batch.HeaderSize]byte
	for begin, end = w.from, w.from; end+batch.HeaderSize <= w.end; {
		head := batch.Batch(w.appendTo(room[:0], end, end+batch.HeaderSize))
		next := end + int64(head.Size())
		switch {
		case head.LastOffset() < spec.Offset:
			begin = next
		case next > w.end, head.LastOffset() >= limit, next-begin > int64(spec.MaxBytes) && (end > begin || !spec.AtLeastOne):
			return begin, end
		}
		end = next
	}
	return begin, end
}
