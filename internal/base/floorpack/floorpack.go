// Package floorpack is the short encoding of floor reports. Each busy range has one report a second, which the Raft
// leader sends to every node, so their size limits the size of a cluster. docs/internals/format.md has the layout.
//
// An item says only how it differs from the previous one, and names replicas by their position in the range's list.
package floorpack

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
)

// MaxReplicas is the number of replicas that an item can describe.
const MaxReplicas = 16

// None is an unknown quorum position, or the end of a replica that has acknowledged nothing.
const None vtop.Offset = -1

// Item is the report of one range.
type Item struct {
	// Range has the id of the topic, or its Short form.
	Range  vtop.Range
	Epoch  vtop.Epoch
	Config uint64
	Floor  vtop.Offset
	// Details is nil if the log ends at the floor, all voters have acknowledged that, and there is nothing else to say.
	Details *Details
}

// Details are the other values of a report. No offset is above LogEnd.
type Details struct {
	LogEnd, Quorum vtop.Offset
	Marked         uint64
	// Acked has an offset for each replica of the range, in the order of their ids; those at its end may be missing if
	// they are None. Lagging has a bit for each replica.
	Acked   []vtop.Offset
	Lagging uint16
}

// Short returns the first four bytes of a topic's id, followed by zeros.
func Short(id vtop.TopicID) vtop.TopicID { return withPrefix(prefixOf(id)) }

func prefixOf(id vtop.TopicID) uint64 { return uint64(binary.BigEndian.Uint32(id[:])) }

func withPrefix(prefix uint64) (id vtop.TopicID) {
	binary.BigEndian.PutUint32(id[:], uint32(prefix))
	return id
}

// The low bits of an item's first number say which parts follow.
const (
	hasTopic = 1 << iota
	hasEpoch
	hasConfig
	hasDetails
	flagBits = iota
)

// first is what the first item is compared with.
var first = Item{Epoch: 1, Config: 1}

// Encode packs items. It is shortest if they are in the order of their ranges. If an item is not valid, Decode refuses
// the result.
func Encode(items []Item) []byte {
	b, last := make([]byte, 0, 8*len(items)), first
	for _, item := range items {
		b, last = appendItem(b, last, item), item
	}
	return b
}

func appendItem(b []byte, last, item Item) []byte {
	newTopic := item.Range.Topic != last.Range.Topic || item.Range.Index < last.Range.Index
	if newTopic {
		last.Range.Index = 0
	}
	b = binary.AppendUvarint(b, uint64(item.Range.Index-last.Range.Index)<<flagBits|flag(hasTopic, newTopic)|
		flag(hasEpoch, item.Epoch != last.Epoch)|flag(hasConfig, item.Config != last.Config)|
		flag(hasDetails, item.Details != nil))
	if newTopic {
		b = appendTopic(b, last.Range.Topic, item.Range.Topic)
	}
	if item.Epoch != last.Epoch {
		b = binary.AppendUvarint(b, uint64(item.Epoch))
	}
	if item.Config != last.Config {
		b = binary.AppendUvarint(b, item.Config)
	}
	b = binary.AppendVarint(b, int64(item.Floor-last.Floor))
	if item.Details != nil {
		b = appendDetails(b, item.Floor, item.Details)
	}
	return b
}

func flag(bit uint64, set bool) uint64 {
	if set {
		return bit
	}
	return 0
}

// appendTopic writes how far a short id is above the previous one, or 0 and the whole id.
func appendTopic(b []byte, last, id vtop.TopicID) []byte {
	if id == Short(id) && prefixOf(id) > prefixOf(last) {
		return binary.AppendUvarint(b, prefixOf(id)-prefixOf(last))
	}
	return append(append(b, 0), id[:]...)
}

// The details begin with their shape. Its lowest bit says whether the rare values follow, and the others have a place
// for each replica.
const (
	hasRare   = 1
	placeBits = 2
)

// The places at which a replica's log can end.
const (
	nowhere = iota
	atFloor
	atLogEnd
	elsewhere
)

func placeOf(end, floor, logEnd vtop.Offset) uint64 {
	switch end {
	case None:
		return nowhere
	case floor:
		return atFloor
	case logEnd:
		return atLogEnd
	}
	return elsewhere
}

func appendDetails(b []byte, floor vtop.Offset, d *Details) []byte {
	shape := flag(hasRare, d.Quorum != floor || d.Marked != 0 || d.Lagging != 0)
	for i, end := range d.Acked {
		shape |= placeOf(end, floor, d.LogEnd) << (1 + placeBits*i)
	}
	b = binary.AppendUvarint(b, shape)
	b = binary.AppendUvarint(b, uint64(d.LogEnd-floor))
	if shape&hasRare != 0 {
		b = appendBelow(b, d.LogEnd, d.Quorum)
		b = binary.AppendUvarint(b, d.Marked)
		b = binary.AppendUvarint(b, uint64(d.Lagging))
	}
	for _, end := range d.Acked {
		if placeOf(end, floor, d.LogEnd) == elsewhere {
			b = appendBelow(b, d.LogEnd, end)
		}
	}
	return b
}

// appendBelow writes 0 for None, and otherwise one more than the distance from the log end.
func appendBelow(b []byte, logEnd, o vtop.Offset) []byte {
	switch {
	case o == None:
		return append(b, 0)
	case o > logEnd:
		return binary.AppendUvarint(b, math.MaxUint64) // Decode refuses it
	}
	return binary.AppendUvarint(b, uint64(logEnd-o)+1)
}

// Decode unpacks at most limit items. The result does not alias b.
func Decode(b []byte, limit int) ([]Item, error) {
	r, last := reader{rest: b}, first
	items := make([]Item, 0, min(len(b)/2, limit))
	for len(r.rest) > 0 {
		if len(items) == limit {
			return nil, fmt.Errorf("packed floors: more than %d items", limit)
		}
		if last = r.item(last); r.err != nil {
			return nil, fmt.Errorf("packed floors: item %d: %w", len(items), r.err)
		}
		items = append(items, last)
	}
	return items, nil
}

// reader keeps the first error. Its results mean nothing after that.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// number reads a varint from lowest to highest.
func (r *reader) number(what string, lowest, highest uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	switch {
	case n <= 0:
		r.fail(fmt.Errorf("%s is incomplete or too long", what))
	case v < lowest || v > highest:
		r.fail(fmt.Errorf("%s is %d, want %d to %d", what, v, lowest, highest))
	default:
		r.rest = r.rest[n:]
		return v
	}
	return lowest
}

func (r *reader) item(last Item) Item {
	item := last
	head := r.number("the head", 0, math.MaxInt32<<flagBits|(1<<flagBits-1))
	if head&hasTopic != 0 {
		item.Range = vtop.Range{Topic: r.topic(last.Range.Topic)}
	}
	if head&hasEpoch != 0 {
		item.Epoch = vtop.Epoch(r.number("the epoch", 1, math.MaxInt32))
	}
	if head&hasConfig != 0 {
		item.Config = r.number("the configuration version", 1, math.MaxUint64)
	}
	zigzag := r.number("the floor", 0, math.MaxUint64)
	item.Floor += vtop.Offset(zigzag>>1) ^ -vtop.Offset(zigzag&1)
	item.Range.Index += int32(head >> flagBits)
	if item.Floor < 0 || item.Range.Index < 0 { // an overflow is negative too
		r.fail(fmt.Errorf("floor %d or range index %d is negative", item.Floor, item.Range.Index))
	}
	if item.Details = nil; head&hasDetails != 0 {
		item.Details = r.details(item.Floor)
	}
	return item
}

func (r *reader) topic(last vtop.TopicID) (id vtop.TopicID) {
	if step := r.number("the step to the next topic", 0, math.MaxUint32-prefixOf(last)); step > 0 {
		return withPrefix(prefixOf(last) + step)
	}
	n := copy(id[:], r.rest)
	if r.rest = r.rest[n:]; n < len(id) {
		r.fail(fmt.Errorf("the topic id has %d bytes, want %d", n, len(id)))
	}
	return id
}

func (r *reader) details(floor vtop.Offset) *Details {
	shape := r.number("the shape of the details", 0, 1<<(1+placeBits*MaxReplicas)-1)
	above := r.number("the log end above the floor", 0, uint64(math.MaxInt64-floor))
	d := &Details{LogEnd: floor + vtop.Offset(above), Quorum: floor}
	if shape&hasRare != 0 {
		d.Quorum = r.below(d.LogEnd)
		d.Marked = r.number("the index of the markers", 0, math.MaxUint64)
		d.Lagging = uint16(r.number("the set of lagging replicas", 0, math.MaxUint16))
	}
	ends := [...]vtop.Offset{nowhere: None, atFloor: floor, atLogEnd: d.LogEnd}
	for places := shape >> 1; places != 0; places >>= placeBits {
		if place := places % (1 << placeBits); place == elsewhere {
			d.Acked = append(d.Acked, r.below(d.LogEnd))
		} else {
			d.Acked = append(d.Acked, ends[place])
		}
	}
	return d
}

func (r *reader) below(logEnd vtop.Offset) vtop.Offset {
	distance := r.number("a distance from the log end", 0, uint64(logEnd)+1)
	if distance == 0 {
		return None
	}
	return logEnd - vtop.Offset(distance-1)
}
