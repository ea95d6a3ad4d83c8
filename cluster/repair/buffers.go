package repair

import "context"

// buffers limits the memory of all transfers to a fixed number of chunks, which are allocated on first use.
type buffers struct{ free chan []byte }

func newBuffers(n int) *buffers {
	b := &buffers{free: make(chan []byte, n)}
	for range n {
		b.free <- nil
	}
	return b
}

// get waits for a buffer of chunkSize bytes.
func (b *buffers) get(ctx context.Context) ([]byte, error) {
	select {
	case buf := <-b.free:
		if buf == nil {
			buf = make([]byte, chunkSize)
		}
		return buf, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// put returns a buffer for reuse.
func (b *buffers) put(buf []byte) { b.free <- buf }

// drop frees the memory of all unused buffers.
func (b *buffers) drop() {
	for range cap(b.free) {
		select {
		case <-b.free:
			b.free <- nil
		default:
			return
		}
	}
}
