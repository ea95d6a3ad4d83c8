package batch

import (
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
)

// Check validates everything about a complete batch that is possible without decompressing it: its length, format,
// CRC32C, record count, attributes and producer fields. It refuses transactional batches and markers. The error
// wraps vtop.ErrCorruptBatch or vtop.ErrUnsupportedBatch and has the actual and the expected values. It allocates only
// for errors.
func (b Batch) Check() error {
	switch err := b.CheckUncompacted(); {
	case err != nil:
		return err
	case b.IsControl():
		return fmt.Errorf("%w: only a range's leader writes control batches (attributes %#04x)", vtop.ErrUnsupportedBatch,
			b.Attributes())
	case b.IsTransactional():
		return fmt.Errorf("%w: a transactional batch needs a transactional id (attributes %#04x)", vtop.ErrUnsupportedBatch,
			b.Attributes())
	}
	return nil
}

// CheckUncompacted is like Check, but accepts transactional batches and markers. Every batch that is appended to a log
// must pass it, unless it is imported.
func (b Batch) CheckUncompacted() error {
	if err := b.CheckStored(); err != nil {
		return err
	}
	if b.Count()-1 != b.LastOffsetDelta() {
		return b.wrongCount()
	}
	return nil
}

// CheckStored is like CheckUncompacted, but accepts a compacted batch, which has fewer records than offsets, or none.
func (b Batch) CheckStored() error {
	if len(b) < HeaderSize {
		return fmt.Errorf("%w: it has %d bytes, but the header alone needs %d", ErrTruncated, len(b), HeaderSize)
	}
	if b.Size() != len(b) {
		return fmt.Errorf("%w: the header says %d bytes, but the batch has %d", vtop.ErrCorruptBatch, b.Size(), len(b))
	}
	if b.Magic() != Magic {
		return fmt.Errorf("%w: magic is %d, must be %d", vtop.ErrUnsupportedBatch, b.Magic(), Magic)
	}
	if sum := b.ComputeCRC(); sum != b.CRC() {
		return fmt.Errorf("%w: CRC32C is %08x, but the header has %08x", vtop.ErrCorruptBatch, sum, b.CRC())
	}
	if err := b.checkCount(); err != nil {
		return err
	}
	if b.IsControl() {
		return b.checkMarker()
	}
	if b.Codec() > CodecZstd {
		return fmt.Errorf("%w: unknown codec %d: must be 0 to %d", vtop.ErrUnsupportedBatch, b.Codec(), CodecZstd)
	}
	return b.checkProducer()
}

// checkCount compares the record count with the offsets and with the size of the batch, because consumers rely on it.
func (b Batch) checkCount() error {
	count, delta := int64(b.Count()), int64(b.LastOffsetDelta())
	if count < 0 || delta < 0 || count > delta+1 {
		return b.wrongCount()
	}
	if wide := b.BaseTimestamp(); count == 0 && delta == wideDelta && (wide < wideDelta || wide > math.MaxInt64/2) {
		return fmt.Errorf("%w: a wide batch cannot have the last offset delta %d", vtop.ErrCorruptBatch, wide)
	}
	body := int64(len(b) - HeaderSize)
	if b.Codec() == CodecNone && count*minRecordSize > body || (body == 0) != (count == 0) {
		return fmt.Errorf("%w: %d records cannot be in %d bytes", vtop.ErrCorruptBatch, count, body)
	}
	return nil
}

func (b Batch) wrongCount() error {
	return fmt.Errorf("%w: record count %d does not match last offset delta %d", vtop.ErrCorruptBatch, b.Count(),
		b.LastOffsetDelta())
}

// checkProducer checks that an idempotent batch has an id, an epoch and a sequence number, none of them negative. A
// transactional batch must be idempotent.
func (b Batch) checkProducer() error {
	id, epoch, sequence := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	if id == NoProducer && !b.IsTransactional() || id >= 0 && epoch >= 0 && sequence >= 0 {
		return nil
	}
	return fmt.Errorf("%w: invalid producer id %d, epoch %d or base sequence %d", vtop.ErrCorruptBatch, id, epoch,
		sequence)
}
