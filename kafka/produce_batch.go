package kafka

import (
	"errors"
	"fmt"
	"math"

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
// cluster's time in Unix milliseconds.
func prepareBatch(records []byte, rules topicconfig.Produce, now int64) (batch.Batch, error) {
	b, err := singleBatch(records, rules.MaxBatch)
	if err != nil {
		return nil, err
	}
	if err := checkRecords(b, rules, now); err != nil {
		return nil, err
	}
	if codec, ok := codecs[rules.Compression]; ok {
		if b, err = b.Recompress(codec, rules.Level); err != nil {
			return nil, err
		}
		if len(b) > rules.MaxBatch {
			return nil, fmt.Errorf("%w: it has %d bytes with compression.type=%s, but max.message.bytes is %d",
				vtop.ErrBatchTooLarge, len(b), rules.Compression, rules.MaxBatch)
		}
	}
	if rules.AppendTime {
		b.SetAppendTime(now)
	}
	return b, nil
}

func singleBatch(records []byte, limit int) (batch.Batch, error) {
	b, rest, err := batch.Parse(records, limit)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: expected exactly one batch, but %d more bytes follow it", vtop.ErrUnsupportedBatch, len(rest))
	}
	if err == nil {
		err = b.Check()
	}
	if err == nil && b.HasAppendTime() {
		err = fmt.Errorf("%w: producers may not set the LogAppendTime attribute", vtop.ErrUnsupportedBatch)
	}
	return b, err
}

// checkRecords applies the topic's rules for keys, sizes and timestamps.
func checkRecords(b batch.Batch, rules topicconfig.Produce, now int64) (err error) {
	s := batch.Summary{MinTimestamp: math.MaxInt64, MaxTimestamp: b.MaxTimestamp()}
	if rules.ChecksRecords() {
		if s, err = b.Inspect(); err != nil {
			return err
		}
	}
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
