package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
)

const (
	readCommitted = 1
	// These are the first versions of Fetch that check the last epoch, and that name topics by their ids.
	epochVersion, idVersion = 12, 13
)

// SourcePartition is a partition at its leader.
type SourcePartition struct {
	Topic  string
	ID     vtop.TopicID
	Index  int32
	Leader SourceLeader
}

// FetchPosition is where a fetch continues.
type FetchPosition struct {
	SourcePartition
	Offset vtop.Offset
	// LastEpoch is that of the records before Offset, or -1. The leader reports if it no longer has them (KIP-320).
	LastEpoch int32
}

// FetchLimits are those of one fetch. The first batch may exceed the bytes.
type FetchLimits struct {
	Bytes, PartitionBytes int32
	Wait                  time.Duration
}

// Fetched is the response to a fetch.
type Fetched struct {
	// Parts has an entry for each position. It is nil if the broker has left it out, as it does above a quota.
	Parts []*kmsg.FetchResponseTopicPartition
	// Bytes counts the records.
	Bytes int
	// ChecksEpochs is false for a broker that ignores Position.LastEpoch.
	ChecksEpochs bool
	// HasIDs is false if the fetch has named the topics, because they have no ids or the broker is older than Kafka 3.1.
	HasIDs bool
}

// namedFetch is a fetch in a version that names its topics.
type namedFetch struct{ *kmsg.FetchRequest }

func (namedFetch) MaxVersion() int16 { return idVersion - 1 }

// Fetch reads with read_committed. A broker fills its response in the order of the positions.
func (c *Source) Fetch(ctx context.Context, broker int32, positions []FetchPosition,
	limits FetchLimits) (Fetched, error) {
	plain := fetchRequest(positions, limits)
	var req kmsg.Request = plain
	if slices.ContainsFunc(positions, func(at FetchPosition) bool { return at.ID.IsZero() }) {
		req = namedFetch{plain}
	}
	answer, err := c.kafka.Broker(int(broker)).Request(ctx, req)
	resp, _ := answer.(*kmsg.FetchResponse)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return Fetched{}, fmt.Errorf("fetch from broker %d: %w", broker, err)
	}
	found := make(map[SourcePartition]*kmsg.FetchResponseTopicPartition, len(positions))
	out := Fetched{ChecksEpochs: resp.Version >= epochVersion, HasIDs: resp.Version >= idVersion}
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			found[SourcePartition{Topic: t.Topic, ID: t.TopicID, Index: p.Partition}] = &t.Partitions[i]
			out.Bytes += len(p.RecordBatches)
		}
	}
	for _, at := range positions {
		key := SourcePartition{Topic: at.Topic, Index: at.Index}
		if out.HasIDs {
			key = SourcePartition{ID: at.ID, Index: at.Index}
		}
		out.Parts = append(out.Parts, found[key])
	}
	return out, nil
}

// fetchRequest lists a topic again whenever the order needs it, as Kafka's own client does.
func fetchRequest(positions []FetchPosition, limits FetchLimits) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch, req.IsolationLevel = -1, -1, readCommitted
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, limits.Bytes, int32(limits.Wait.Milliseconds())
	for i, at := range positions {
		if i == 0 || at.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: at.Topic, TopicID: at.ID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = at.Index, int64(at.Offset), limits.PartitionBytes
		p.CurrentLeaderEpoch, p.LastFetchedEpoch = at.Leader.Epoch, at.LastEpoch
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// Bound is an offset that a leader can report.
type Bound int

// The bounds of a partition. Start includes tiered records.
const (
	LogStart Bound = iota
	LastStable
	LogEnd
	// ahead is the first record whose timestamp is more than clockSkew in the future.
	ahead
)

const clockSkew = 5 * time.Minute

var errOmitted = errors.New("the response lacks the partition")

// Offset asks the leader for a bound of its partition.
func (c *Source) Offset(ctx context.Context, of SourcePartition, bound Bound) (vtop.Offset, error) {
	answer := c.offsets(ctx, []SourcePartition{of}, bound)[SourceRange{of.Topic, of.Index}]
	return answer.offset, answer.err
}

// Gaps asks the leader for the gaps of a partition that ends at end. Only a vtop has any, and only in a long log.
func (c *Source) Gaps(ctx context.Context, of SourcePartition, end vtop.Offset) (gaps gap.List, err error) {
	if end < gap.Fallback {
		return nil, nil
	}
	req := offsetsRequest([]SourcePartition{of}, LogStart)
	req.Topics[0].Partitions[0].UnknownTags.Set(gap.Tag, nil)
	resp, err := req.RequestWith(ctx, c.kafka.Broker(int(of.Leader.Broker)))
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = errOmitted
	}
	if err != nil {
		return nil, fmt.Errorf("ask broker %d for the gaps: %w", of.Leader.Broker, err)
	}
	p := &resp.Topics[0].Partitions[0]
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if decoded, err := gap.Decode(value); tag == gap.Tag && err == nil {
			gaps = decoded
		}
	})
	return gaps, kerr.ErrorForCode(p.ErrorCode)
}

type listedOffset struct {
	offset vtop.Offset
	err    error
}

// offsets is like Offset for partitions of one leader. The result has an entry for each of them.
func (c *Source) offsets(ctx context.Context, of []SourcePartition, bound Bound) map[SourceRange]listedOffset {
	broker, out := of[0].Leader.Broker, make(map[SourceRange]listedOffset, len(of))
	resp, err := offsetsRequest(of, bound).RequestWith(ctx, c.kafka.Broker(int(broker)))
	missing := fmt.Errorf("ask broker %d for an offset: %w", broker, cmp.Or(err, errOmitted))
	for _, p := range of {
		out[SourceRange{p.Topic, p.Index}] = listedOffset{err: missing}
	}
	if err != nil {
		return out
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset < 0 {
				p.ErrorCode = kerr.OffsetNotAvailable.Code
			}
			out[SourceRange{t.Topic, p.Partition}] = listedOffset{vtop.Offset(p.Offset), kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return out
}

func offsetsRequest(of []SourcePartition, bound Bound) *kmsg.ListOffsetsRequest {
	const latest, earliest = -1, -2
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	switch p.Timestamp = latest; bound {
	case LogStart:
		p.Timestamp = earliest
	case LastStable:
		req.IsolationLevel = readCommitted
	case ahead:
		p.Timestamp = time.Now().Add(clockSkew).UnixMilli()
	}
	for i, at := range of {
		if i == 0 || at.Topic != of[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: at.Topic})
		}
		p.Partition, p.CurrentLeaderEpoch = at.Index, at.Leader.Epoch
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}
