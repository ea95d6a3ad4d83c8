package reporters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
)

// Position is the place of a record in its topic.
type Position struct {
	Range  int32
	Offset int64
}

// Log has the positions of each value in a topic.
type Log map[string][]Position

// ReadLog reads a topic with read_committed, up to the high watermarks of its leases.
func ReadLog(seeds []string, topic string, leases []harness.Lease) (Log, error) {
	ends := map[int32]int64{}
	for _, l := range leases {
		if l.HighWatermark > l.LogStart {
			ends[l.Range] = l.HighWatermark
		}
	}
	// The last offset of a range may be a transaction's marker.
	client, err := kgo.NewClient(append(harness.ClientOptions(seeds), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(context.Background(), waitLimit)
	defer cancel()
	log := Log{}
	err = audit.ReadTo(ctx, client, ends, func(r *kgo.Record) {
		if !r.Attrs.IsControl() {
			log[string(r.Value)] = append(log[string(r.Value)], Position{r.Partition, r.Offset})
		}
	})
	return log, err
}

// Check compares the log of a topic with the histories of all producers that wrote to it:
//
//  1. No producer has a fatal error.
//  2. Every record has a report. The only acceptable error is the client's timeout.
//  3. A delivered record is in its range, at the reported offset if there is one.
//  4. The delivered records of one producer in one range are in the order sent.
//  5. No record is in the log twice, and the log has only records that were sent.
func Check(topic string, log Log, histories []History) error {
	found, unsent := breaches{}, maps.Clone(log)
	for _, h := range histories {
		if h.Fatal != nil {
			found.add("fatal errors", h.Fatal.Error())
		}
		previous := map[int32]int64{}
		for _, r := range h.Records {
			if r.Topic != topic {
				continue
			}
			delete(unsent, r.Value)
			at := log[r.Value]
			if kind := breachOf(r, at, previous[r.Range]); kind != "" {
				found.add(kind, describe(r, at))
			}
			if r.Outcome == Delivered && len(at) > 0 {
				previous[r.Range] = at[0].Offset
			}
		}
	}
	for _, value := range slices.Sorted(maps.Keys(unsent)) {
		found.add("records in the log that were not sent", fmt.Sprintf("%q at %+v", value, log[value]))
	}
	return found.err()
}

// breachOf returns the kind of a record's breach, or "". previous is the offset of the producer's previous delivered
// record in the range.
func breachOf(r Record, at []Position, previous int64) string {
	switch {
	case len(at) > 1:
		return "records in the log more than once"
	case r.Outcome == Pending:
		return "records without a report"
	case r.Outcome == Failed:
		return "records with an error other than a timeout"
	case r.Outcome == Expired:
		return ""
	case len(at) == 0:
		return "delivered records that are not in the log"
	case at[0].Range != r.Range, r.Offset >= 0 && at[0].Offset != r.Offset:
		return "records that are not at the reported position"
	case at[0].Offset < previous:
		return "records out of order"
	}
	return ""
}

func describe(r Record, at []Position) string {
	text := fmt.Sprintf("%s to %s/%d", r.Value, r.Topic, r.Range)
	if r.Outcome == Delivered {
		text += fmt.Sprintf(", reported at offset %d", r.Offset)
	}
	if len(at) > 0 {
		text += fmt.Sprintf(", found at %+v", at)
	}
	if r.Error != "" {
		text += ": " + r.Error
	}
	return text
}

// breaches has the descriptions of the breaches of each kind.
type breaches map[string][]string

func (b breaches) add(kind, description string) { b[kind] = append(b[kind], description) }

// err returns the count and the first examples of each kind.
func (b breaches) err() error {
	var errs []error
	for _, kind := range slices.Sorted(maps.Keys(b)) {
		all := b[kind]
		errs = append(errs, fmt.Errorf("%s: %d\n\t%s", kind, len(all), strings.Join(all[:min(len(all), 5)], "\n\t")))
	}
	return errors.Join(errs...)
}
