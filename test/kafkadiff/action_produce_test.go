//go:build cluster

package kafkadiff

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/snappy/xerial"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// produce sends one batch.
type produce struct {
	target
	Records []record
	Codec   string // empty for none
	Acks    int16
	// Producer is the number of an idempotent producer, from 1. Sequence says how it deviates from the next number.
	Producer int
	Sequence string
	// Flaw is a key of flaws.
	Flaw string
}

// record has a key, a value of Size bytes, and a timestamp relative to timeT. Key "-" and Size -1 mean null.
type record struct {
	Key     string
	Size    int
	Time    int64
	Headers int
}

func (r record) String() string {
	value := fmt.Sprintf("%dB", r.Size)
	if r.Size < 0 {
		value = "null"
	}
	return fmt.Sprintf("%s:%s@T%+d%s", r.Key, value, r.Time, strings.Repeat("+header", r.Headers))
}

const (
	producersPerScript = 2
	// tomorrow is a timestamp that every setting of the scripts refuses, unless the server sets the time.
	tomorrow = 30 * 3600_000
)

func anyProduce(r *rand.Rand, ranges int) action {
	p := produce{target: anyTarget(r, ranges), Acks: oneOf[int16](r, -1, -1, 1),
		Codec: sometimes(r, 70, "gzip", "snappy", "xerial", "lz4", "zstd"), Producer: sometimes(r, 35, 1, 1, 2)}
	if chance(r, 1) {
		p.Acks = 2
	}
	if p.Producer > 0 {
		p.Sequence = sometimes(r, 35, "repeat", "repeat the third last", "repeat the sixth last", "gap", "zero",
			"new epoch", "new epoch with a gap", "old epoch")
	}
	if p.Flaw = sometimes(r, 12, flawNames...); p.Flaw == "" {
		p.Flaw = sometimes(r, 15, likeSarama)
	}
	for range oneOf(r, 1, 1, 2, 3, 3, 6) {
		rec := record{Key: oneOf(r, "a", "b", "c", "d", "e", ""), Size: oneOf(r, -1, 0, 5, 5, 60, 60, 300, 3000),
			Time: r.Int64N(20) * 500, Headers: sometimes(r, 15, 1, 3)}
		if chance(r, 1) {
			rec.Key = "-"
		}
		if chance(r, 1) {
			rec.Time = tomorrow
		}
		p.Records = append(p.Records, rec)
	}
	return p
}

// sender is an idempotent producer on one range.
type sender struct {
	epoch int16
	next  int32
	sent  [][]byte // the stored batches
}

func (p produce) run(s *side) answer {
	state := s.state(p.Range)
	d := newDraft(p.Records, p.Codec)
	var records []byte
	var from *sender
	if p.Producer > 0 {
		from = &state.senders[p.Producer-1]
		d.ProducerID = s.producers[p.Producer-1]
		d.ProducerEpoch, d.FirstSequence, records = from.number(p.Sequence)
	}
	if records == nil {
		records = d.encode(p.Flaw)
	}
	name, id := s.topic(p.target)
	before := s.end(p.Range)
	a := s.deliver(produceRequest(name, id, p.Range, p.Acks, records), from)
	appended := s.end(p.Range) - before
	if a["Appended"] = fmt.Sprint(appended); appended > 0 {
		state.read = nil
		if from != nil {
			sent := batch.Batch(records)
			from.epoch, from.next, from.sent = sent.ProducerEpoch(), sent.LastSequence()+1, append(from.sent, records)
		}
		nextMillisecond()
	}
	return a
}

// deliver is ask for Produce. Like a client, it repeats a producer's first batch once after NOT_ENOUGH_REPLICAS, with
// which vtop answers a sequence above 0. from is nil without idempotence.
func (s *side) deliver(req *kmsg.ProduceRequest, from *sender) answer {
	a, b := s.ask(req), batch.Batch(req.Topics[0].Partitions[0].Records)
	for _, value := range a {
		if value == "NOT_ENOUGH_REPLICAS" && from != nil && len(from.sent) == 0 && b.BaseSequence() > 0 {
			return s.ask(req)
		}
	}
	return a
}

// nextMillisecond gives the next record that takes its time from the clock a greater timestamp, on both servers.
func nextMillisecond() { time.Sleep(3 * time.Millisecond) }

// number returns the producer epoch and the sequence number of the next batch, or an earlier batch to send again.
func (from *sender) number(deviation string) (epoch int16, sequence int32, again []byte) {
	back := map[string]int{"repeat": 1, "repeat the third last": 3, "repeat the sixth last": 6}[deviation]
	switch {
	case back > 0 && len(from.sent) > 0:
		return 0, 0, from.sent[max(len(from.sent)-back, 0)]
	case deviation == "gap":
		return from.epoch, from.next + 2, nil
	case deviation == "zero":
		return from.epoch, 0, nil
	case deviation == "new epoch":
		return from.epoch + 1, 0, nil
	case deviation == "new epoch with a gap":
		return from.epoch + 1, 3, nil
	case deviation == "old epoch":
		return max(from.epoch-1, 0), from.next, nil
	}
	return from.epoch, from.next, nil
}

func produceRequest(topic string, id [16]byte, index int32, acks int16, records []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Acks: acks, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: topic,
		TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: index, Records: records}}}}}
}

// draft is a batch before it is encoded. It uses franz-go's encoders, not vtop's.
type draft struct {
	kmsg.RecordBatch
	records []kmsg.Record
	codec   string
}

var codecNumbers = map[string]int16{"gzip": 1, "snappy": 2, "xerial": 2, "lz4": 3, "zstd": 4}

func newDraft(records []record, codec string) *draft {
	d := &draft{codec: codec, RecordBatch: kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2,
		Attributes: codecNumbers[codec], LastOffsetDelta: int32(len(records) - 1), NumRecords: int32(len(records)),
		FirstTimestamp: timeT + records[0].Time, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}}
	for i, r := range records {
		out := kmsg.Record{TimestampDelta64: r.Time - records[0].Time, OffsetDelta: int32(i)}
		if r.Key != "-" {
			out.Key = append([]byte{}, r.Key...)
		}
		if r.Size >= 0 {
			out.Value = bytes.Repeat(fmt.Appendf(nil, "%d.%d.", i, r.Time), r.Size+1)[:r.Size]
		}
		out.Headers = []kmsg.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}, {Value: []byte{}}}[:r.Headers]
		d.records, d.MaxTimestamp = append(d.records, out), max(d.MaxTimestamp, timeT+r.Time)
	}
	return d
}

func (d *draft) plain() (out []byte) {
	for _, r := range d.records {
		fields := r.AppendTo(nil)[1:] // without the length, which is 0
		out = append(binary.AppendVarint(out, int64(len(fields))), fields...)
	}
	return out
}

var compressors = func() map[string]kgo.Compressor {
	out := map[string]kgo.Compressor{}
	for name, codec := range map[string]kgo.CompressionCodec{"gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()} {
		out[name], _ = kgo.DefaultCompressor(codec) // these codecs exist
	}
	return out
}()

func (d *draft) compress(plain []byte) []byte {
	switch d.codec {
	case "":
		return plain
	case "xerial": // snappy as the Java client frames it
		return xerial.Encode(nil, plain)
	}
	out, _ := compressors[d.codec].Compress(new(bytes.Buffer), plain)
	return out
}

func (d *draft) encode(flawName string) []byte {
	f := flaws[flawName]
	if f.before != nil {
		f.before(d)
	}
	if d.Records == nil {
		d.Records = d.compress(d.plain())
	}
	b := batch.Batch(d.AppendTo(nil))
	if b.Reseal(); f.after != nil {
		return f.after(b)
	}
	return b
}

// flaw changes a batch before its CRC is computed, or after.
type flaw struct {
	before func(*draft)
	after  func([]byte) []byte
}

const likeSarama = "greatest time -1"

var flaws = map[string]flaw{
	likeSarama:               {before: func(d *draft) { d.MaxTimestamp = -1 }},
	"greatest time too low":  {before: func(d *draft) { d.MaxTimestamp = timeT - 1 }},
	"greatest time too high": {before: func(d *draft) { d.MaxTimestamp += 7000 }},
	"leader epoch set":       {before: func(d *draft) { d.PartitionLeaderEpoch = 77 }},
	"base offset set":        {before: func(d *draft) { d.FirstOffset = 77 }},
	"20 bytes of 0xff":       {before: func(d *draft) { d.Records = d.compress(bytes.Repeat([]byte{0xff}, 20)) }},
	"not compressed":         {before: func(d *draft) { d.Attributes, d.Records = max(d.Attributes, 1), d.plain() }},
	"count 2^31-1": {before: func(d *draft) {
		d.NumRecords, d.LastOffsetDelta = math.MaxInt32, math.MaxInt32-1
	}},
	"count too high":    {before: func(d *draft) { d.NumRecords++; d.LastOffsetDelta++ }},
	"count too low":     {before: func(d *draft) { d.records = append(d.records, d.records[0]) }},
	"last delta wrong":  {before: func(d *draft) { d.LastOffsetDelta += 5 }},
	"offset delta 1000": {before: func(d *draft) { d.records[len(d.records)-1].OffsetDelta = 1000 }},
	"no records":        {before: func(d *draft) { d.records, d.NumRecords, d.LastOffsetDelta = nil, 0, -1 }},
	"last record cut":   {before: func(d *draft) { d.Records = d.compress(d.plain()[:len(d.plain())-1]) }},
	"control batch":     {before: func(d *draft) { d.Attributes |= 0x20 }},
	"append time set":   {before: func(d *draft) { d.Attributes |= 0x08 }},
	"codec 7":           {before: func(d *draft) { d.Attributes |= 0x07 }},
	"wrong CRC":         {after: func(b []byte) []byte { b[len(b)-1] ^= 1; return b }},
	"batch cut":         {after: func(b []byte) []byte { return b[:len(b)-1] }},
	"two batches":       {after: func(b []byte) []byte { return slices.Concat(b, b) }},
	"no batch":          {after: func([]byte) []byte { return []byte{} }},
}

var flawNames = func() (names []string) {
	for name := range flaws {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}()
