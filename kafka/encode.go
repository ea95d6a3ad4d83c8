package kafka

import "encoding/binary"

// encoder appends the basic types of Kafka's protocol to b. Fetch and Metadata use it, because their responses are too
// large to build as kmsg values first.
type encoder struct {
	b       []byte
	version int16
	// flexible is set for the versions that have tags and compact lengths.
	flexible bool
}

func (e *encoder) addresses(brokers []broker) {
	e.arrayLen(len(brokers))
	for _, b := range brokers {
		e.int32(b.id)
		e.string(b.host)
		e.int32(b.port)
		if e.version >= 1 { // only Metadata v0 has no rack
			e.nullableString(b.rack)
		}
		e.noTags()
	}
}

func (e *encoder) string(s string) {
	s = validText(s)
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(len(s))+1)
	} else {
		e.int16(int16(len(s)))
	}
	e.b = append(e.b, s...)
}

func (e *encoder) arrayLen(n int) {
	if e.flexible {
		e.b = binary.AppendUvarint(e.b, uint64(n)+1)
	} else {
		e.int32(int32(n))
	}
}

func (e *encoder) noTags() {
	if e.flexible {
		e.b = append(e.b, 0)
	}
}

func (e *encoder) int16(v int16) { e.b = binary.BigEndian.AppendUint16(e.b, uint16(v)) }
func (e *encoder) int32(v int32) { e.b = binary.BigEndian.AppendUint32(e.b, uint32(v)) }
func (e *encoder) int64(v int64) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(v)) }

func (e *encoder) int32s(list []int32) {
	e.arrayLen(len(list))
	for _, v := range list {
		e.int32(v)
	}
}

func (e *encoder) nullableString(s *string) {
	switch {
	case s != nil:
		e.string(*s)
	case e.flexible:
		e.b = append(e.b, 0)
	default:
		e.int16(-1)
	}
}

func (e *encoder) bool(v bool) {
	if v {
		e.b = append(e.b, 1)
	} else {
		e.b = append(e.b, 0)
	}
}
