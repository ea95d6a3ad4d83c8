//go:build cluster

package clients

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

func TestSame_Batches(t *testing.T) {
	same(t, func(t *testing.T, s *server) {
		for name, test := range map[string]func(*sameTopic){
			"invalid": sameInvalidBatches, "framings": sameFramings, "times": sameHeaderTimes, "epochs": sameDeletedEpochs,
			"foreign": sameForeignEpoch,
		} {
			t.Run(name, func(t *testing.T) { test(&sameTopic{server: s, t: t, topic: s.name + "-" + name}) })
		}
	})
}

// threeRecords have the times 1000, 2000 and 3000.
func threeRecords() []byte {
	value := bytes.Repeat([]byte("a value that repeats, "), 10_000)
	return batch.Build(batch.Spec{Records: []batch.Record{{Timestamp: 1000, Value: value}, {Timestamp: 2000},
		{Timestamp: 3000, Value: value}}})[batch.HeaderSize:]
}

// rawBatch has any body, with a valid CRC. Its base time is 1000, and like sarama it leaves the greatest time at -1.
func rawBatch(codec batch.Codec, count int32, body []byte) batch.Batch {
	header := kmsg.RecordBatch{Magic: 2, Attributes: int16(codec), LastOffsetDelta: count - 1, FirstTimestamp: 1000,
		MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: count, Records: body}
	b := batch.Batch(header.AppendTo(nil))
	b.Reseal()
	return b
}

func compressed[W io.WriteCloser](plain []byte, open func(io.Writer) W) []byte {
	var out bytes.Buffer
	w := open(&out)
	_, _ = w.Write(plain)
	_ = w.Close()
	return out.Bytes()
}

func gzipped(plain []byte) []byte { return compressed(plain, gzip.NewWriter) }

func lz4With(plain []byte, options ...lz4.Option) []byte {
	return compressed(plain, func(out io.Writer) *lz4.Writer {
		w := lz4.NewWriter(out)
		_ = w.Apply(options...)
		return w
	})
}

func zstdWith(plain []byte, options ...zstd.EOption) []byte {
	return compressed(plain, func(out io.Writer) *zstd.Encoder { w, _ := zstd.NewWriter(out, options...); return w })
}

// send returns the result of a batch once the range has a leader.
func (x *sameTopic) send(b batch.Batch) (offset int64, result error) {
	req := harness.ProduceRequest(x.topic, 0, -1, 0)
	req.Topics[0].Partitions[0].Records = b
	x.until(func() error {
		code, at, err := harness.Produced(x.ask(x.leader(), req))
		if offset, result = at, kerr.ErrorForCode(code); kerr.IsRetriable(result) && result != kerr.CorruptMessage {
			return result
		}
		return err
	})
	return offset, result
}

func (x *sameTopic) seek(timestamp int64) int64 {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: x.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, CurrentLeaderEpoch: -1}}}}}
	p := x.ask(x.leader(), req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	x.must(kerr.ErrorForCode(p.ErrorCode))
	return p.Offset
}

// Both servers refuse these batches with a code that clients don't retry. Where Apache Kafka's decoder throws an
// exception, its code is UNKNOWN_SERVER_ERROR; vtop's is always INVALID_RECORD.
func sameInvalidBatches(x *sameTopic) {
	three := threeRecords()
	record := func(fields ...byte) []byte { return append(binary.AppendVarint(nil, int64(len(fields))), fields...) }
	one, frame := record(0, 0, 0, 1, 1, 0), lz4With(three, lz4.ChecksumOption(false))
	lz4jsHeader := []byte("\x04\x22\x4d\x18\x40\x70\xdf")
	x.create()
	for name, b := range map[string]batch.Batch{
		"20 bytes of 0xff":          rawBatch(batch.CodecNone, 1, bytes.Repeat([]byte{0xff}, 20)),
		"not gzip":                  rawBatch(batch.CodecGzip, 3, three),
		"not snappy":                rawBatch(batch.CodecSnappy, 3, three),
		"not lz4":                   rawBatch(batch.CodecLZ4, 3, three),
		"not zstd":                  rawBatch(batch.CodecZstd, 3, three),
		"one record of 2^31-1":      rawBatch(batch.CodecGzip, math.MaxInt32, gzipped(one)),
		"more records than counted": rawBatch(batch.CodecGzip, 2, gzipped(three)),
		"the same, not compressed":  rawBatch(batch.CodecNone, 2, three),
		"offset delta 1000":         rawBatch(batch.CodecGzip, 1, gzipped(record(0, 0, 0xd0, 0x0f, 1, 1, 0))),
		"one offset delta twice":    rawBatch(batch.CodecGzip, 2, gzipped(slices.Concat(one, one))),
		"a value beyond its record": rawBatch(batch.CodecNone, 1, record(0, 0, 0, 1, 100, 0)),
		"bytes after the headers":   rawBatch(batch.CodecNone, 1, record(0, 0, 0, 1, 1, 0, 0)),
		"a header without a name":   rawBatch(batch.CodecNone, 1, record(0, 0, 0, 1, 1, 2, 1, 1)),
		"minus one header":          rawBatch(batch.CodecNone, 1, record(0, 0, 0, 1, 1, 1)),
		"a varint of six bytes":     rawBatch(batch.CodecNone, 1, record(0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0, 1, 1, 0)),
		"gzip without its trailer":  rawBatch(batch.CodecGzip, 3, gzipped(three)[:len(gzipped(three))-8]),
		"lz4 without its end mark":  rawBatch(batch.CodecLZ4, 3, frame[:len(frame)-4]),
		"lz4 in the legacy format":  rawBatch(batch.CodecLZ4, 3, lz4With(three, lz4.LegacyOption(true))),
		"lz4 with dependent blocks": rawBatch(batch.CodecLZ4, 3, slices.Concat(lz4jsHeader, frame[len(lz4jsHeader):])),
		"lz4 in two frames":         rawBatch(batch.CodecLZ4, 3, append(lz4With(three[:99]), lz4With(three[99:])...)),
		"S2 instead of snappy":      rawBatch(batch.CodecSnappy, 3, s2.Encode(nil, three)),
		"zstd that ends in a block": rawBatch(batch.CodecZstd, 3, zstdWith(three)[:len(zstdWith(three))-6]),
	} {
		_, err := x.send(b)
		if err != kerr.InvalidRecord && (!x.apache || err != kerr.UnknownServerError) {
			x.t.Errorf("%s: got %v, want INVALID_RECORD", name, err)
		}
	}
	if end := x.seek(-1); end != 0 {
		x.t.Errorf("the end offset is %d, want 0", end)
	}
}

func sameFramings(x *sameTopic) {
	three := threeRecords()
	oneShot, _ := zstd.NewWriter(nil, zstd.WithSingleSegment(true))
	batches := []batch.Batch{
		rawBatch(batch.CodecNone, 3, three),
		rawBatch(batch.CodecGzip, 3, append(gzipped(three[:99]), gzipped(three[99:])...)),
		rawBatch(batch.CodecSnappy, 3, s2.EncodeSnappy(nil, three)),
		rawBatch(batch.CodecSnappy, 3, xerial.Encode(nil, three)),
		rawBatch(batch.CodecSnappy, 3, append(xerial.Encode(nil, three[:99]), xerial.Encode(nil, three[99:])...)),
		rawBatch(batch.CodecLZ4, 3, lz4With(three)),
		rawBatch(batch.CodecLZ4, 3, lz4With(three, lz4.BlockSizeOption(lz4.Block64Kb), lz4.BlockChecksumOption(true),
			lz4.SizeOption(uint64(len(three))), lz4.CompressionLevelOption(lz4.Level9))),
		rawBatch(batch.CodecZstd, 3, oneShot.EncodeAll(three, nil)),
		rawBatch(batch.CodecZstd, 3, zstdWith(three, zstd.WithWindowSize(128<<20))),
		rawBatch(batch.CodecZstd, 3, append(zstdWith(three[:99]), zstdWith(three[99:], zstd.WithWindowSize(32<<20))...)),
		batch.Build(batch.Spec{Codec: batch.CodecZstd, Records: []batch.Record{{Timestamp: 1000,
			Value: make([]byte, 120e6)}, {Timestamp: 2000}}}),
	}
	java, err := os.ReadFile("../../batch/testdata/java.batches")
	x.must(err)
	for b, err := range batch.All(java) {
		x.must(err)
		batches = append(batches, b)
	}
	for i, b := range batches {
		x.create()
		if _, err := x.send(b); err != nil {
			x.t.Errorf("batch %d, %s: %v", i, b.Codec(), err)
		} else if at := x.seek(1500); at != 1 {
			x.t.Errorf("batch %d, %s: the search found offset %d, want 1", i, b.Codec(), at)
		}
	}
}

// The greatest time in a batch's header is not believed.
func sameHeaderTimes(x *sameTopic) {
	now, day := time.Now().UnixMilli(), (24 * time.Hour).Milliseconds()
	for _, codec := range []batch.Codec{batch.CodecNone, batch.CodecGzip} {
		for _, claimed := range []int64{-1, now - day, now + day} {
			build := func(last int64) batch.Batch {
				b := batch.Build(batch.Spec{Codec: codec, Records: []batch.Record{{Timestamp: now}, {Timestamp: now + 1000},
					{Timestamp: last}}})
				b.SetMaxTimestamp(claimed)
				return b
			}
			x.create()
			if _, err := x.send(build(now + day)); err != kerr.InvalidTimestamp {
				x.t.Errorf("%s, header %d: a record of tomorrow got %v", codec, claimed, err)
			}
			_, err := x.send(build(now + 2000))
			x.must(err)
			stored := batch.Batch(x.fetch(x.leader(), "", 0).RecordBatches)
			x.must(stored.Check())
			if got := [...]int64{x.seek(now + 500), x.seek(-3), stored.MaxTimestamp()}; got != [...]int64{1, 2, now + 2000} {
				x.t.Errorf("%s, header %d: the search, the latest record and the stored header are %v", codec, claimed, got)
			}
		}
	}
}

// A consumer returns after its epoch has ended and its records were deleted.
func sameDeletedEpochs(x *sameTopic) {
	write := func(n int) {
		for range n {
			x.must(x.produce(batch.CodecNone, batch.Record{Timestamp: 1}))
		}
	}
	x.create()
	write(10)
	old, others := x.metadata().Topics[0].Partitions[0], []int32{1, 2, 3}
	others = slices.DeleteFunc(others, func(id int32) bool { return id == old.Leader })
	_, err := x.admin.AlterPartitionAssignments(x.ctx, kadm.AlterPartitionAssignmentsReq{x.topic: {0: others}})
	x.must(err)
	x.until(func() error {
		if p := x.metadata().Topics[0].Partitions[0]; len(p.Replicas) != 2 || p.Leader == old.Leader {
			return fmt.Errorf("the range has not moved: %+v", p)
		}
		return nil
	})
	write(5)
	for _, start := range []int64{10, 12} {
		x.until(func() error {
			_, err := x.admin.DeleteRecords(x.ctx, kadm.Offsets{x.topic: {0: {Topic: x.topic, At: start}}})
			ends, asked := x.admin.OffsetForLeaderEpoch(x.ctx, kadm.OffsetForLeaderEpochRequest{x.topic: {0: old.LeaderEpoch}})
			if end := ends[x.topic][0]; end.LeaderEpoch != old.LeaderEpoch || end.EndOffset != start {
				return fmt.Errorf("log start %d: epoch %d ends at %+v: %v, %v", start, old.LeaderEpoch, end, err, asked)
			}
			return nil
		})
	}
}

// An offset was copied from another cluster, with its leader epoch.
func sameForeignEpoch(x *sameTopic) {
	x.create()
	for range 10 {
		x.must(x.produce(batch.CodecNone, batch.Record{Timestamp: time.Now().UnixMilli()}))
	}
	x.until(func() error {
		return x.admin.CommitAllOffsets(x.ctx, x.topic, kadm.Offsets{x.topic: {0: {Topic: x.topic, At: 7, LeaderEpoch: 57}}})
	})
	own := map[string]map[int32]kgo.Offset{x.topic: {0: kgo.NewOffset().At(7).WithEpoch(57)}}
	for name, options := range map[string][]kgo.Opt{
		"a group":                      {kgo.ConsumerGroup(x.topic), kgo.ConsumeTopics(x.topic)},
		"a client with its own offset": {kgo.ConsumePartitions(own)},
	} {
		cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(x.seeds...))...)
		x.must(err)
		fetches := cl.PollFetches(x.ctx)
		cl.Close()
		if x.must(fetches.Err()); fetches.Records()[0].Offset != 7 {
			x.t.Errorf("%s continued at offset %d, want 7", name, fetches.Records()[0].Offset)
		}
	}
}
