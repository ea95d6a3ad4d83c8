package kafka

import (
	"encoding/binary"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/quiet"
)

// fetchEncoder builds a Fetch response (v4 to v18) in one buffer. Record batches are read from the log directly into
// it, and it is sent in one write. Fields that are known only after the read are patched afterwards. A test checks
// that the output equals that of kmsg.FetchResponse.
//
//	length int32, correlation id int32, [tags]
//	throttle int32, [v7: error int16, session int32], topics
//	  topic: name or [v13: id], partitions, [tags]
//	    partition: index int32, error int16, high watermark int64, last stable int64, [v5: log start int64],
//	               aborted: null or an array, [v11: preferred replica int32], records: length and bytes,
//	               [tags: diverging epoch, leader]
//	[tags: addresses of the leaders named]
//
// Tags and compact lengths exist from version 12.
type fetchEncoder struct {
	encoder
	// committed is set for read_committed. The client then expects an empty list of aborted transactions, not null.
	committed bool
	session   int32

	head    int // where the open partition begins
	aborted int // where its list of aborted transactions begins
	records int // where its records begin
}

// lengthGuess is the number of bytes reserved for a compact records length. It is exact for 16 KiB to 2 MiB.
const lengthGuess = 3

func (e *fetchEncoder) begin(corr int32, code int16, topics int) {
	e.flexible = e.version >= 12
	e.int32(0) // the length
	e.int32(corr)
	e.noTags()
	e.int32(0) // throttle
	if e.version >= 7 {
		e.int16(code)
		e.int32(e.session)
	}
	e.arrayLen(topics)
}

// refuseSession replaces the error code of begin. It requires v12.
func (e *fetchEncoder) refuseSession(code int16) { binary.BigEndian.PutUint16(e.b[13:], uint16(code)) }

func (e *fetchEncoder) topic(t topicRef, partitions int) {
	if t.byID {
		e.b = append(e.b, t.id[:]...)
	} else {
		e.string(t.name)
	}
	e.arrayLen(partitions)
}

// open encodes a partition up to its records. The caller then appends the records to e.b and calls close.
func (e *fetchEncoder) open(index int32) {
	e.head = len(e.b)
	e.int32(index)
	e.int16(0)
	e.int64(-1) // high watermark, at +6
	e.int64(-1) // last stable
	if e.version >= 5 {
		e.int64(-1) // log start
	}
	e.aborted = len(e.b)
	switch {
	case e.committed:
		e.arrayLen(0)
	case e.flexible:
		e.b = append(e.b, 0)
	default:
		e.int32(-1)
	}
	if e.version >= 11 {
		e.int32(-1) // preferred replica
	}
	if e.flexible {
		e.b = append(e.b, make([]byte, lengthGuess)...)
	} else {
		e.int32(0)
	}
	e.records = len(e.b)
}

// quiet encodes a whole partition without records.
func (e *fetchEncoder) quiet(index int32, marks quiet.Marks) {
	e.open(index)
	e.close(0, marks.High, marks.Start, fetchTail{})
	e.lastStable(marks.Stable)
}

// refer sets the preferred read replica of the open partition. It requires v11.
func (e *fetchEncoder) refer(broker int32) {
	length := 4
	if e.flexible {
		length = lengthGuess
	}
	binary.BigEndian.PutUint32(e.b[e.records-length-4:], uint32(broker))
}

// abort lists aborted transactions in the open partition, which moves its records. It requires read_committed.
func (e *fetchEncoder) abort(spans []vtop.AbortedSpan) {
	if len(spans) == 0 {
		return
	}
	list := encoder{version: e.version, flexible: e.flexible}
	list.arrayLen(0)
	empty := len(list.b)
	list.b = slices.Grow(list.b[:0], 5+17*len(spans))
	list.arrayLen(len(spans))
	for _, span := range spans {
		list.int64(span.ProducerID)
		list.int64(int64(span.First))
		list.noTags()
	}
	e.b = slices.Replace(e.b, e.aborted, e.aborted+empty, list.b...)
	e.records += len(list.b) - empty
}

// lastStable corrects the last stable offset of the partition that was just closed. close sets it to the high
// watermark.
func (e *fetchEncoder) lastStable(o vtop.Offset) {
	binary.BigEndian.PutUint64(e.b[e.head+14:], uint64(o))
}

// fetchTail holds the optional tagged fields of a partition.
type fetchTail struct {
	diverging *vtop.EpochOffset
	leader    *leaderHint
}

// close fills in the fields that open left blank. All bytes appended to e.b since open are the records.
func (e *fetchEncoder) close(code int16, high, start vtop.Offset, tail fetchTail) {
	h := e.b[e.head:]
	binary.BigEndian.PutUint16(h[4:], uint16(code))
	binary.BigEndian.PutUint64(h[6:], uint64(high))
	binary.BigEndian.PutUint64(h[14:], uint64(high))
	if e.version >= 5 {
		binary.BigEndian.PutUint64(h[22:], uint64(start))
	}
	n := len(e.b) - e.records
	if !e.flexible {
		binary.BigEndian.PutUint32(e.b[e.records-4:], uint32(n))
		return
	}
	e.compactLength(n)
	tags := len(e.b)
	e.b = append(e.b, 0) // number of tags
	if d := tail.diverging; d != nil {
		e.b[tags]++
		e.b = append(e.b, 0, 13) // tag id and size
		e.int32(int32(d.Epoch))
		e.int64(int64(d.Offset))
		e.noTags()
	}
	if l := tail.leader; l != nil {
		e.b[tags]++
		e.b = append(e.b, 1, 9)
		e.int32(l.leader)
		e.int32(l.epoch)
		e.noTags()
	}
}

// compactLength writes the length n in front of the records. It moves them if lengthGuess was wrong.
func (e *fetchEncoder) compactLength(n int) {
	var width [binary.MaxVarintLen32]byte
	w := binary.PutUvarint(width[:], uint64(n)+1)
	at := e.records - lengthGuess
	switch {
	case w < lengthGuess:
		copy(e.b[at+w:], e.b[e.records:])
		e.b = e.b[:at+w+n]
	case w > lengthGuess:
		e.b = append(e.b, width[:w-lengthGuess]...) // only makes room
		copy(e.b[at+w:], e.b[e.records:e.records+n])
	}
	copy(e.b[at:], width[:w])
	e.records = at + w
}

func (e *fetchEncoder) endTopic() { e.noTags() }

// end finishes the response with the addresses of the brokers in leader hints.
func (e *fetchEncoder) end(leaders []broker) {
	if len(leaders) == 0 {
		e.noTags()
	} else {
		e.b = append(e.b, 1, 0) // one tag, number 0
		at := len(e.b)
		e.addresses(leaders)
		list := slices.Clone(e.b[at:])
		e.b = append(binary.AppendUvarint(e.b[:at], uint64(len(list))), list...)
	}
	binary.BigEndian.PutUint32(e.b, uint32(len(e.b)-4))
}
