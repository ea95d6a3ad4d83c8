package kafka

import (
	"math/bits"
	"sync"
)

// buffer is pooled memory. Its owner must return it to the pool exactly once, and not use it afterwards.
type buffer struct{ b []byte }

// Pooled sizes are the powers of two from 4 KiB to 32 MiB; larger ones are left to the garbage collector.
const (
	minClass = 12
	maxClass = 25
)

// bufferPool keeps buffers by size class. The zero value is ready.
type bufferPool struct {
	classes [maxClass - minClass + 1]sync.Pool
}

// get returns an empty buffer with room for n bytes or more.
func (p *bufferPool) get(n int) *buffer {
	class := max(bits.Len(uint(max(n, 1)-1)), minClass)
	if class > maxClass {
		return &buffer{make([]byte, 0, n)}
	}
	if b, ok := p.classes[class-minClass].Get().(*buffer); ok {
		b.b = b.b[:0]
		return b
	}
	return &buffer{make([]byte, 0, 1<<class)}
}

// put returns b to the pool. A buffer that append has grown goes to the largest size class that it can serve.
func (p *bufferPool) put(b *buffer) {
	if b == nil {
		return
	}
	class := bits.Len(uint(cap(b.b))) - 1 // rounds down
	if class < minClass || class > maxClass {
		return
	}
	p.classes[class-minClass].Put(b)
}

// grow returns a buffer with the contents of b and a capacity of at least n. That is b itself if it is large enough.
func (p *bufferPool) grow(b *buffer, n int) *buffer {
	if cap(b.b) >= n {
		return b
	}
	bigger := p.get(n)
	bigger.b = append(bigger.b, b.b...)
	p.put(b)
	return bigger
}
