package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/waiting"
)

const (
	// batchBytes limits a batch of several records before its compression.
	batchBytes  = 1 << 20
	produceTime = 10 * time.Second
)

// identify gets a producer id, unless the writer has one.
func (w *writer) identify(ctx context.Context, action string) error {
	if w.producer != nil {
		return nil
	}
	return w.retry(ctx, "a producer id, to "+action, func(ctx context.Context) error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = w.transaction.id(), int32(w.transaction.Timeout.Milliseconds())
		resp, err := req.RequestWith(ctx, w)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return explain(err, action)
		}
		w.producer = &batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}
		return nil
	})
}

// send makes one request for lanes that have the same leader, and leaves the answers in them. It returns the throttle
// time. It changes nothing else, so the calls for different leaders can run at the same time.
func (w *writer) send(ctx context.Context, r *round, lanes []*lane) time.Duration {
	topic, asked := kmsg.ProduceRequestTopic{Topic: w.topic, TopicID: w.layout.id}, map[int32]*lane{}
	for _, l := range lanes {
		if l.err = w.pack(r, l); l.err == nil {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: l.Range, Records: l.batch})
			asked[l.Range] = l
		}
	}
	if len(asked) == 0 {
		return 0
	}
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.Topics = w.transaction.id(), -1, append(req.Topics, topic)
	req.TimeoutMillis = int32(produceTime.Milliseconds())
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	ended := waiting.For(ctx, fmt.Sprintf("the leader of %s/%d to acknowledge records", w.topic, lanes[0].Range))
	resp, err := req.RequestWith(ctx, w.Broker(int(w.layout.leader(lanes[0].Range))))
	ended(err == nil)
	for _, l := range asked {
		l.err, l.answeredAt = cmp.Or(err, errNoAnswer), time.Now()
	}
	if err != nil {
		return 0
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if l := asked[p.Partition]; l != nil {
				l.offset, l.err = p.BaseOffset, refusalOf(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	return time.Duration(resp.ThrottleMillis) * time.Millisecond
}

var errNoAnswer = errors.New("the response omits the range")

// pack builds the next batch of a lane, unless it has one.
func (w *writer) pack(r *round, l *lane) error {
	if l.batch != nil {
		return nil
	}
	spec, first := r.next(l, min(batchBytes, w.safeSize())), &r.items[l.waiting[0]]
	spec.Producer = &batch.Producer{ID: w.producer.ID, Epoch: w.producer.Epoch, Sequence: l.sequence}
	b := batch.Build(spec)
	if l.count = len(spec.Records); len(b) > w.rules.MaxBatch && l.count == 1 && first.squeeze {
		b = squeeze(spec, w.rules.MaxBatch)
	}
	if len(b) > w.largest {
		advice := raiseLimit
		if !first.squeeze {
			advice += ", or try --compression zstd"
		}
		return fmt.Errorf("%w: a record of %d bytes does not fit into a batch of %d; %s", ErrInput, first.size, w.largest,
			advice)
	}
	if l.batch = b; w.transaction.ID != "" {
		b.SetTransactional(true)
	}
	return nil
}

// squeeze tries ever slower ways to get a batch below a limit, and returns the smallest result.
func squeeze(spec batch.Spec, limit int) batch.Batch {
	spec.Codec = batch.CodecZstd
	best := batch.Build(spec)
	if len(best) <= limit {
		return best
	}
	spec.Codec = batch.CodecNone
	plain := batch.Build(spec)
	const highestLevel = 22
	for codec := range batch.CodecZstd + 1 {
		if b, err := plain.Recompress(codec, highestLevel); err == nil && len(b) < len(best) {
			best = b
		}
		if len(best) <= limit {
			break
		}
	}
	return best
}

// mayBeStored reports whether a batch can be in the log after an error.
func mayBeStored(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code == kerr.RequestTimedOut || code == kerr.NotEnoughReplicasAfterAppend || code == kerr.UnknownServerError
	}
	network, ok := errors.AsType[*net.OpError](err)
	return !(ok && network.Op == "dial") && !errors.Is(err, ErrInput)
}

// overQuota reports whether a node has refused a batch because the quota is used up, perhaps by other clients. Only the
// text says so: the code is the same as without a majority.
func overQuota(err error) bool {
	refusal, ok := errors.AsType[nodeError](err)
	return ok && strings.Contains(refusal.text, "producer_byte_rate")
}

// blamesRecord reports whether a refusal depends on the records in the batch.
func blamesRecord(err error) bool {
	return slices.ContainsFunc([]error{ErrInput, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.MessageTooLarge,
		kerr.RecordListTooLarge}, func(cause error) bool { return errors.Is(err, cause) })
}
