package importverify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

const (
	fetchBytes = 1 << 20
	retryPause = 200 * time.Millisecond
)

// Cluster is one of the two clusters.
type Cluster struct {
	*imports.Source
	// ID is the expected one, or empty.
	ID string
}

// side is a topic in one cluster. It is safe for concurrent use.
type side struct {
	Cluster
	name     string
	id       vtop.TopicID
	patience time.Duration

	mu sync.Mutex
	// known is nil after an error.
	known *imports.SourceTopic
}

func (s *side) topic(ctx context.Context) (imports.SourceTopic, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		meta, err := s.Metadata(ctx, s.name)
		t := meta.Topics[s.name]
		if err = cmp.Or(err, meta.CheckCluster(cmp.Or(s.ID, meta.Cluster)), t.CheckID(s.id)); err != nil {
			return t, err
		}
		s.known, s.id = &t, t.ID
	}
	return *s.known, nil
}

// atLeader repeats a request through a change of the leader.
func (s *side) atLeader(ctx context.Context, index int32, ask func(imports.SourcePartition) error) error {
	defer waiting.For(ctx, "a range's leader, in the source or in this cluster")(true)
	for began := time.Now(); ; {
		t, err := s.topic(ctx)
		p, noLeader := t.Partition(index)
		if err = cmp.Or(err, noLeader); err == nil {
			err = ask(p)
		}
		if refusal, ok := errors.AsType[*kerr.Error](err); err == nil || ok && !refusal.Retriable ||
			time.Since(began) > s.patience || wait.Sleep(ctx, retryPause) != nil {
			return err
		}
		s.mu.Lock()
		s.known = nil
		s.mu.Unlock()
	}
}

func (s *side) bound(ctx context.Context, index int32, which imports.Bound) (offset int64, err error) {
	err = s.atLeader(ctx, index, func(p imports.SourcePartition) error {
		found, err := s.Offset(ctx, p, which)
		offset = int64(found)
		return err
	})
	return offset, err
}

// count counts the offsets from from to before end that are in no gap. If the server does not answer, all count.
func (s *side) count(ctx context.Context, index int32, from, end int64) int64 {
	var gaps gap.List
	if from < end {
		_ = s.atLeader(ctx, index, func(p imports.SourcePartition) (err error) {
			gaps, err = s.Gaps(ctx, p, vtop.Offset(end))
			return err
		})
	}
	return gaps.Count(vtop.Offset(from), vtop.Offset(end))
}

// records iterates over the committed records in [from, end) that are not deleted meanwhile.
func (s *side) records(ctx context.Context, index int32, from, end int64) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		for from < end {
			var records []*kgo.Record
			err := s.atLeader(ctx, index, func(p imports.SourcePartition) (err error) {
				records, from, err = s.fetch(ctx, p, from)
				return err
			})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, r := range records {
				if r.Offset >= end || !yield(r, nil) {
					return
				}
			}
		}
	}
}

var decompressor = kgo.DefaultDecompressor()

// inFormat2 converts the formats from before Kafka 0.11 as an import does. The library reads the wrong timestamps from
// their compressed messages, and fails at lz4 in format 0.
func inFormat2(data []byte) (out []byte) {
	for len(data) > 0 {
		b, rest, _, err := batch.ParseAnyFormat(data)
		if err != nil { // the library reports it, unless the response only ends there
			return append(out, data...)
		}
		out, data = append(out, b...), rest
	}
	return out
}

// fetch decodes with the consumer of the Kafka library, which shares no code with an import.
func (s *side) fetch(ctx context.Context, p imports.SourcePartition,
	from int64) (_ []*kgo.Record, next int64, _ error) {
	at := []imports.FetchPosition{{SourcePartition: p, Offset: vtop.Offset(from), LastEpoch: -1}}
	// At a final gap, a fetch waits as long as it may. But tiered records need a wait.
	for _, patience := range []time.Duration{0, time.Second} {
		got, err := s.Fetch(ctx, p.Leader.Broker, at, imports.FetchLimits{Bytes: fetchBytes, PartitionBytes: fetchBytes,
			Wait: patience})
		if err != nil {
			return nil, from, err
		} else if got.Parts[0] == nil {
			continue
		}
		got.Parts[0].RecordBatches = inFormat2(got.Parts[0].RecordBatches)
		part, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: from, Topic: p.Topic,
			Partition: p.Index, IsolationLevel: kgo.ReadCommitted()}, got.Parts[0], decompressor, nil)
		if errors.Is(part.Err, kerr.OffsetOutOfRange) {
			if start, err := s.Offset(ctx, p, imports.LogStart); err != nil || int64(start) > from {
				return nil, max(from, int64(start)), err
			}
		}
		if part.Err != nil {
			return nil, from, fmt.Errorf("offset %d: %w", from, part.Err)
		} else if next > from {
			return part.Records, next, nil
		}
	}
	return nil, from, fmt.Errorf("broker %d returns nothing at offset %d", p.Leader.Broker, from)
}
