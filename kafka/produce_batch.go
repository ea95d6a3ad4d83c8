package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/topicconfig"
)

var errTimestamp = errors.New("timestamp out of range")

// codecs maps the values of compression.type, except producer.
var codecs = map[string]batch.Codec{
	"uncompressed": batch.CodecNone, "gzip": batch.CodecGzip, "snappy": batch.CodecSnappy, "lz4": batch.CodecLZ4,
	"zstd": batch.CodecZstd,
}

// prepareBatch validates the records that a producer sent for one range, and returns the batch to store. now is the
// cluster's time in Unix milliseconds. slow is called before a long wait: see batch.Batch.InspectContext.
func prepareBatch(ctx context.Context, records []byte, version int16, rules topicconfig.Produce, now int64,
	slow func()) (batch.Batch, error) {
	b, err := singleBatch(records, version, rules.MaxBatch)
	if err != nil {
		return nil, err
	}
	s := batch.Summary{MinTimestamp: math.MaxInt64, MaxTimestamp: b.MaxTimestamp()}
	if rules.ChecksRecords() {
		var size int64
		if b, s, size, err = b.Normalize(ctx, slow); errors.Is(err, vtop.ErrCorruptBatch) {
			// The CRC is right, so the producer has made this batch. Clients would retry CORRUPT_MESSAGE.
			return nil, refuse(kerr.InvalidRecord, err.Error())
		} else if err != nil {
			return nil, err
		}
		if err := checkExpanded(b, size, rules); err != nil {
			return nil, err
		}
	}
	if err := checkRecords(b, s, rules, now); err != nil {
		return nil, err
	}
	// The time index relies on the header, which sarama leaves at -1.
	if latest := max(s.MaxTimestamp, -1); latest != b.MaxTimestamp() && !rules.AppendTime {
		b.SetMaxTimestamp(latest)
	}
	if codec, ok := codecs[rules.Compression]; ok {
		if b, err = b.Recompress(codec, rules.Level); err != nil {
			return nil, err
		}
		if len(b) > rules.MaxBatch {
			return nil, tooLargeWithCodec(int64(len(b)), rules)
		}
	}
	if len(b) > rules.MaxBatch {
		return nil, fmt.Errorf("%w: it has %d bytes in a %s framing that all clients read, but max.message.bytes is %d; "+
			"send smaller batches", vtop.ErrBatchTooLarge, len(b), b.Codec(), rules.MaxBatch)
	}
	if rules.AppendTime {
		b.SetAppendTime(now)
	}
	return b, nil
}

// singleBatch checks everything but the records. If a batch has several faults, the order decides the error code, so it
// is Kafka's.
func singleBatch(records []byte, version int16, limit int) (batch.Batch, error) {
	b, rest, err := batch.Parse(records, 0)
	switch {
	case errors.Is(err, batch.ErrTruncated):
		return nil, refuse(kerr.InvalidRecord, err.Error())
	case err != nil:
		return nil, err
	case b.Codec() == batch.CodecZstd && version < zstdVersion:
		return nil, refusef(kerr.UnsupportedCompressionType, "zstd needs Produce version %d, but the request has "+
			"version %d: use another codec or a newer client", zstdVersion, version)
	case len(rest) > 0:
		return nil, fmt.Errorf("%w: expected exactly one batch, but %d more bytes follow it", vtop.ErrUnsupportedBatch,
			len(rest))
	case b.BaseOffset() != 0:
		return nil, fmt.Errorf("%w: its base offset is %d, must be 0", vtop.ErrUnsupportedBatch, b.BaseOffset())
	case len(b) > limit:
		return nil, fmt.Errorf("%w: it has %d bytes, at most %d are allowed", vtop.ErrBatchTooLarge, len(b), limit)
	}
	check := batch.Batch.Check
	if b.IsTransactional() && !b.IsControl() {
		check = batch.Batch.CheckUncompacted
	}
	if err := check(b); err != nil {
		if b.ComputeCRC() == b.CRC() { // the batch has arrived as the producer made it
			err = refuse(kerr.InvalidRecord, err.Error()) // clients would retry CORRUPT_MESSAGE
		}
		return nil, err
	}
	if b.HasAppendTime() {
		return nil, fmt.Errorf("%w: producers may not set the LogAppendTime attribute", vtop.ErrUnsupportedBatch)
	}
	return b, nil
}

// zstdVersion is the first version of Produce that may carry zstd.
const zstdVersion = 7

// checkExpanded refuses a batch whose records, with size bytes, are too large for what the topic does with them.
func checkExpanded(b batch.Batch, size int64, rules topicconfig.Produce) error {
	switch {
	case b.Codec() == batch.CodecNone:
	case rules.Keyed && size > batch.MaxPlainBytes:
		return fmt.Errorf("%w: it has %d bytes when decompressed, but a compacted topic allows %d; send smaller batches",
			vtop.ErrBatchTooLarge, size, batch.MaxPlainBytes)
	case rules.Compression == "uncompressed" && batch.HeaderSize+size > int64(rules.MaxBatch):
		return tooLargeWithCodec(batch.HeaderSize+size, rules)
	}
	return nil
}

func tooLargeWithCodec(size int64, rules topicconfig.Produce) error {
	return fmt.Errorf("%w: it has %d bytes with compression.type=%s, but max.message.bytes is %d",
		vtop.ErrBatchTooLarge, size, rules.Compression, rules.MaxBatch)
}

// checkRecords applies the topic's rules for keys, sizes and timestamps.
func checkRecords(b batch.Batch, s batch.Summary, rules topicconfig.Produce, now int64) error {
	switch {
	case rules.Keyed && s.Keyless:
		return fmt.Errorf("%w: a record has no key, but the topic is compacted", vtop.ErrUnsupportedBatch)
	case b.Codec() != batch.CodecNone && s.LargestRecord > rules.MaxRecord:
		return fmt.Errorf("%w: a record has %d bytes, but %s is %d", vtop.ErrUnsupportedBatch, s.LargestRecord,
			topicconfig.MaxDecompressedBytes, rules.MaxRecord)
	case rules.AppendTime:
	case s.MinTimestamp < now-rules.BeforeMs:
		return fmt.Errorf("%w: %d is more than %s=%d before the server's time %d", errTimestamp, s.MinTimestamp,
			topicconfig.TimestampBeforeMaxMs, rules.BeforeMs, now)
	case s.MaxTimestamp > now && s.MaxTimestamp-now > rules.AfterMs:
		return fmt.Errorf("%w: %d is more than %s=%d after the server's time %d", errTimestamp, s.MaxTimestamp,
			topicconfig.TimestampAfterMaxMs, rules.AfterMs, now)
	}
	return nil
}
