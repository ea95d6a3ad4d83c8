package records

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
)

// numbers is a Sink that keeps the keys, which are numbers.
type numbers []int

func (n *numbers) Write(r *Record) error {
	i, err := strconv.Atoi(string(r.Key))
	*n = append(*n, i)
	return err
}

func (*numbers) Flush() error { return nil }

// numbered starts a broker whose topic t has the keys from 0 to before total, in the order of their times. Each value
// is compressed in a batch of its own, and the first and the last say "edge".
func numbered(t *testing.T, ranges, total, size int) (*kfake.Cluster, Cluster) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(int32(ranges), "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	cluster := Cluster{Bootstrap: broker.ListenAddrs()}
	client, err := cluster.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(4<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i := range total {
		r := &Record{Topic: "t", Partition: int32(i % ranges), Key: []byte(strconv.Itoa(i)),
			Value: bytes.Repeat([]byte{'.'}, size), Timestamp: time.Unix(int64(1e9+i), 0)}
		if i == 0 || i == total-1 {
			copy(r.Value, "edge")
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return broker, cluster
}

func consumed(t *testing.T, cluster Cluster, q Query, observer Observer) (got numbers) {
	t.Helper()
	q.Topic, q.Range = "t", AnyRange
	if _, err := Consume(t.Context(), cluster, q, &got, observer); err != nil {
		t.Fatal(err)
	}
	return got
}

// The records need several responses, each response several pieces, and the newest 60 exceed sortedBytes.
func TestConsume_LargeRecordsComeOnceAndInOrder(t *testing.T) {
	const ranges, total = 3, 90
	_, cluster := numbered(t, ranges, total, 900<<10)
	for _, last := range []int{0, 5, 60} {
		got, from := consumed(t, cluster, Query{Last: last}, Observer{}), (total-last)%total
		next := map[int]int{from % ranges: from, (from + 1) % ranges: from + 1, (from + 2) % ranges: from + 2}
		for _, i := range got {
			if next[i%ranges] != i {
				t.Fatalf("last %d: got %v, want each key from %d once, and those of a range in order", last, got, from)
			}
			next[i%ranges] += ranges
		}
		if len(got) != total-from || last == 5 && !slices.IsSorted(got) {
			t.Errorf("last %d: got %v", last, got)
		}
	}
}

func TestConsume_DistantMatchesNeedNoSecondRead(t *testing.T) {
	broker, cluster := numbered(t, 1, 50, 10)
	var fetches atomic.Int64
	broker.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	var early numbers
	edge, _ := textsearch.Text("edge", false)
	got := consumed(t, cluster, Query{Last: 100, Filter: Filter{Text: edge}},
		Observer{Candidate: func(r *Record) { _ = early.Write(r) }})
	if want := (numbers{0, 49}); !slices.Equal(got, want) || !slices.Equal(early, want) || fetches.Load() != 1 {
		t.Errorf("got %v and the candidates %v from %d requests, want %v from one", got, early, fetches.Load(), want)
	}
}

func TestConsume_FirstTakesTheEarliestOfAllRanges(t *testing.T) {
	for name, c := range map[string]struct{ total, size, first int }{
		"small records": {300, 10, 10}, "more than exist": {7, 10, 100}, "more than sortedBytes": {60, 900 << 10, 45},
	} {
		_, cluster := numbered(t, 3, c.total, c.size)
		got := consumed(t, cluster, Query{From: AtTime(time.Unix(1e9+2, 0)), First: c.first}, Observer{})
		var want numbers
		for i := 2; i < min(c.total, 2+c.first); i++ {
			want = append(want, i)
		}
		if c.size*c.first > sortedBytes { // they are sorted only in parts
			slices.Sort(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// A record that is sent again keeps its timestamp.
func TestConsume_AnOldTimestampDoesNotHideTheNewestRecordsOfItsRange(t *testing.T) {
	_, cluster := numbered(t, 2, 20, 10)
	in := Input{Format: JSON}.Open(strings.NewReader(`{"key":"100","value":"again","timestamp":1000000000000}`))
	if _, err := Produce(t.Context(), cluster, Target{Topic: "t", Range: 1}, in, Observer{}); err != nil {
		t.Fatal(err)
	}
	if got, want := consumed(t, cluster, Query{Last: 4}, Observer{}),
		(numbers{17, 18, 19, 100}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestConsume_PagesHaveEachRecordOnce(t *testing.T) {
	const total = 25
	_, cluster := numbered(t, 4, total, 10)
	for _, q := range []Query{{First: 10}, {Last: 10}} {
		var all numbers
		for more := true; more; {
			more = false
			page := consumed(t, cluster, q, Observer{Page: func(offsets []int64) { q.Page, more = offsets, true }})
			if q.First > 0 {
				all = append(all, page...)
			} else {
				all = append(page, all...)
			}
		}
		if len(slices.Compact(slices.Clone(all))) != total || len(all) != total || !slices.IsSorted(all) {
			t.Errorf("first %d, last %d: got %v", q.First, q.Last, all)
		}
	}
}

// A record of 3 MiB is compressed to a small response. The read must leave the budget as it was.
func TestConsume_ReturnsItsBudget(t *testing.T) {
	_, cluster := numbered(t, 2, 6, 3<<20)
	cluster.Budget = NewBudget()
	var reserved int64
	_, err := Consume(t.Context(), cluster, Query{Topic: "t", Range: AnyRange, First: 3}, new(numbers),
		Observer{Candidate: func(*Record) {
			if cluster.Budget.decoded.TryAcquire(decodedBytes - 3<<20) {
				cluster.Budget.decoded.Release(decodedBytes - 3<<20)
			} else {
				reserved++
			}
		}})
	if err != nil || reserved == 0 || !cluster.Budget.decoded.TryAcquire(decodedBytes) {
		t.Errorf("got %v; the budget was in use for %d records, or still is", err, reserved)
	}
}

// Each record of the batch needs a larger part of the budget than the one before it.
func TestScan_GrowingRecordsKeepTheirPlaceAndAPanicKeepsNoBudget(t *testing.T) {
	b := batch.Build(batch.Spec{Codec: batch.CodecZstd, Records: []batch.Record{{Value: make([]byte, 3<<20)},
		{Value: make([]byte, 4<<20)}, {}}})
	budget, got := NewBudget(), ""
	s := (&session{topic: "t", budget: budget}).newScan(layout{}, func(r *Record) error {
		if got += fmt.Sprintf("%s/%d ", r.Topic, r.Partition); r.Value == nil {
			panic("in a sink")
		}
		return nil
	}, nil)
	defer func() {
		if recover() == nil || got != "t/2 t/2 t/2 " || !budget.decoded.TryAcquire(decodedBytes) {
			t.Errorf("got the records %q; or the budget is still in use", got)
		}
	}()
	s.add(span{index: 2, stop: 3, end: 3})
	_ = s.advance(t.Context(), s.cursors[2], &kmsg.FetchResponseTopicPartition{RecordBatches: b}, time.Now())
}
