package apps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// Flaws counts the records of some ranges that a topic does not have as they were sent.
type Flaws struct {
	// Lost records were acknowledged, and are not in their range. Duplicates are further copies of a record. Reordered
	// records come after one that was sent later.
	Lost, Duplicates, Reordered int
	// Phantoms were delivered, and are not in the topic. Torn records are missing from a failed transaction that has
	// others in the topic.
	Phantoms, Torn int
}

func (f Flaws) missing() int { return f.Lost + f.Phantoms + f.Torn }

// Stored compares the topic with what the application has written, on the given ranges and on all others. Call it
// after Stop.
func (a *App) Stored(ranges []int32) (given, others Flaws) {
	a.t.Helper()
	var log map[int32][]int64
	// The end of a range can lag for a moment: after its leader has changed, or while a transaction ends.
	_ = harness.Within(20*time.Second, func() error {
		harness.Eventually(a.t, patience, "reading "+a.Topic, func() (err error) {
			log, err = a.readTopic()
			return err
		})
		if given, others = findFlaws(a.history.all(), log, ranges, a.Transactions); given.missing()+others.missing() > 0 {
			return errors.New("records are missing")
		}
		return nil
	})
	return given, others
}

func findFlaws(events []event, log map[int32][]int64, ranges []int32, transactions bool) (given, others Flaws) {
	of := func(index int32) *Flaws {
		if slices.Contains(ranges, index) {
			return &given
		}
		return &others
	}
	storedIn := map[int64]int32{}
	for index, records := range log {
		var newest int64
		for _, record := range records {
			if _, again := storedIn[record]; again {
				of(index).Duplicates++
			} else if record < newest {
				of(index).Reordered++
			}
			storedIn[record], newest = index, max(newest, record)
		}
	}
	for _, e := range events {
		switch index, found := storedIn[e.start]; {
		case e.kind == "ack" && (!found || index != e.index):
			of(e.index).Lost++
		case e.kind == "got" && !found:
			of(e.index).Phantoms++
		}
	}
	if transactions {
		for _, e := range torn(events, storedIn) {
			of(e.index).Torn++
		}
	}
	return given, others
}

// torn returns the records that are missing from failed transactions of which a part is stored. A failed transaction
// may be stored completely, because a commit can take place after its timeout.
func torn(events []event, storedIn map[int64]int32) (out []event) {
	var missing []event
	partly := false
	for _, e := range append(slices.Clip(events), event{kind: "sent"}) {
		switch _, found := storedIn[e.start]; {
		case e.kind == "failed" && found:
			partly = true
		case e.kind == "failed":
			missing = append(missing, e)
		case e.kind == "sent": // a record of the next transaction
			if partly {
				out = append(out, missing...)
			}
			missing, partly = nil, false
		}
	}
	return out
}

// readTopic returns the committed records of each range.
func (a *App) readTopic() (map[int32][]int64, error) {
	client, err := a.servers.connect(kgo.ConsumeTopics(a.Topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, a.Topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	log, unread := map[int32][]int64{}, map[int32]int64{}
	for index, end := range ends[a.Topic] {
		if end.Offset > 0 {
			unread[index] = end.Offset
		}
	}
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("%d ranges are not read to their end: %w", len(unread), err)
		}
		for r := range fetches.RecordsAll() {
			if record, err := strconv.ParseInt(string(r.Value), 10, 64); err == nil && !r.Attrs.IsControl() {
				log[r.Partition] = append(log[r.Partition], record)
			}
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	return log, nil
}
