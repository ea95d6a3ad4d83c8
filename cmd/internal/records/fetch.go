package records

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	fetchBytes = 4 << 20
	fetchWait  = 500 * time.Millisecond
	// A request asks each range for as many bytes as take about decodedBytes once they are decoded, within these limits.
	leastRangeBytes, mostRangeBytes = 128 << 10, 1 << 20
	decodedBytes                    = 3 << 20
	// Compressed records can be far larger than their response. So at most maxDecoding responses are decoded at a time,
	// each in pieces that end with the range that reaches pieceBytes.
	maxDecoding = 4
	pieceBytes  = 1 << 20
)

// fetched is the result of one request, or a piece of it.
type fetched struct {
	leader int32
	parts  []part
	sentAt time.Time
	// more says that another piece follows.
	more bool
}

// part is one range of a request.
type part struct {
	cursor *cursor
	// next is the offset to ask for. Once got is set, it is the offset after that.
	next int64
	// got and err are both nil if the response lacks the range.
	got *kgo.FetchPartition
	err error
	// fitting is the number of bytes that would have taken decodedBytes, or 0 without records.
	fitting int64
}

// request puts another range first in each round, because the first ranges can fill the response.
func (s *scan) request(parts []part, id [16]byte, round int) *kmsg.FetchRequest {
	req, topic := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(fetchWait.Milliseconds()), 1, fetchBytes
	req.IsolationLevel = isolation(s.onlyCommitted)
	topic.Topic, topic.TopicID = s.topic, id
	for i := range parts {
		from, p := parts[(i+round)%len(parts)], kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = from.cursor.index, from.next, s.rangeBytes
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

// fetch sends a request, and passes the decoded response to s.results. It runs in a goroutine of its own, so it reads
// only the index of a cursor.
func (s *scan) fetch(ctx context.Context, req *kmsg.FetchRequest, f fetched) {
	resp, err := req.RequestWith(ctx, s.Broker(int(f.leader)))
	answers := map[int32]*kmsg.FetchResponseTopicPartition{}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				answers[t.Partitions[i].Partition] = &t.Partitions[i]
			}
		}
	}
	s.decoding <- struct{}{} // those before it end with ctx
	defer func() { <-s.decoding }()
	for rest := f.parts; len(rest) > 0 && ctx.Err() == nil; {
		n := 0
		for bytes := 0; n < len(rest) && bytes < pieceBytes; n++ {
			if p := &rest[n]; err != nil {
				p.err = err
			} else if answer := answers[p.cursor.index]; answer != nil {
				bytes += s.decode(p, answer)
			}
		}
		f.parts, f.more = slices.Clone(rest[:n]), n < len(rest)
		clear(rest[:n]) // so that the records are freed after their visit
		rest = rest[n:]
		select {
		case s.results <- f:
		case <-ctx.Done():
		}
	}
}

// decode completes a part, and returns the memory of its records.
func (s *scan) decode(p *part, answer *kmsg.FetchResponseTopicPartition) (bytes int) {
	if p.err = kerr.ErrorForCode(answer.ErrorCode); p.err != nil {
		return 0
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: p.next, Topic: s.topic, Partition: p.cursor.index}
	if s.onlyCommitted {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	got, next := kgo.ProcessFetchPartition(options, answer, s.decompressor, func(m kgo.FetchBatchMetrics) {
		bytes += m.UncompressedBytes + recordOverhead*m.NumRecords
	})
	if p.got, p.next = &got, next; bytes > 0 {
		p.fitting = decodedBytes * int64(len(answer.RecordBatches)) / int64(bytes)
	}
	return bytes
}
