// Package pace limits the rate of background reads, so that they leave disk bandwidth for clients.
package pace

import (
	"context"
	"io"
	"time"

	"github.com/vtop-log/vtop/internal/base/bytelimit"
	"github.com/vtop-log/vtop/wait"
)

// Pacer limits reads to a number of bytes per second. It belongs to one goroutine.
type Pacer struct {
	rate   float64
	bucket bytelimit.Bucket
}

// New returns a Pacer. A rate of 0 or less means no limit.
func New(bytesPerSecond int64) *Pacer {
	return &Pacer{rate: float64(bytesPerSecond), bucket: bytelimit.Bucket{At: time.Now()}}
}

// Take waits until n more bytes may be read, or until ctx ends. At most one second of unused allowance carries over.
func (p *Pacer) Take(ctx context.Context, n int) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if p.rate <= 0 {
		return nil
	}
	if pause := p.due(n, time.Now()); pause > 0 {
		return wait.Sleep(ctx, pause)
	}
	return nil
}

// due accounts for n bytes and returns how long the caller must wait.
func (p *Pacer) due(n int, now time.Time) time.Duration { return p.bucket.Take(n, p.rate, p.rate, now) }

// Reader returns a reader that reads from r at this rate and fails once ctx ends.
func (p *Pacer) Reader(ctx context.Context, r io.ReaderAt) io.ReaderAt { return reader{ctx, p, r} }

type reader struct {
	ctx  context.Context
	pace *Pacer
	io.ReaderAt
}

func (r reader) ReadAt(p []byte, off int64) (int, error) {
	if err := r.pace.Take(r.ctx, len(p)); err != nil {
		return 0, err
	}
	return r.ReaderAt.ReadAt(p, off)
}
