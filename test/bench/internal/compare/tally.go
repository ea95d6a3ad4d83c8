package compare

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// deliveryLimit is how long a consumer may lag before its records count as missed.
const deliveryLimit = time.Minute

// tally is what one consumer or group has received.
type tally struct {
	// empty counts the records from CreateTopic, which writes one to each range.
	empty atomic.Int32

	mu sync.Mutex
	// seen has an entry for every order that may be sent, and distinct counts those that are set.
	seen     []bool
	distinct int64
	// wrong is the first order that was repeated or never sent.
	wrong error
	ages  []time.Duration
}

// add counts records that have arrived at the time now.
func (t *tally) add(records []*kgo.Record, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range records {
		switch number, sent := readOrder(r.Value); {
		case len(r.Value) == 0:
			t.empty.Add(1)
		case t.wrong != nil:
		case number < 0 || number >= int64(len(t.seen)):
			t.wrong = fmt.Errorf("offset %d of range %d is not an order that was sent", r.Offset, r.Partition)
		case t.seen[number]:
			t.wrong = fmt.Errorf("got order %d again, at offset %d of range %d", number, r.Offset, r.Partition)
		default:
			t.seen[number] = true
			t.distinct++
			t.ages = append(t.ages, now-sent)
		}
	}
}

// await waits until a number of orders has arrived, each once. It returns their ages since its last call.
func (t *tally) await(sent int64, limit time.Duration) (ages []time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for end := time.Now().Add(limit); t.wrong == nil && t.distinct < sent && time.Now().Before(end); {
		t.mu.Unlock()
		time.Sleep(time.Millisecond)
		t.mu.Lock()
	}
	if t.wrong == nil && t.distinct != sent {
		return nil, fmt.Errorf("got %d of %d orders within %s", t.distinct, sent, limit)
	}
	ages, t.ages = t.ages, nil
	return ages, t.wrong
}

// read adds the records of a client until ctx ends, and closes the client. The times in the orders count from began.
func (t *tally) read(ctx context.Context, tb testing.TB, client *kgo.Client, began time.Time) {
	defer client.Close()
	for fetches := client.PollFetches(ctx); ctx.Err() == nil; fetches = client.PollFetches(ctx) {
		if err := fetches.Err(); err != nil {
			tb.Errorf("consume %v: %v", client.GetConsumeTopics(), err)
			return
		}
		now := time.Since(began)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { t.add(p.Records, now) })
	}
}
