package transport

import (
	"io"
	"sync"
	"sync/atomic"
)

// Buffers have sizes from 4 KiB to 64 MiB, each four times the previous one. The largest is maxBulk. A buffer that is
// not returned is garbage collected.
const (
	minBuffer  = 4 << 10
	bufferStep = 4
	bufferSize = 8 // 4 KiB … 64 MiB
)

// firstRead is the most that is allocated for a frame before any of it has arrived. After that, the buffer grows to at
// most bufferStep times the received size.
const firstRead = 256 << 10

type buffer struct {
	bytes []byte
	class int
	// generation changes when the buffer is returned, so that a second Release of a frame does nothing.
	generation atomic.Uint32
}

// buffers has the unused read buffers of the process.
var buffers [bufferSize]sync.Pool

func classOf(n int) int {
	class, size := 0, minBuffer
	for size < min(n, MaxFrame) {
		class, size = class+1, size*bufferStep
	}
	return class
}

func getBuffer(n int) *buffer {
	class := classOf(n)
	if b, ok := buffers[class].Get().(*buffer); ok {
		return b
	}
	size := minBuffer
	for range class {
		size *= bufferStep
	}
	if size == MaxFrame {
		size = maxBulk
	}
	return &buffer{bytes: make([]byte, size), class: class}
}

func (b *buffer) put() {
	b.generation.Add(1)
	buffers[b.class].Put(b)
}

// readBody reads n bytes, n at most maxBulk, into a pooled buffer.
func readBody(r io.Reader, n int) (*buffer, error) {
	b := getBuffer(min(n, firstRead))
	for have := 0; ; {
		want := min(n, len(b.bytes))
		if _, err := io.ReadFull(r, b.bytes[have:want]); err != nil {
			b.put()
			return nil, err
		}
		if have = want; have == n {
			return b, nil
		}
		bigger := getBuffer(min(n, have*bufferStep))
		copy(bigger.bytes, b.bytes[:have])
		b.put()
		b = bigger
	}
}
