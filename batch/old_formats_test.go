package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// oldMessage is encoded by franz-go. The process tests of imports read what Kafka itself has written.
func oldMessage(magic, attributes int8, offset, timestamp int64, value []byte) (b []byte) {
	if magic == 0 {
		b = (&kmsg.MessageV0{Offset: offset, Attributes: attributes, Key: []byte("k"), Value: value}).AppendTo(nil)
	} else {
		b = (&kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: attributes, Timestamp: timestamp, Key: []byte("k"),
			Value: value}).AppendTo(nil)
	}
	binary.BigEndian.PutUint32(b[offLength:], uint32(len(b)-LengthEnd))
	binary.BigEndian.PutUint32(b[LengthEnd:], crc32.ChecksumIEEE(b[offMagic:]))
	return b
}

// wrapped returns a compressed message with the timestamp 99. The inner ones have their offset as their timestamp.
func wrapped(magic, attributes int8, offset int64, inner ...int64) []byte {
	var plain []byte
	for _, at := range inner {
		plain = append(plain, oldMessage(magic, 0, at, at, []byte("v"))...)
	}
	value := slices.Clone(new(compressor).compress(Codec(attributes&maskCodec), DefaultLevel, plain))
	if magic == 0 && Codec(attributes) == CodecLZ4 {
		value[6]++ // the checksum of the header
	}
	return oldMessage(magic, attributes, offset, 99, value)
}

// describeAny prints each record as OFFSET@TIMESTAMP=VALUE, and a bar after each batch.
func describeAny(t *testing.T, data []byte) (string, error) {
	var out strings.Builder
	for len(data) > 0 {
		b, rest, converted, err := ParseAnyFormat(data)
		if err != nil || !converted {
			return out.String(), err
		}
		read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
			&kmsg.FetchResponseTopicPartition{RecordBatches: b}, kgo.DefaultDecompressor(), nil)
		if err := errors.Join(b.CheckStored(), read.Err); err != nil && b.BaseOffset() >= 0 && b.BaseOffset() < 1<<62 {
			t.Fatalf("the converted batch is invalid: %v", err)
		}
		for _, r := range read.Records {
			fmt.Fprintf(&out, "%d@%d=%s ", r.Offset, r.Timestamp.UnixMilli(), map[bool]string{true: "null"}[r.Value == nil]+
				string(r.Value))
		}
		out.WriteString("|")
		data = rest
	}
	return out.String(), nil
}

func TestParseAnyFormat_KeepsOffsetsAndTimestamps(t *testing.T) {
	const gzip, snappy, lz4, appendTime = 1, 2, 3, 8
	v := []byte("v")
	damaged := oldMessage(1, 0, 6, 2, v)
	damaged[len(damaged)-1]++
	for name, c := range map[string]struct {
		messages [][]byte
		want     string
		err      error
	}{
		"neighbours share a batch": {[][]byte{oldMessage(0, 0, 5, 0, v), oldMessage(1, 0, 6, 7, nil),
			oldMessage(1, 0, 7, 3, []byte{}), oldMessage(1, 0, 9, 4, v)}, "5@-1=v 6@7=null 7@3= |9@4=v |", nil},
		"append times": {[][]byte{oldMessage(1, appendTime, 0, 7, v), oldMessage(1, appendTime, 1, 7, v),
			oldMessage(1, appendTime, 2, 8, v), oldMessage(1, 0, 3, 8, v)}, "0@7=v 1@7=v |2@8=v |3@8=v |", nil},
		"relative offsets with gaps":   {[][]byte{wrapped(1, gzip, 105, 1, 2, 5)}, "101@1=v 102@2=v 105@5=v |", nil},
		"the outer append time":        {[][]byte{wrapped(1, snappy|appendTime, 11, 0, 1)}, "10@99=v 11@99=v |", nil},
		"an outer offset of 0":         {[][]byte{wrapped(1, lz4, 0, 3, 4)}, "3@3=v 4@4=v |", nil},
		"absolute offsets in format 0": {[][]byte{wrapped(0, lz4, 9, 7, 9)}, "7@-1=v 9@-1=v |", nil},
		"a damaged message":            {[][]byte{oldMessage(1, 0, 5, 1, v), damaged}, "5@1=v |", vtop.ErrCorruptBatch},
		"a cut message":                {[][]byte{oldMessage(1, 0, 5, 1, v), damaged[:20]}, "5@1=v |", ErrTruncated},
		"offsets that repeat":          {[][]byte{wrapped(1, gzip, 9, 0, 0)}, "", vtop.ErrCorruptBatch},
		"offsets below the outer one":  {[][]byte{wrapped(1, gzip, 1, 0, 5)}, "", vtop.ErrCorruptBatch},
		"nothing inside":               {[][]byte{wrapped(1, gzip, 9)}, "", vtop.ErrCorruptBatch},
		"a cut message inside": {[][]byte{oldMessage(1, gzip, 9, 0,
			new(compressor).compress(CodecGzip, DefaultLevel, damaged[:20]))}, "", vtop.ErrCorruptBatch},
	} {
		got, err := describeAny(t, slices.Concat(c.messages...))
		if got != c.want || !errors.Is(err, c.err) || errors.Is(err, ErrTruncated) != (c.err == ErrTruncated) {
			t.Errorf("%s: got %q and %v, want %q and %v", name, got, err, c.want, c.err)
		}
	}
}

func FuzzParseAnyFormat(f *testing.F) {
	f.Add(slices.Concat(oldMessage(0, 0, 5, 0, nil), oldMessage(1, 8, 6, 7, []byte("v"))), int8(1))
	f.Add(wrapped(0, 3, 9, 7, 9), int8(0))
	f.Fuzz(func(t *testing.T, data []byte, magic int8) {
		data = slices.Clone(data)
		for rest := data; len(rest) > 0; {
			size, err := PeekSize(rest)
			if err != nil || size > len(rest) {
				break
			}
			binary.BigEndian.PutUint32(rest[LengthEnd:], crc32.ChecksumIEEE(rest[offMagic:size]))
			rest = rest[size:]
		}
		_, _ = describeAny(t, data) // it fails the test if a result is invalid
		_, _ = describeAny(t, oldMessage(magic&1, int8(CodecSnappy), 1<<20, 0,
			new(compressor).compress(CodecSnappy, DefaultLevel, data)))
	})
}
