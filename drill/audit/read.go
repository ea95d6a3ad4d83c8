package audit

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Read is one record as it was read back.
type Read struct {
	// ID is NotInLedger for a record of other clients.
	ID     uint64
	Range  int32
	Offset int64
	// Epoch is the leader epoch in the record's batch.
	Epoch int32
	// Sum is a hash of the value.
	Sum uint64
}

// ReadOf converts a Kafka record. The result has an id only if the value is a Payload.
func ReadOf(r *kgo.Record) (Read, error) {
	id, err := PayloadID(r.Value)
	if err != nil {
		id, err = NotInLedger, fmt.Errorf("%s/%d offset %d: %w", r.Topic, r.Partition, r.Offset, err)
	}
	return Read{ID: id, Range: r.Partition, Offset: r.Offset, Epoch: r.LeaderEpoch, Sum: sumOf(r.Value)}, err
}

// ReadTo reads with client, which consumes one topic, until it has passed the end (exclusive) of each range. Ranges
// without an end are not read.
func ReadTo(ctx context.Context, client *kgo.Client, ends map[int32]int64, record func(*kgo.Record)) error {
	left := maps.Clone(ends)
	maps.DeleteFunc(left, func(_ int32, end int64) bool { return end == 0 })
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%s: %w",
				phrase.CountedAs(len(left), "range was not read to its end", "ranges were not read to their ends"), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			end, reading := left[r.Partition]
			if !reading {
				return
			}
			if r.Offset < end {
				record(r)
			}
			if r.Offset+1 >= end {
				delete(left, r.Partition)
			}
		})
	}
	return nil
}
