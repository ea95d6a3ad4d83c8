package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxBatch is the largest batch that a node accepts, and defaultBatch the default of max.message.bytes.
	maxBatch     = 64 << 20
	defaultBatch = 1048588
	// bufferedBytes limits the records that wait for their acknowledgement.
	bufferedBytes = 16 << 20
	// graceTime is how long an interrupted Produce waits for the records that it has already taken.
	graceTime = 3 * time.Second
)

// Source provides the records for Produce.
type Source interface {
	// Next returns io.EOF after the last record. Record.Partition is a range or AnyRange, and a zero timestamp means now.
	Next() (*Record, error)
	// Where names the place of the last record for an error message, such as "line 7".
	Where() string
}

// Target says where and how Produce writes.
type Target struct {
	Topic string
	// Range, unless it is AnyRange, gets all records.
	Range int32
	// Create creates the topic if it does not exist.
	Create      bool
	Compression kgo.CompressionCodec
	Transaction Transaction
}

// Produced is the result of Produce.
type Produced struct {
	Topic string `json:"topic"`
	// Records and Bytes were acknowledged. Unconfirmed records were sent or queued, and may be written or not.
	Records     int64 `json:"records"`
	Bytes       int64 `json:"bytes"`
	Unconfirmed int64 `json:"unconfirmed"`
	// Ranges lists the ranges that got records.
	Ranges []Written `json:"ranges"`
	// Transaction is the outcome of Target.Transaction, or empty without one.
	Transaction Outcome `json:"transaction,omitempty"`
}

// Written describes the acknowledged records of one range. Records of other producers may be between them.
type Written struct {
	Range   int32 `json:"range"`
	Records int64 `json:"records"`
	First   int64 `json:"first_offset"`
	Last    int64 `json:"last_offset"`
}

// producer is one call of Produce.
type producer struct {
	*session
	layout layout
	target Target
	limit  int
	client *kgo.Client

	mu sync.Mutex
	// stopped is set once no further record may be sent.
	stopped bool
	failure error
	result  Produced
	ranges  []Written
	// movedAt is when the last record was acknowledged, or the first unconfirmed one was taken.
	movedAt time.Time
}

// Produce writes the records of a source, each once and with acks=all. It stops at the first error; the result says
// what was written until then. The source is read in another goroutine, which outlives Produce if a call of Next is
// blocked when ctx ends.
func Produce(ctx context.Context, cluster Cluster, target Target, source Source, observer Observer) (Produced, error) {
	s, l, err := cluster.open(ctx, target.Topic, target.Create)
	if err != nil {
		return Produced{}, err
	}
	defer s.Close()
	if err := s.checkRange(l, target.Range); err != nil {
		return Produced{}, err
	}
	p := &producer{session: s, layout: l, target: target, limit: s.batchLimit(ctx, l),
		ranges: make([]Written, len(l.leaders)), result: Produced{Topic: target.Topic, Ranges: []Written{}}}
	p.client, err = cluster.client(append(target.Transaction.options(),
		kgo.DefaultProduceTopic(target.Topic), kgo.RecordPartitioner(partitioner{}),
		kgo.ProducerBatchMaxBytes(int32(p.limit)), kgo.ProducerBatchCompression(target.Compression),
		kgo.MaxBufferedBytes(max(bufferedBytes, 2*p.limit)), kgo.MaxBufferedRecords(50_000),
		kgo.StopProducerOnDataLossDetected())...)
	if err != nil {
		return Produced{}, err
	}
	defer p.client.Close()
	if err := p.begin(ctx); err != nil {
		return Produced{}, err
	}
	sent := make(chan error, 1)
	go func() { sent <- errors.Join(p.send(source), p.client.Flush(context.Background())) }()
	err = p.await(ctx, sent, observer)
	result := p.summary()
	result.Transaction, err = p.end(ctx, err)
	return result, err
}

// batchLimit returns the topic's max.message.bytes. A login that may not read it gets the default without asking, so
// that no refusal is recorded.
func (s *session) batchLimit(ctx context.Context, l layout) int {
	if l.allowed >= 0 && l.allowed&(1<<kmsg.ACLOperationDescribeConfigs) == 0 {
		return defaultBatch
	}
	req, topic := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	topic.ResourceType, topic.ResourceName = kmsg.ConfigResourceTypeTopic, s.topic
	topic.ConfigNames = []string{"max.message.bytes"}
	req.Resources = append(req.Resources, topic)
	resp, err := req.RequestWith(ctx, s)
	if err != nil || len(resp.Resources) != 1 {
		return defaultBatch
	}
	for _, setting := range resp.Resources[0].Configs {
		if setting.Name == topic.ConfigNames[0] && setting.Value != nil {
			if n, err := strconv.Atoi(*setting.Value); err == nil {
				return min(max(n, 512), maxBatch) // the library needs 512 bytes
			}
		}
	}
	return defaultBatch
}

// send passes the records of the source to the client.
func (p *producer) send(source Source) error {
	acknowledge := p.acknowledge
	for {
		r, err := source.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = p.prepare(r)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", source.Where(), err)
		}
		if !p.take() {
			return nil
		}
		p.client.Produce(context.Background(), r, acknowledge)
	}
}

// prepare refuses a record that the topic can't take, so that no later record is written in its place.
func (p *producer) prepare(r *Record) error {
	if p.target.Range != AnyRange {
		r.Partition = p.target.Range
	}
	if r.Topic = ""; r.Partition < AnyRange { // see sameRangeAs
		r.Partition = (AnyRange - 1 - r.Partition) % int32(len(p.layout.leaders))
	}
	const batchOverhead, headerOverhead = 88, 6
	if size := sizeOf(r); size+batchOverhead+headerOverhead*len(r.Headers) > p.limit {
		return fmt.Errorf("%w: a record of %d bytes does not fit into a batch of %d; raise the topic's "+
			"max.message.bytes, which the login must be allowed to read (DescribeConfigs)", ErrInput, size, p.limit)
	}
	return p.checkRange(p.layout, r.Partition)
}

// sameRangeAs is the range of a record without a key that was read from a range of another topic. All records from that
// range go to one range, so they keep their order.
func sameRangeAs(index int32) int32 { return AnyRange - 1 - index }

// take counts a record as unconfirmed. It returns false if the record must not be sent.
func (p *producer) take() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return false
	}
	if p.result.Unconfirmed++; p.result.Unconfirmed == 1 {
		p.movedAt = time.Now()
	}
	return true
}

func (p *producer) acknowledge(r *Record, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		if p.stopped = true; p.failure == nil {
			p.failure = explain(err, fmt.Sprintf("write to topic %q", p.topic))
		}
		var refusal *kerr.Error
		if errors.As(err, &refusal) && !refusal.Retriable {
			p.result.Unconfirmed--
		}
		return
	}
	p.result.Unconfirmed--
	p.result.Records++
	p.result.Bytes += int64(sizeOf(r))
	p.movedAt = time.Now()
	for int(r.Partition) >= len(p.ranges) { // the topic has grown
		p.ranges = append(p.ranges, Written{})
	}
	w := &p.ranges[r.Partition]
	if w.Records++; w.Records == 1 {
		w.Range, w.First = r.Partition, r.Offset
	}
	w.Last = r.Offset
}

// await waits until all records are acknowledged, one has failed, none has moved for too long, or ctx ends.
func (p *producer) await(ctx context.Context, sent <-chan error, observer Observer) error {
	tick := time.NewTicker(retryPause)
	defer tick.Stop()
	for {
		select {
		case err := <-sent:
			p.mu.Lock()
			defer p.mu.Unlock()
			return errors.Join(p.failure, err)
		case <-ctx.Done():
			return p.stop(ctx.Err())
		case <-tick.C:
		}
		p.mu.Lock()
		result, failure, stalled := p.result, p.failure, time.Since(p.movedAt) > p.patience
		p.mu.Unlock()
		switch {
		case failure != nil:
			return p.stop(failure)
		case stalled && result.Unconfirmed > 0:
			return p.stop(fmt.Errorf("no record was acknowledged for %s; vtopctl status shows whether %s takes writes",
				p.patience, p.topic))
		case observer.Progress != nil:
			observer.Progress(Progress{Read: result.Records + result.Unconfirmed, Matched: result.Records})
		}
	}
}

// stop takes no more records, and waits briefly for those in flight.
func (p *producer) stop(cause error) error {
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), graceTime)
	defer cancel()
	_ = p.client.Flush(ctx) // the result counts what remains
	return cause
}

func (p *producer) summary() Produced {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := p.result
	for _, w := range p.ranges {
		if w.Records > 0 {
			result.Ranges = append(result.Ranges, w)
		}
	}
	return result
}

// partitioner keeps the range that a record names. Otherwise it hashes the key as Kafka's Java client does. Records
// without a key all go to one range, so that the lines of a file keep their order.
type partitioner struct{}

// ForTopic implements kgo.Partitioner.
func (partitioner) ForTopic(string) kgo.TopicPartitioner {
	return &topicPartitioner{byKey: kgo.StickyKeyPartitioner(nil).ForTopic("")}
}

type topicPartitioner struct{ byKey kgo.TopicPartitioner }

// RequiresConsistency implements kgo.TopicPartitioner.
func (*topicPartitioner) RequiresConsistency(*Record) bool { return true }

// Partition implements kgo.TopicPartitioner.
func (t *topicPartitioner) Partition(r *Record, ranges int) int {
	if r.Partition != AnyRange {
		return int(r.Partition)
	}
	return t.byKey.Partition(r, ranges) // it keeps its choice, because OnNewBatch is not passed on
}
