package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
)

// packedFloors is a list of reports that is encoded as one byte string. Each field of a report has an expected value,
// which follows from earlier fields, and only the differences are written:
//
//	uvarint   mask: one bit for each field that differs from its expected value
//	16 bytes  topic id, if its bit is set
//	varints   the differences of the fields whose bits are set, in the order of floorCoder.report
//
// The floor has no bit and is always written. A report depends only on its command, not on the state, because a node
// also reads the floors in Raft entries that it never applies (cluster/internal/rollback).
type packedFloors []FloorReport

// The bits of the mask. The fields that differ most often have the first seven, which take one byte.
const (
	bitIndex = iota
	bitEpoch
	bitFirstID
	bitLogEnd
	bitFirstEnds // the ends of the first usualVoters acknowledgements
	_
	_
	bitTopic
	bitConfig
	bitMarked
	bitQuorum
	bitCount
	bitLaterIDs  // the replica ids after the first
	bitLaterEnds = bitLaterIDs + MaxReplicas - 1

	usualVoters = bitTopic - bitFirstEnds
)

var errPackedNumber = errors.New("a number is truncated or has more than 64 bits")

// MarshalBinary implements encoding.BinaryMarshaler.
func (p packedFloors) MarshalBinary() ([]byte, error) {
	var c floorCoder
	var out []byte
	for _, f := range p {
		c.mask, c.data = 0, c.data[:0]
		if c.report(&f); c.err != nil {
			return nil, c.err
		}
		out = append(binary.AppendUvarint(out, c.mask), c.data...)
	}
	return out, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler. It ignores unused bits and cuts off values that are too large
// for their field: unmarshal refuses both, because MarshalBinary then returns other bytes.
func (p *packedFloors) UnmarshalBinary(data []byte) error {
	c := floorCoder{reading: true, data: data}
	var items packedFloors
	for len(c.data) > 0 {
		if len(items) == MaxItems {
			return fmt.Errorf("packed floors: more than %d reports", MaxItems)
		}
		var f FloorReport
		var n int
		c.mask, n = binary.Uvarint(c.data)
		c.skipNumber(n)
		if c.report(&f); c.err != nil {
			return fmt.Errorf("packed floors: report %d: %w", len(items), c.err)
		}
		items = append(items, f)
	}
	*p = items
	return nil
}

// floorCoder writes or reads reports. Both directions run the same code, so they expect the same values.
type floorCoder struct {
	reading bool
	// mask is that of the present report. data is its fields so far, or all input that is left to read.
	mask uint64
	data []byte
	err  error

	// last is the previous report, firstID the latest first replica id, and step the latest difference between two
	// range indexes of one topic.
	last    FloorReport
	firstID vtop.ReplicaID
	step    int32
}

// report writes f, or reads into it.
func (c *floorCoder) report(f *FloorReport) {
	last := c.last
	c.topic(&f.Range.Topic)
	if f.Range.Topic == last.Range.Topic {
		packField(c, bitIndex, &f.Range.Index, last.Range.Index+c.step)
		c.step = f.Range.Index - last.Range.Index
	} else {
		packField(c, bitIndex, &f.Range.Index, 0)
	}
	packField(c, bitEpoch, &f.Epoch, last.Epoch)
	packField(c, bitConfig, &f.Config, last.Config)
	packField(c, bitMarked, &f.Marked, last.Marked)
	packDifference(c, &f.Floor, last.Floor)
	packField(c, bitQuorum, &f.QuorumPosition, f.Floor)
	packField(c, bitLogEnd, &f.LogEnd, f.Floor)
	c.acked(f)
	c.last = *f
}

func (c *floorCoder) topic(id *vtop.TopicID) {
	switch {
	case !c.reading:
		if *id != c.last.Range.Topic {
			c.mask |= 1 << bitTopic
			c.data = append(c.data, id[:]...)
		}
	case c.mask&(1<<bitTopic) == 0:
		*id = c.last.Range.Topic
	case len(c.data) < len(id):
		c.err = fmt.Errorf("topic id has %d bytes, expected %d", len(c.data), len(id))
	default:
		c.data = c.data[copy(id[:], c.data):]
	}
}

// acked writes or reads the acknowledgements. It expects the replica ids of a new topic, which are consecutive.
func (c *floorCoder) acked(f *FloorReport) {
	count := uint64(len(f.Acked))
	packField(c, bitCount, &count, uint64(len(c.last.Acked)))
	if count > MaxReplicas {
		c.err = fmt.Errorf("acknowledgements of %d replicas, at most %d", count, MaxReplicas)
		return
	}
	if c.reading && count > 0 {
		f.Acked = make([]ReplicaEnd, count)
	}
	for i := range f.Acked {
		a := &f.Acked[i]
		if i == 0 {
			between := vtop.ReplicaID(int64(f.Range.Index)-int64(c.last.Range.Index)) * vtop.ReplicaID(count)
			packField(c, bitFirstID, &a.ID, c.firstID+between)
			c.firstID = a.ID
		} else {
			packField(c, bitLaterIDs+i-1, &a.ID, f.Acked[i-1].ID+1)
		}
		if i < usualVoters {
			packField(c, bitFirstEnds+i, &a.End, f.Floor)
		} else {
			packField(c, bitLaterEnds+i-usualVoters, &a.End, f.Floor)
		}
	}
}

// skipNumber drops the n bytes of a number that package binary has read. It reports an error as n <= 0.
func (c *floorCoder) skipNumber(n int) {
	if n > 0 {
		c.data = c.data[n:]
	} else if c.err == nil {
		c.err = errPackedNumber
	}
}

type packable interface{ ~int32 | ~int64 | ~uint64 }

// packField writes or reads a field that is omitted if it has the expected value.
func packField[T packable](c *floorCoder, bit int, v *T, expected T) {
	if !c.reading && *v != expected {
		c.mask |= 1 << bit
	}
	if c.mask&(1<<bit) != 0 {
		packDifference(c, v, expected)
	} else if c.reading {
		*v = expected
	}
}

// packDifference writes or reads a field. The difference wraps around, so every value can be written.
func packDifference[T packable](c *floorCoder, v *T, expected T) {
	if !c.reading {
		c.data = binary.AppendVarint(c.data, int64(*v-expected))
		return
	}
	difference, n := binary.Varint(c.data)
	c.skipNumber(n)
	*v = expected + T(difference)
}
