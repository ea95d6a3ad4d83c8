package batch

import (
	"context"
	"errors"
	"runtime"
	"weak"

	"github.com/vtop-log/vtop"
)

// A small batch can take long to decompress, and can need a large window. So batches take turns in two lanes, however
// many clients are connected (I13). Each batch starts in the quick lane, where it gets the small window and time in
// proportion to its size. A batch that needs more starts again in the slow lane, where it delays only others like it.
var (
	quickLane = newLane(min(max(runtime.GOMAXPROCS(0), 2), 8))
	slowLane  = newLane(1)
)

// A batch may expand to maxRatio times its size. Smaller batches may still expand to quickBytes in the quick lane, and
// to slowBytes in the slow one.
const (
	maxRatio   = 32
	quickBytes = 4 << 20
	slowBytes  = 256 << 20
)

// expandedLimit returns how many bytes the records of a batch may have.
func (b Batch) expandedLimit() int64 { return max(slowBytes, maxRatio*int64(len(b))) }

type coders struct {
	decompressor
	compressor
}

// lane has one element for each free turn. The garbage collector frees the memory of coders that are not in use.
type lane chan weak.Pointer[coders]

func newLane(turns int) lane {
	l := make(lane, turns)
	for range turns {
		l <- weak.Pointer[coders]{}
	}
	return l
}

func (l lane) run(ctx context.Context, work func(*coders) error) error {
	var turn weak.Pointer[coders]
	select {
	case turn = <-l:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	c := turn.Value()
	if c == nil {
		c = new(coders)
		turn = weak.Make(c)
	}
	defer func() { l <- turn }()
	return work(c)
}

// inTurn calls work with a scanner for the batch, whose records may have limit bytes. It calls work again if the batch
// needs more time or memory than it had. slow, unless it is nil, is called before the wait for the slow lane.
func (b Batch) inTurn(ctx context.Context, limit int64, slow func(), work func(*coders, scanner) error) error {
	attempt := func(c *coders, limit int64, window int) error {
		if b.Codec() == CodecNone {
			return work(c, scanPlain(b, b[HeaderSize:]))
		}
		return work(c, c.scan(b, limit, window))
	}
	quick := min(limit, max(quickBytes, maxRatio*int64(len(b))))
	err := quickLane.run(ctx, func(c *coders) error { return attempt(c, quick, smallWindow) })
	if !errors.Is(err, vtop.ErrBatchTooLarge) {
		return err
	}
	if slow != nil {
		slow()
	}
	return slowLane.run(ctx, func(c *coders) error {
		return withEitherWindow(func(window int) error { return attempt(c, limit, window) })
	})
}
