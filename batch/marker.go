package batch

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
)

// Marker ends a producer's transaction in one range. It is stored as a control batch with one record, which consumers
// read but don't return to the application.
type Marker struct {
	ProducerID    int64
	ProducerEpoch int16
	// Number counts the producer's transactions, modulo 2^31. It is stored in Kafka's field for the coordinator epoch.
	Number int32
	// Commit is false for an abort.
	Commit bool
}

// markerRecord is the record of an abort marker with the number 0. Its key has a version and a type, and its value a
// version and the number.
const markerRecord = "\x20\x00\x00\x00" + "\x08\x00\x00\x00\x00" + "\x0c\x00\x00\x00\x00\x00\x00" + "\x00"

const (
	// MarkerSize is the size in bytes of a marker's batch.
	MarkerSize = HeaderSize + len(markerRecord)
	// offMarkerType is the byte that is 0 for an abort and 1 for a commit.
	offMarkerType   = HeaderSize + 8
	offMarkerNumber = HeaderSize + 12
)

// Batch returns the marker's batch, with a time in milliseconds since 1970.
func (m Marker) Batch(ms int64) Batch {
	b := make(Batch, MarkerSize)
	b[offMagic] = Magic
	binary.BigEndian.PutUint16(b[offAttributes:], maskTransactional|maskControl)
	binary.BigEndian.PutUint64(b[offBaseTimestamp:], uint64(ms))
	binary.BigEndian.PutUint64(b[offMaxTimestamp:], uint64(ms))
	binary.BigEndian.PutUint64(b[offProducerID:], uint64(m.ProducerID))
	binary.BigEndian.PutUint16(b[offProducerEpoch:], uint16(m.ProducerEpoch))
	binary.BigEndian.PutUint32(b[offBaseSequence:], 1<<32-1) // a marker has no sequence number
	binary.BigEndian.PutUint32(b[offCount:], 1)
	m.putRecord(b[HeaderSize:])
	b.Reseal()
	return b
}

func (m Marker) putRecord(record []byte) {
	copy(record, markerRecord)
	if m.Commit {
		record[offMarkerType-HeaderSize] = 1
	}
	binary.BigEndian.PutUint32(record[offMarkerNumber-HeaderSize:], uint32(m.Number))
}

// Marker returns the content of a control batch that has passed CheckStored.
func (b Batch) Marker() Marker {
	return Marker{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), Commit: b[offMarkerType] == 1,
		Number: int32(binary.BigEndian.Uint32(b[offMarkerNumber:]))}
}

// IsTransactional reports whether the batch belongs to a transaction. It is also true for a marker.
func (b Batch) IsTransactional() bool { return b.Attributes()&maskTransactional != 0 }

// IsControl reports whether the batch is a marker instead of a client's records.
func (b Batch) IsControl() bool { return b.Attributes()&maskControl != 0 }

// SetTransactional adds a batch of records to its producer's transaction, or removes it from there. It computes the CRC
// again, so the batch must have passed CheckStored before.
func (b Batch) SetTransactional(transactional bool) {
	attributes := b.Attributes() &^ maskTransactional
	if transactional {
		attributes |= maskTransactional
	}
	binary.BigEndian.PutUint16(b[offAttributes:], attributes)
	b.Reseal()
}

// checkMarker accepts only the control batches that Marker.Batch returns.
func (b Batch) checkMarker() error {
	if len(b) == MarkerSize && b.Attributes() == maskTransactional|maskControl && b.LastOffsetDelta() == 0 {
		var want [len(markerRecord)]byte
		m := b.Marker()
		m.putRecord(want[:])
		if string(want[:]) == string(b[HeaderSize:]) && m.ProducerID >= 0 && m.ProducerEpoch >= 0 && m.Number >= 0 {
			return nil
		}
	}
	return fmt.Errorf("%w: the control batch is not a transaction marker (%d bytes, attributes %#04x, producer id %d)",
		vtop.ErrUnsupportedBatch, len(b), b.Attributes(), b.ProducerID())
}
