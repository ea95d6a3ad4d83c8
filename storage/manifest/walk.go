package manifest

import (
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// MaxBatch is the largest batch that a segment may hold, in bytes. It is the upper limit of max.message.bytes.
const MaxBatch = 64 << 20

// Walked describes the valid batches that Walk found.
type Walked struct {
	// End is the offset after the last valid record, or the base if no record is valid.
	End vtop.Offset
	// Size is the total size of the valid batches in bytes.
	Size int64
	// Batches is their number.
	Batches int64
	// Runs are their epochs.
	Runs []vtop.EpochRun
}

// BadBatch describes the first invalid batch in a file. It matches vtop.ErrDamaged.
type BadBatch struct {
	// Pos is the byte position in the file, and Offset is the record offset expected there.
	Pos    int64
	Offset vtop.Offset
	Err    error
}

// Error implements error.
func (b *BadBatch) Error() string {
	return fmt.Sprintf("damaged data at byte %d (expected offset %d): %v", b.Pos, b.Offset, b.Err)
}

// Is makes errors.Is(err, vtop.ErrDamaged) true.
func (b *BadBatch) Is(target error) bool { return target == vtop.ErrDamaged }

// Unwrap returns the cause.
func (b *BadBatch) Unwrap() error { return b.Err }

// Walk scans a segment of size bytes. It runs batch.CheckStored, including the CRC32C, on each batch, and checks that
// offsets are contiguous from base and that epochs never decrease. It passes each valid batch to fn, which may be nil
// and must not retain the batch.
//
// Walk stops at an error from fn, at a read error, or at the first invalid batch (*BadBatch). Walked always describes
// the valid part. Every byte is read once, and memory use is limited to one chunk plus the largest batch.
func Walk(r io.ReaderAt, size int64, base vtop.Offset, fn func(pos int64, b batch.Batch) error) (Walked, error) {
	return walk(&window{r: r, size: size}, base, fn)
}

func walk(w *window, base vtop.Offset, fn func(pos int64, b batch.Batch) error) (Walked, error) {
	found := Walked{End: base}
	for found.Size < w.size {
		b, err := nextBatch(w)
		if err == nil {
			err = found.follows(b)
		}
		if w.failed != nil {
			return found, w.failed
		}
		if err != nil {
			return found, &BadBatch{Pos: found.Size, Offset: found.End, Err: err}
		}
		if fn != nil {
			if err := fn(found.Size, b); err != nil {
				return found, err
			}
		}
		found.take(b)
		w.drop(len(b))
	}
	return found, nil
}

// nextBatch parses and checks the batch at the front of the window.
func nextBatch(w *window) (batch.Batch, error) {
	size, err := batch.PeekSize(w.peek(batch.LengthEnd))
	if err != nil {
		return nil, err
	}
	if size > MaxBatch {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", vtop.ErrBatchTooLarge, size, MaxBatch)
	}
	if left := w.left(); int64(size) > left {
		return nil, fmt.Errorf("%w: %d bytes of %d", batch.ErrTruncated, left, size)
	}
	b, _, err := batch.Parse(w.peek(size), 0)
	if err != nil {
		return nil, err
	}
	return b, b.CheckStored()
}

// follows checks that a batch continues the offsets and epochs of the previous one (I9).
func (f *Walked) follows(b batch.Batch) error {
	if b.BaseOffset() != f.End {
		return fmt.Errorf("%w: batch has offset %d", vtop.ErrCorruptBatch, b.BaseOffset())
	}
	last := vtop.NoEpoch
	if n := len(f.Runs); n > 0 {
		last = f.Runs[n-1].Epoch
	}
	if b.Epoch() <= vtop.NoEpoch || b.Epoch() < last {
		return fmt.Errorf("%w: batch has epoch %d after epoch %d", vtop.ErrCorruptBatch, b.Epoch(), last)
	}
	if b.LastOffset()+1 <= b.BaseOffset() {
		return fmt.Errorf("%w: offsets from %d overflow", vtop.ErrCorruptBatch, b.BaseOffset())
	}
	return nil
}

func (f *Walked) take(b batch.Batch) {
	if n := len(f.Runs); n == 0 || f.Runs[n-1].Epoch != b.Epoch() {
		f.Runs = append(f.Runs, vtop.EpochRun{Epoch: b.Epoch(), Start: b.BaseOffset()})
	}
	f.End = b.LastOffset() + 1
	f.Size += int64(len(b))
	f.Batches++
}

// window is a sliding view of a file that is read once, sequentially, a chunk at a time.
type window struct {
	r    io.ReaderAt
	size int64
	// chunk, if set, gets every chunk in order.
	chunk func([]byte)

	read   int64 // bytes read from the file
	store  []byte
	shown  []byte // the tail of store that was not dropped
	failed error  // the first read error
}

// left is the number of bytes from the front of the window to the end of the file.
func (w *window) left() int64 { return w.size - w.read + int64(len(w.shown)) }

// peek returns the next n bytes, or fewer at the end of the file.
func (w *window) peek(n int) []byte {
	for len(w.shown) < n && w.read < w.size && w.failed == nil {
		w.fill()
	}
	return w.shown[:min(n, len(w.shown))]
}

// drop consumes n bytes that peek has returned.
func (w *window) drop(n int) { w.shown = w.shown[n:] }

// fill reads the next chunk.
func (w *window) fill() {
	n := int(min(ChunkSize, w.size-w.read))
	have := len(w.shown)
	if cap(w.store) < have+n {
		room := min(2*have+ChunkSize+ChunkSize/4, int(w.left())) // don't overallocate for a small file
		w.store = make([]byte, have+n, room)
	}
	w.store = w.store[:have+n]
	copy(w.store, w.shown) // move to the front; copy handles the overlap
	if err := readFull(w.r, w.store[have:], w.read); err != nil {
		w.shown = w.store[:have]
		w.failed = fmt.Errorf("read %d bytes at %d: %w", n, w.read, err)
		return
	}
	if w.chunk != nil {
		w.chunk(w.store[have:])
	}
	w.read += int64(n)
	w.shown = w.store
}

// readFull fills p, and returns an error if the file ends first.
func readFull(r io.ReaderAt, p []byte, off int64) error {
	n, err := r.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
