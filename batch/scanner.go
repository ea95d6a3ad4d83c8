package batch

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/vtop-log/vtop"
)

// scanner validates the records of a batch as a stream. It skips values and headers, so its memory does not depend on
// the size of a record. cursor documents the fields.
type scanner struct {
	input
	batch Batch
	// strict also refuses what only some clients can read: overlong varints, and lengths below -1.
	strict bool
	// key receives the key of each record, unless it is nil.
	key  []byte
	done int32

	// The current record, which ends at the position end.
	size, end              int64
	attributes             byte
	timeDelta, offsetDelta int64
	keyLength, valueLength int64
	valueStart             int64 // a position, like end
}

// scanPlain returns a scanner for records that are in memory.
func scanPlain(b Batch, plain []byte) scanner {
	return scanner{batch: b, input: input{buf: plain}, offsetDelta: -1}
}

// scanRoom is large enough for lz4 to decode its usual blocks directly into it.
const scanRoom = 128 << 10

// scan returns a scanner for a compressed batch. The parameters are those of open.
func (d *decompressor) scan(b Batch, limit int64, window int) scanner {
	if d.room == nil {
		d.room = make([]byte, 0, scanRoom)
	}
	return scanner{batch: b, input: input{buf: d.room, source: d, err: d.open(b, limit, window)}, offsetDelta: -1}
}

// next moves to the next record. It returns false at the end, and at an invalid record, for which it sets err.
func (s *scanner) next() bool { return s.head() && s.tail() }

// head is the first half of next. It stops in front of the value.
func (s *scanner) head() bool {
	count := s.batch.Count()
	if s.done >= count {
		if s.more() {
			s.fail("more bytes follow the last record")
		}
		return false
	}
	s.size = s.length()
	s.end = s.position() + s.size
	if s.size < 0 || !s.more() {
		return s.fail("it is missing, or has the invalid length %d", s.size)
	}
	s.attributes = s.buf[s.at]
	s.at++
	s.timeDelta = s.varint(binary.MaxVarintLen64)
	previous, last := s.offsetDelta, int64(s.batch.LastOffsetDelta())-int64(count-1-s.done)
	s.offsetDelta = s.length()
	s.keyLength = s.length()
	if s.key == nil {
		s.field(s.keyLength)
	} else if s.fits(s.keyLength) {
		s.key = s.appendNext(s.key[:0], s.keyLength)
	}
	s.valueLength = s.length()
	s.valueStart = s.position()
	switch {
	case s.bad || s.valueStart > s.end:
		return s.mismatch()
	case s.offsetDelta <= previous || s.offsetDelta > last:
		return s.fail("offset delta is %d, must be %d to %d", s.offsetDelta, previous+1, last)
	}
	return true
}

// tail is the second half of next.
func (s *scanner) tail() bool {
	s.field(s.valueLength)
	headers := s.length()
	for ; headers > 0 && !s.bad; headers-- {
		name := s.length()
		s.bad = s.bad || name < 0
		s.field(name)
		s.field(s.length())
	}
	if s.bad || headers != 0 || s.position() != s.end {
		return s.mismatch()
	}
	s.done++
	return true
}

// length reads a varint of 32 bits.
func (s *scanner) length() int64 {
	if !s.strict {
		return s.varint(binary.MaxVarintLen64)
	}
	n := s.varint(binary.MaxVarintLen32)
	s.bad = s.bad || n < -1 || n > math.MaxInt32
	return n
}

// fits reports whether the current record has n more bytes.
func (s *scanner) fits(n int64) bool {
	s.bad = s.bad || n > s.end-s.position()
	return !s.bad
}

// field skips a key or a value of the given length, which is negative for null.
func (s *scanner) field(n int64) {
	if s.fits(n) && n > 0 {
		s.skip(n)
	}
}

func (s *scanner) mismatch() bool {
	return s.fail("its fields do not match its length of %d bytes", s.size)
}

// fail sets err, unless decompression has failed first.
func (s *scanner) fail(format string, args ...any) bool {
	if s.err == nil {
		s.err = fmt.Errorf("%w: record %d of %d: %s", vtop.ErrCorruptBatch, s.done, s.batch.Count(),
			fmt.Sprintf(format, args...))
	}
	return false
}

func (s *scanner) offset() vtop.Offset { return s.batch.BaseOffset() + vtop.Offset(s.offsetDelta) }

func (s *scanner) timestamp() int64 {
	if s.batch.HasAppendTime() {
		return s.batch.MaxTimestamp()
	}
	return s.batch.BaseTimestamp() + s.timeDelta
}

// input is a buffered stream of bytes.
type input struct {
	buf    []byte
	at     int
	before int64         // bytes of the stream in front of buf
	source *decompressor // nil if buf has the rest of the stream
	// bad is set if a value was missing or invalid, and err if the source has failed.
	bad bool
	err error
	// tee, if set, receives the bytes that are read. It lacks those from buf[teed] on.
	tee  *compressor
	teed int
}

func (in *input) position() int64 { return in.before + int64(in.at) }

// more reports whether the stream has another byte.
func (in *input) more() bool {
	if in.at == len(in.buf) {
		in.fill()
	}
	return in.at < len(in.buf)
}

// fill moves the unread bytes to the front, and reads until the buffer has the longest varint or the stream ends.
func (in *input) fill() {
	if in.source == nil || in.err != nil {
		return
	}
	in.teeTo(in.tee)
	in.before += int64(in.at)
	in.buf = in.buf[:copy(in.buf, in.buf[in.at:])]
	in.at, in.teed = 0, 0
	for len(in.buf) < binary.MaxVarintLen64 && in.source != nil && in.err == nil {
		n, err := in.source.Read(in.buf[len(in.buf):cap(in.buf)])
		if in.buf = in.buf[:len(in.buf)+n]; err == io.EOF {
			in.source = nil
		} else {
			in.err = err
		}
	}
}

// teeTo completes the current tee, and sends the following bytes to c, which may be nil.
func (in *input) teeTo(c *compressor) {
	if in.tee != nil {
		in.tee.write(in.buf[in.teed:in.at])
	}
	in.tee, in.teed = c, in.at
}

// varint reads a zigzag varint of at most the given number of bytes.
func (in *input) varint(width int) int64 {
	if len(in.buf)-in.at < binary.MaxVarintLen64 {
		in.fill()
	} else if b := in.buf[in.at]; b < 0x80 {
		in.at++
		return int64(b>>1) ^ -int64(b&1)
	}
	v, n := binary.Varint(in.buf[in.at:])
	if n <= 0 || n > width {
		in.bad = true
		return 0
	}
	in.at += n
	return v
}

// take returns the next bytes, at least one and at most n. At the end of the stream, it sets bad.
func (in *input) take(n int64) []byte {
	in.bad = in.bad || !in.more()
	part := in.buf[in.at:]
	part = part[:min(n, int64(len(part)))]
	in.at += len(part)
	return part
}

func (in *input) skip(n int64) {
	for n > 0 && !in.bad {
		n -= int64(len(in.take(n)))
	}
}

func (in *input) appendNext(dst []byte, n int64) []byte {
	for n > 0 && !in.bad {
		part := in.take(n)
		dst, n = append(dst, part...), n-int64(len(part))
	}
	return dst
}
