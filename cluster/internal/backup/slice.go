package backup

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

const (
	// sliceBytes is the size at which a slice ends. It is built in memory, in reads of readBytes.
	sliceBytes, readBytes = 16 << 20, 1 << 20
	// mergeSlices small slices are uploaded again as one, if they have at most mergeBytes together.
	mergeSlices, mergeBytes = 16, 8 << 20
	// commitTime limits the wait for a majority.
	commitTime = 10 * time.Second
)

// cutOrder asks for the records of a range above its catalogue, up to the point's cut. The offsets and decisions are
// those of the point's metadata.
type cutOrder struct {
	// From is the end of the catalogue if Sealed is true, and otherwise the log start.
	From   vtop.Offset     `cbor:"1,keyasint,omitempty"`
	Sealed bool            `cbor:"2,keyasint,omitempty"`
	Floor  vtop.Offset     `cbor:"3,keyasint,omitempty"`
	Due    []fsm.DueMarker `cbor:"4,keyasint,omitempty"`
	// Slices are those of the previous point that the store still has.
	Slices []archive.Object `cbor:"5,keyasint,omitempty"`
}

// endsAt reports whether a batch is the commit marker of a transaction that was decided after the point began. The
// marker of an earlier decision is below the floor, or still due.
func (c *cutOrder) endsAt(b batch.Batch) bool {
	if !b.IsControl() || b.BaseOffset() < c.Floor {
		return false
	}
	m := b.Marker()
	return m.Commit && !slices.ContainsFunc(c.Due, func(due fsm.DueMarker) bool { return archive.MarkerOf(due) == m })
}

// reusable returns the slices that continue the catalogue, and are still part of the range's history (I5).
func (c *cutOrder) reusable(epochs vtop.EpochTable, end vtop.Offset) (chain []archive.Object) {
	next := c.From
	for _, slice := range c.Slices {
		if slice.End <= c.From {
			continue
		}
		follows := slice.Base == next || len(chain) == 0 && !c.Sealed && slice.Base < next
		if owner, _ := epochs.At(slice.End - 1); !follows || owner != slice.SliceEpoch || slice.End > end {
			break
		}
		chain, next = append(chain, slice), slice.End
	}
	return chain
}

// withoutSmallTail drops the last slices if they are many and small, so that they are merged with the next one.
func withoutSmallTail(chain []archive.Object) []archive.Object {
	keep := len(chain)
	for bytes := int64(0); keep > 0 && bytes+chain[keep-1].Bytes <= mergeBytes; keep-- {
		bytes += chain[keep-1].Bytes
	}
	if len(chain)-keep < mergeSlices {
		return chain
	}
	return chain[:keep]
}

// cut uploads the records that the point needs in addition to the catalogue.
func (s *Service) cut(ctx context.Context, o *order, res *result) error {
	commit, cancel := context.WithTimeout(ctx, commitTime)
	defer cancel()
	log, end, err := s.Engine.Committed(commit, o.Range)
	if err != nil {
		return err
	}
	rg, ok := s.Machine.State().Range(o.Range)
	if !ok || end < o.Cut.Floor {
		return fmt.Errorf("%w: the log ends at offset %d, below %d", errGone, end, o.Cut.Floor)
	}
	c := &slicer{Service: s, order: o, log: log, next: o.Cut.From, end: end, chain: o.Cut.reusable(rg.Epochs, end)}
	if n := len(c.chain); n > 0 {
		c.next = c.chain[n-1].End
	}
	if c.next < c.end {
		if err := c.run(ctx); err != nil {
			return err
		}
	}
	res.End, res.Epochs = c.next, rg.Epochs
	res.Objects = slices.DeleteFunc(c.chain, func(slice archive.Object) bool { return slice.End <= o.Cut.From })
	return nil
}

// slicer adds slices to a chain.
type slicer struct {
	*Service
	order *order
	log   *storage.Log
	chain []archive.Object
	// next is the first offset that the chain lacks, and before the producer state there. end is where to stop.
	next, end vtop.Offset
	before    []byte
}

func (c *slicer) run(ctx context.Context) error {
	if err := c.uploads.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.uploads.Release(1)
	if err := c.resume(ctx); err != nil {
		return err
	}
	var data []byte
	for c.next < c.end {
		var err error
		if data, err = c.read(data[:0]); err != nil || len(data) == 0 {
			return err
		}
		if err := c.upload(ctx, data); err != nil {
			return err
		}
	}
	return nil
}

// resume finds the offset and the producer state with which the next slice begins.
func (c *slicer) resume(ctx context.Context) (err error) {
	for c.chain = withoutSmallTail(c.chain); len(c.chain) > 0; c.chain = c.chain[:len(c.chain)-1] {
		last := c.chain[len(c.chain)-1]
		h, err := archive.ReadHeader(ctx, c.store, last.Key(c.cluster(), c.order.Range), last)
		if err == nil {
			c.next, c.before = last.End, h.Manifest.Producers
			return nil
		}
		if !archive.Lost(err) {
			return storeFailed(err)
		}
	}
	if c.next = c.order.Cut.From; !c.order.Cut.Sealed {
		for _, seg := range c.log.Segments() {
			if seg.Base <= c.order.Cut.From {
				c.next = seg.Base
			}
		}
	}
	c.before, err = c.log.ProducersAt(c.next)
	return err
}

// read appends the batches of the next slice to data. A slice never spans two segments, so it can stay in the chain
// when the first is sealed. read lowers end when it finds the cut.
func (c *slicer) read(data []byte) ([]byte, error) {
	first := vtop.Offset(-1)
	for at := c.next; at < c.end && len(data) < sliceBytes; {
		if len(data) > readBytes/2 { // probably a large slice, whose batches are then read into their place
			data = slices.Grow(data, sliceBytes+2*readBytes-len(data))
		}
		batches, next, segment, err := c.log.ReadPeer(at, readBytes, c.end, data[len(data):])
		switch {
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
	state, err := producers.Decode(c.Disk.ProducerLimits(), c.before)
	if err != nil {
		return err
	}
	var aborts []producers.Abort
	for rest := batch.Batch(data); len(rest) > 0; rest = rest[rest.Size():] {
		if abort, aborted := state.Apply(rest[:rest.Size()]); aborted {
			aborts = append(aborts, abort)
		}
	}
	m, err := manifest.ComputeIndexed(bytes.NewReader(data), int64(len(data)), c.next, state.EncodeWith(aborts))
	if err != nil {
		return err
	}
	slice := archive.Object{
		RestoredSegment: fsm.RestoredSegment{Base: m.Base, End: m.End, Bytes: m.Size, Root: m.Root},
		Index:           c.order.Index, Nonce: rand.Uint64(), SliceEpoch: m.Runs[len(m.Runs)-1].Epoch,
	}
	slice.Size, err = archive.WriteObject(ctx, c.store, slice.Key(c.cluster(), c.order.Range),
		archive.Header{Manifest: m, Before: c.before}, paced{ctx, c.pacer, bytes.NewReader(data)})
	c.chain, c.next, c.before = append(c.chain, slice), m.End, m.Producers
	return storeFailed(err)
}
