package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

const (
	// sliceBytes is the size at which a slice ends. It is built in memory, in reads of readBytes.
	sliceBytes, readBytes = 32 << 20, 1 << 20
	// cheapPass divides the bytes that count for the rate limit when a slice is read or hashed.
	cheapPass = 4
	// mergeSlices small slices are uploaded again as one, if they have at most mergeBytes together.
	mergeSlices, mergeBytes = 16, 8 << 20
	// mergeSlicesWithPacks replaces mergeSlices. With packs, most such slices have been uploaded twice already.
	mergeSlicesWithPacks = 128
)

// shrunk returns a limit on a size, which tests can lower.
func (c *Config) shrunk(bytes int) int { return max(bytes/max(c.Shrink, 1), 1) }

type sliceBuffer [sliceBytes + 2*readBytes]byte

var sliceBuffers = sync.Pool{New: func() any { return new(sliceBuffer) }}

// slicer adds slices to a chain.
type slicer struct {
	*uploader
	order *order
	log   *storage.Log
	// epochs is the range's table.
	epochs vtop.EpochTable
	gaps   gap.List
	chain  []archive.Object
	// next is the first offset that the chain lacks, and before the producer state there. end is where to stop.
	next, end vtop.Offset
	before    []byte
	// buffer is nil until a slice is large. It counts as one of the large uploads.
	buffer *sliceBuffer
	// packing is set if the slices go into a pack, which counts as one of the large uploads itself.
	packing bool
}

// continueAfter starts the chain with slices that the store has.
func (c *slicer) continueAfter(chain []archive.Object) {
	if c.chain = chain; len(chain) > 0 {
		c.next = chain[len(chain)-1].End
	}
}

// slices returns the chain without the slices that only gave a producer state.
func (c *slicer) slices() []archive.Object {
	return slices.DeleteFunc(c.chain, func(slice archive.Object) bool { return slice.End <= c.order.Cut.From })
}

func (c *slicer) run(ctx context.Context) error {
	if err := c.small.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.release()
	if err := c.resume(ctx); err != nil {
		return err
	}
	var data []byte
	for c.next < c.end {
		var err error
		if data, err = c.read(ctx, data[:0], c.shrunk(sliceBytes)); err != nil || len(data) == 0 {
			return err
		}
		if err := c.upload(ctx, data); err != nil {
			return err
		}
	}
	return nil
}

func (c *slicer) release() {
	c.small.Release(1)
	if c.buffer != nil {
		sliceBuffers.Put(c.buffer)
		c.large.Release(1)
	}
}

// resume finds the offset and the producer state with which the next slice begins.
func (c *slicer) resume(ctx context.Context) (err error) {
	for c.chain = c.withoutSmallTail(c.chain); len(c.chain) > 0; c.chain = c.chain[:len(c.chain)-1] {
		last := c.chain[len(c.chain)-1]
		if state, ok := c.states.after(c.order.Range, last); ok {
			c.next, c.before = last.End, state
			return nil
		}
		h, err := archive.ReadHeader(ctx, c.Store, last.Key(c.Cluster(), c.order.Range), last)
		if err == nil {
			c.extend(last, bytes.Clone(h.Manifest.Producers))
			return nil
		}
		if !archive.Lost(err) {
			return storeError{err}
		}
	}
	if c.next = c.order.Cut.From; !c.order.Cut.Sealed {
		for _, seg := range c.log.Segments() {
			if seg.Base <= c.order.Cut.From {
				c.next = seg.Base
			}
		}
	}
	c.before, err = producersAt(c.log, c.next)
	return err
}

// extend moves on to the end of a slice, which has a producer state.
func (c *slicer) extend(slice archive.Object, state []byte) {
	c.next, c.before = slice.End, state
	c.states.put(c.order.Range, slice, state)
}

// read appends the batches of the next slice to data, until that has limit bytes. A slice never spans two segments, so
// it can stay in the chain when the first is sealed. read lowers end when it finds the cut.
func (c *slicer) read(ctx context.Context, data []byte, limit int) ([]byte, error) {
	first := vtop.Offset(-1)
	for at := c.next; at < c.end && len(data) < limit; {
		if len(data) > readBytes/2 && c.buffer == nil && !c.packing { // from now on, batches are read into their place
			if err := c.large.Acquire(ctx, 1); err != nil {
				return nil, err
			}
			c.buffer = sliceBuffers.Get().(*sliceBuffer)
			data = append(c.buffer[:0], data...)
		}
		batches, next, segment, err := c.log.ReadPeer(at, c.shrunk(readBytes), c.end, data[len(data):])
		switch err = cmp.Or(err, c.yield(ctx, len(batches)/cheapPass)); {
		case err != nil:
			return nil, err
		case len(batches) == 0 || batch.Batch(batches).BaseOffset() != at:
			return nil, fmt.Errorf("%w: no batch begins at offset %d", errGone, at)
		case first >= 0 && segment != first:
			return data, nil
		}
		for rest := batch.Batch(batches); len(rest) > 0; rest = rest[rest.Size():] {
			if c.order.Cut.endsAt(rest[:rest.Size()]) {
				c.end = rest.BaseOffset()
				return append(data, batches[:len(batches)-len(rest)]...), nil
			}
		}
		data, at, first = append(data, batches...), next, segment
	}
	return data, nil
}

// upload stores the batches that begin at next as a segment of their own.
func (c *slicer) upload(ctx context.Context, data []byte) error {
	slice, h, err := c.describe(ctx, data)
	if err == nil && slice.End > c.order.Cut.From { // below the log start, only the producer state is needed
		slice, err = c.write(ctx, c.order, slice, h, bytes.NewReader(data))
	}
	if err == nil {
		c.chain = append(c.chain, slice)
		c.extend(slice, h.Manifest.Producers)
	}
	return err
}

// describe returns the header of the batches that begin at next, and their reference without a key.
func (c *slicer) describe(ctx context.Context, data []byte) (archive.Object, archive.Header, error) {
	state, err := producers.Decode(c.Disk.ProducerLimits(), c.before)
	if err != nil {
		return archive.Object{}, archive.Header{}, err
	}
	var aborts []producers.Abort
	for rest := batch.Batch(data); len(rest) > 0; rest = rest[rest.Size():] {
		if abort, aborted := state.Apply(rest[:rest.Size()]); aborted {
			aborts = append(aborts, abort)
		}
	}
	source := &pacedReader{data: bytes.NewReader(data), yield: func(n int) error { return c.yield(ctx, n/cheapPass) }}
	m, err := manifest.ComputeIndexed(source, int64(len(data)), c.next, state.EncodeWith(aborts))
	if err != nil {
		return archive.Object{}, archive.Header{}, err
	}
	slice := archive.Object{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root, SliceEpoch: m.Runs[len(m.Runs)-1].Epoch}
	return slice, archive.Header{Manifest: m, Before: c.before}, nil
}

// withoutSmallTail drops the last slices if they are many and small, so that they are merged with the next one.
func (c *Config) withoutSmallTail(chain []archive.Object) []archive.Object {
	keep := len(chain)
	for bytes := int64(0); keep > 0 && bytes+chain[keep-1].Bytes <= int64(c.shrunk(mergeBytes)); keep-- {
		bytes += chain[keep-1].Bytes
	}
	least := mergeSlices
	if feature.Enabled(feature.Packs, c.Machine.State().Cluster().Level) {
		least = mergeSlicesWithPacks
	}
	if len(chain)-keep < least {
		return chain
	}
	return chain[:keep]
}
