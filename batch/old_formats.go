package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/pierrec/lz4/v4"

	"github.com/vtop-log/vtop"
)

// Before Kafka 0.11, a log was a series of messages in format 0 or 1:
//
//	offset int64 | length int32 | CRC32 of the rest | magic int8 | attributes int8 | timestamp int64, only in format 1 |
//	key length int32, key | value length int32, value
//
// The attributes have the codec and the type of the timestamp, as those of a batch. The value of a compressed message
// is another such series, and its offset is that of the last one in it.
type message struct {
	Record
	magic      byte
	codec      Codec
	appendTime bool
}

// joinedBytes is the size from which no further uncompressed message joins a batch.
const joinedBytes = 64 << 10

// ParseAnyFormat is like Parse without a limit, but converts the formats 0 and 1 to a batch that has the same records
// for a consumer. Such a batch has the epoch -1, and in format 0 the timestamps are -1.
func ParseAnyFormat(b []byte) (first Batch, rest []byte, converted bool, err error) {
	if len(b) <= offMagic || b[offMagic] >= Magic {
		first, rest, err = Parse(b, 0)
		return first, rest, false, err
	}
	head, rest, err := parseMessage(b)
	if err != nil {
		return nil, b, true, err
	}
	var records []Record
	if head.codec == CodecNone {
		records, rest = head.withFollowers(rest)
	} else if records, err = head.unwrap(); err != nil {
		return nil, b, true, err
	}
	first = build(Spec{Base: records[0].Offset, Epoch: -1, Codec: head.codec, Records: records},
		func(i int) int64 { return int64(records[i].Offset - records[0].Offset) })
	if head.appendTime {
		first.SetAppendTime(head.Timestamp)
	}
	return first, rest, true, nil
}

func parseMessage(b []byte) (m message, rest []byte, _ error) {
	size, err := PeekSize(b)
	if err != nil {
		return m, b, err
	} else if size > len(b) {
		return m, b, fmt.Errorf("%w: got %d of %d bytes", ErrTruncated, len(b), size)
	}
	fields := b[offMagic:size]
	if has, want := crc32.ChecksumIEEE(fields), binary.BigEndian.Uint32(b[LengthEnd:]); has != want {
		return m, b, fmt.Errorf("%w: the CRC32 of a message is %08x, but its header has %08x", vtop.ErrCorruptBatch, has,
			want)
	}
	m = message{Record: Record{Offset: Batch(b).BaseOffset(), Timestamp: noTimestamp}, magic: fields[0]}
	if !m.decode(fields[1:]) {
		return m, b, fmt.Errorf("%w: the fields of a message in format %d don't fill its %d bytes", vtop.ErrCorruptBatch,
			m.magic, size)
	}
	return m, b[size:], nil
}

// decode reads the fields after the magic.
func (m *message) decode(fields []byte) bool {
	keyAt := 1 + 8*int(m.magic)
	if m.magic >= Magic || len(fields) < keyAt {
		return false
	}
	if m.codec = Codec(fields[0] & maskCodec); m.magic == 1 {
		m.appendTime, m.Timestamp = fields[0]&maskLogAppendTime != 0, int64(binary.BigEndian.Uint64(fields[1:]))
	}
	fields = fields[keyAt:]
	for _, field := range []*[]byte{&m.Key, &m.Value} {
		if len(fields) < 4 {
			return false
		}
		length := int(int32(binary.BigEndian.Uint32(fields)))
		if fields = fields[4:]; length > len(fields) {
			return false
		} else if length >= 0 {
			*field, fields = fields[:length], fields[length:]
		}
	}
	return len(fields) == 0
}

// withFollowers returns an uncompressed message with those from the start of b that can share its batch. Their offsets
// have no gap, because no CRC covers them.
func (m message) withFollowers(b []byte) (records []Record, rest []byte) {
	records, rest = []Record{m.Record}, b
	for len(b)-len(rest) < joinedBytes && len(rest) > offMagic && rest[offMagic] < Magic {
		next, after, err := parseMessage(rest)
		if err != nil || next.codec != CodecNone || next.Offset-m.Offset != vtop.Offset(len(records)) ||
			next.appendTime != m.appendTime || m.appendTime && next.Timestamp != m.Timestamp {
			break
		}
		records, rest = append(records, next.Record), after
	}
	return records, rest
}

// unwrap returns the records of a compressed message, with their offsets in the log. There is at least one.
func (m message) unwrap() (records []Record, _ error) {
	plain, err := m.decompress()
	for len(plain) > 0 && err == nil {
		var inner message
		if inner, plain, err = parseMessage(plain); errors.Is(err, ErrTruncated) || err == nil && inner.codec != CodecNone {
			err = fmt.Errorf("%w: a message in a compressed one is incomplete, or compressed again", vtop.ErrCorruptBatch)
		}
		records = append(records, inner.Record)
	}
	if err != nil {
		return nil, err
	} else if len(records) == 0 {
		return nil, fmt.Errorf("%w: a compressed message is empty", vtop.ErrCorruptBatch)
	}
	var base vtop.Offset
	if m.magic == 1 && m.Offset != 0 { // its offsets are relative. Old versions of librdkafka left the outer one at 0
		base = m.Offset - records[len(records)-1].Offset
	}
	previous := vtop.Offset(-1)
	for i := range records {
		r := &records[i]
		if r.Offset += base; base < 0 || r.Offset <= previous || r.Offset-records[0].Offset >= math.MaxInt32 {
			return nil, fmt.Errorf("%w: in the compressed message at offset %d, offset %d follows %d", vtop.ErrCorruptBatch,
				m.Offset, r.Offset, previous)
		}
		previous = r.Offset
	}
	return records, nil
}

func (m message) decompress() (plain []byte, err error) {
	wrapped := slices.Concat(make(Batch, HeaderSize), Batch(m.Value))
	binary.BigEndian.PutUint16(wrapped[offAttributes:], uint16(m.codec))
	if m.magic == 0 && m.codec == CodecLZ4 {
		mendLZ4Header(wrapped[HeaderSize:])
	}
	err = withEitherWindow(func(window int) (err error) {
		plain, err = new(decompressor).readAll(wrapped, MaxPlainBytes, window)
		return err
	})
	return plain, err
}

// mendLZ4Header replaces the header's checksum, which Kafka has computed wrongly for format 0 (KIP-57). The message's
// CRC covers the same bytes. The library offers only to check that byte, so this tries its values.
func mendLZ4Header(frame []byte) {
	const flagsAt, hasContentSize, ofKafkasHeader = 4, 0x08, 0x82
	at := flagsAt + 2
	if len(frame) > flagsAt && frame[flagsAt]&hasContentSize != 0 {
		at += 8
	}
	for i := 0; i < 256 && at < len(frame); i++ {
		frame[at] = ofKafkasHeader + byte(i)
		if valid, _ := lz4.ValidFrameHeader(frame); valid {
			return
		}
	}
}
