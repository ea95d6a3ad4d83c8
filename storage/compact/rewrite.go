package compact

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// Result describes the output of a step.
type Result struct {
	// Bytes is its size, and Removed is the number of records that it no longer has.
	Bytes, Removed int64
	// Committed is the number of batches that were transactional, and stay as ordinary ones.
	Committed int64
}

// Rewrite writes the surviving records of adjacent segments to w, as one segment. Its batches cover the same offsets
// with the same epochs, without holes. A batch is stretched over the offsets of removed neighbours; where that is not
// possible, a batch without records covers them.
func Rewrite(w io.Writer, inputs []Input, keys *Keys, yield Yield) (Result, error) {
	if len(inputs) == 0 {
		return Result{}, errors.New("cannot compact an empty list of segments")
	}
	// With a partial map, a value could outlive the pass that starts the clock of its tombstone.
	if keys.Needs(keys.scanned, keys.pass.To) {
		return Result{}, fmt.Errorf("keys were scanned up to offset %d, want %d", keys.scanned, keys.pass.To)
	}
	r := rewriter{keys: keys, out: bufio.NewWriterSize(w, yieldBytes), written: inputs[0].Base, read: inputs[0].Base}
	for _, in := range inputs {
		if in.Base != r.read {
			return Result{}, fmt.Errorf("cannot merge segment %d: the previous segment ended at offset %d", in.Base, r.read)
		}
		if err := in.walk(yield, r.add); err != nil {
			return Result{}, err
		}
	}
	r.cover(r.read)
	return r.result, r.out.Flush()
}

// rewriter holds the latest surviving batch back, until it knows how far to stretch it.
type rewriter struct {
	keys   *Keys
	editor batch.Editor
	out    *bufio.Writer
	err    error // the first error of out, which repeats it on every call
	result Result

	// The offsets from written to read are not in the output yet, and all belong to epoch. If any of them has a record,
	// it is in held, which begins at written.
	written, read vtop.Offset
	epoch         vtop.Epoch
	held          batch.Batch
}

func (r *rewriter) add(b batch.Batch, aborted bool) error {
	if b.Epoch() != r.epoch {
		r.cover(b.BaseOffset())
	}
	r.epoch, r.read = b.Epoch(), b.LastOffset()+1
	switch {
	case r.read-b.BaseOffset() > batch.MaxOffsets: // cover would split a wide batch into thousands
		r.cover(b.BaseOffset())
		r.write(b)
		return r.err
	case aborted, b.IsControl() && b.BaseOffset() < r.keys.pass.Horizon:
		r.result.Removed += int64(b.Count())
		return r.err
	case b.IsControl(), r.editor.Open(b) != nil: // not stretched: that could make invalid offsets valid
		r.cover(b.BaseOffset())
		r.held = append(r.held, b...)
		r.commitHeld()
		r.cover(r.read)
		return r.err
	}
	base := b.BaseOffset()
	if len(r.held) == 0 {
		base = r.written
	}
	r.result.Removed += int64(b.Count())
	if kept := r.editor.Filter(base, r.keys.keeps); kept != nil {
		r.result.Removed -= int64(kept.Count())
		r.cover(kept.BaseOffset())
		r.held = append(r.held, kept...)
		r.commitHeld()
	}
	return r.err
}

// commitHeld makes the records of a committed transaction ordinary ones, so that they no longer depend on their marker.
func (r *rewriter) commitHeld() {
	if r.held.IsTransactional() && !r.held.IsControl() {
		r.held.SetTransactional(false)
		r.result.Committed++
	}
}

// cover writes batches for all offsets below end.
func (r *rewriter) cover(end vtop.Offset) {
	for r.written < end {
		last := r.written + min(end-r.written, batch.MaxOffsets) - 1
		if len(r.held) == 0 {
			r.write(batch.Empty(r.written, last, r.epoch))
			continue
		}
		if last > r.held.LastOffset() {
			r.held.SetLastOffset(last)
		}
		r.write(r.held)
		r.held = r.held[:0]
	}
}

func (r *rewriter) write(b batch.Batch) {
	_, r.err = r.out.Write(b)
	r.written = b.LastOffset() + 1
	r.result.Bytes += int64(len(b))
}
