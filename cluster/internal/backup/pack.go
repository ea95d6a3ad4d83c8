package backup

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
)

const (
	// packBytes is the size at which a pack ends. It is built in memory.
	packBytes = 32 << 20
	// maxPacked is about the most that one range adds to a pack. More records are worth an object of their own.
	maxPacked = 4 << 20
	// packCommitTime limits the wait for majorities, so that one range does not hold up the others.
	packCommitTime = 2 * time.Second
)

// packCut is one range in the order for a pack. Cut.Slices has only the slice to continue from, if one exists.
type packCut struct {
	Index int32     `cbor:"1,keyasint,omitempty"`
	Cut   *cutOrder `cbor:"2,keyasint,omitempty"`
}

// packedCut answers a packCut. Unless Done is set, the range needs an order of its own, which also reports any error.
type packedCut struct {
	Done bool `cbor:"1,keyasint,omitempty"`
	// Large says that the range has too many new records for a pack.
	Large bool `cbor:"2,keyasint,omitempty"`
	// These are as in a result, but Slices has only the new ones.
	Slices []archive.Object `cbor:"3,keyasint,omitempty"`
	Epochs vtop.EpochTable  `cbor:"4,keyasint,omitempty"`
	End    vtop.Offset      `cbor:"5,keyasint,omitempty"`
}

// packer builds one pack.
type packer struct {
	*uploader
	order *order
	// data is the pack so far, and scratch the buffer for the batches of one slice.
	data, scratch []byte
}

// pack uploads the new records of the first ranges of an order as one object.
func (u *uploader) pack(ctx context.Context, o *order) (cuts []packedCut, _ error) {
	p := &packer{uploader: u, order: o}
	slicers, expected := p.prepare(ctx)
	if expected > 0 {
		if err := u.large.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer u.large.Release(1)
		p.data = make([]byte, 0, min(expected+expected/8, int64(u.shrunk(packBytes+2*maxPacked))))
	}
	for _, c := range slicers {
		if cuts = append(cuts, p.add(ctx, c)); len(p.data) >= u.shrunk(packBytes) {
			break
		}
	}
	if len(p.data) == 0 {
		return cuts, nil
	}
	return cuts, p.upload(ctx, cuts)
}

// prepare returns a slicer for each range that is ready, and nil for the others. expected estimates the pack's size.
func (p *packer) prepare(ctx context.Context) (slicers []*slicer, expected int64) {
	committed, cancel := context.WithTimeout(ctx, packCommitTime)
	defer cancel()
	slicers = make([]*slicer, len(p.order.Pack))
	parallel.For(len(slicers), len(slicers), func(i int) {
		cut := p.order.Pack[i]
		if cut.Cut == nil {
			return
		}
		c, err := p.newSlicer(committed, &order{Range: vtop.Range{Topic: p.order.Range.Topic, Index: cut.Index},
			Index: p.order.Index, Cut: cut.Cut})
		if err == nil && c.resumeForPack(ctx) {
			slicers[i] = c
		}
	})
	for _, c := range slicers {
		if c != nil && !c.isLarge() {
			expected += c.unreadBytes()
		}
	}
	return slicers, expected
}

// resumeForPack reports whether the slicer can continue exactly where its order says. It leaves the chain empty.
func (c *slicer) resumeForPack(ctx context.Context) bool {
	last := c.order.Cut.Slices
	if len(last) > 1 || len(last) == 1 && !inHistory(last[0], c.epochs, c.end) || c.small.Acquire(ctx, 1) != nil {
		return false
	}
	defer c.small.Release(1)
	if c.continueAfter(last); c.next < c.end && (c.resume(ctx) != nil || len(c.chain) != len(last)) {
		return false
	}
	c.chain, c.packing = nil, true
	return true
}

// unreadBytes estimates the size of the batches from next to end, without a read.
func (c *slicer) unreadBytes() (sum int64) {
	for _, seg := range c.log.Segments() {
		if from, end := max(seg.Base, c.next), min(seg.End, c.end); from < end {
			part := float64(c.gaps.Count(from, end)) / float64(max(c.gaps.Count(seg.Base, seg.End), 1))
			sum += 1 + int64(float64(seg.Bytes)*part)
		}
	}
	return sum
}

func (c *slicer) isLarge() bool { return c.unreadBytes() > int64(c.shrunk(maxPacked)) }

// add appends all new slices of a range to the pack, or none. c may be nil.
func (p *packer) add(ctx context.Context, c *slicer) (cut packedCut) {
	if c == nil || c.isLarge() {
		return packedCut{Large: c != nil}
	}
	start := len(p.data)
	for read := 0; c.next < c.end; read += len(p.scratch) {
		if cut.Large = read >= p.shrunk(maxPacked); cut.Large || p.addSlice(ctx, c) != nil {
			p.data = p.data[:start]
			return cut
		}
	}
	return packedCut{Done: true, Slices: c.chain, Epochs: c.epochs, End: c.end}
}

func (p *packer) addSlice(ctx context.Context, c *slicer) (err error) {
	if p.scratch, err = c.read(ctx, p.scratch[:0], p.shrunk(maxPacked)); err != nil || len(p.scratch) == 0 {
		return err
	}
	slice, h, err := c.describe(ctx, p.scratch)
	if err != nil {
		return err
	}
	if slice.End > c.order.Cut.From { // below the log start, only the producer state is needed
		p.data = slice.AppendTo(p.data, h, p.scratch)
		slice.PackSize = int64(len(p.data)) // until upload knows the size
		c.chain = append(c.chain, slice)
	}
	c.extend(slice, h.Manifest.Producers)
	return nil
}

// upload stores the pack under a new key, and completes the references to its slices.
func (p *packer) upload(ctx context.Context, cuts []packedCut) error {
	key := archive.ObjectKey{Cluster: p.Cluster(), Range: vtop.Range{Topic: p.order.Range.Topic}, Size: int64(len(p.data)),
		Index: p.order.Index, Nonce: rand.Uint64(), Slice: true, Pack: true}
	for _, cut := range cuts {
		for i := range cut.Slices {
			cut.Slices[i].Index, cut.Slices[i].Nonce, cut.Slices[i].PackSize = key.Index, key.Nonce, key.Size
		}
	}
	return p.paced(ctx, p.order, bytes.NewReader(p.data), func(source io.ReaderAt) error {
		return p.Store.Put(ctx, key.String(), key.Size, func() io.Reader { return io.NewSectionReader(source, 0, key.Size) })
	})
}
