package records

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// faultyLog answers the Produce requests of a fake cluster with seeded faults. test/cluster has the real nodes.
type faultyLog struct {
	t *testing.T

	mu     sync.Mutex
	random *rand.Rand
	// lines has the values of each range, which are line numbers.
	lines map[int32][]int64
	last  map[[2]int64]batch.Batch // by producer and range
}

func (f *faultyLog) answer(request kmsg.Request) (kmsg.Response, error, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	asked, resp := request.(*kmsg.ProduceRequest).Topics[0], request.ResponseKind().(*kmsg.ProduceResponse)
	topic := kmsg.ProduceResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID}
	for _, p := range asked.Partitions {
		result := kmsg.ProduceResponseTopicPartition{Partition: p.Partition}
		faults := []*kerr.Error{kerr.RequestTimedOut, kerr.NotEnoughReplicas, kerr.MessageTooLarge,
			kerr.TopicAuthorizationFailed}
		if n := f.random.IntN(4 * len(faults)); n < len(faults) {
			result.ErrorCode = faults[n].Code
		}
		if result.ErrorCode == 0 || result.ErrorCode == kerr.RequestTimedOut.Code && f.random.IntN(2) == 0 {
			f.store(p.Partition, p.Records)
		}
		topic.Partitions = append(topic.Partitions, result)
	}
	resp.Topics = append(resp.Topics, topic)
	return resp, nil, true
}

func (f *faultyLog) store(index int32, b batch.Batch) {
	key, next := [2]int64{b.ProducerID(), int64(index)}, int32(0)
	if last := f.last[key]; bytes.Equal(last, b) {
		return
	} else if last != nil {
		next = last.LastSequence() + 1
	}
	f.last[key] = bytes.Clone(b)
	err := b.Records(0, func(r batch.Record) error {
		n, err := strconv.ParseInt(string(r.Value), 10, 64)
		f.lines[index] = append(f.lines[index], n)
		return err
	})
	if err != nil || b.BaseSequence() != next {
		f.t.Errorf("got sequence %d, want %d: %v", b.BaseSequence(), next, err)
	}
}

// content returns the stored lines, and checks that each range has its lines once and in order.
func (f *faultyLog) content() (set Lines) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for index, lines := range f.lines {
		if !slices.Equal(lines, slices.Compact(slices.Sorted(slices.Values(lines)))) {
			f.t.Errorf("range %d has %v", index, lines)
		}
	}
	for _, n := range slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(f.lines))...))) {
		set.add(LineSpan{n, n})
	}
	return set
}

// An import is resumed until it is complete. Each report must be true, and each range must stay in order.
func TestProduce_ReportsAreTrueAfterAnyFault(t *testing.T) {
	var runs sync.WaitGroup // the runs mostly wait between their retries
	var failures atomic.Int64
	for seed := range uint64(30) {
		runs.Go(func() { t.Run(fmt.Sprint(seed), func(t *testing.T) { failures.Add(importWithFaults(t, seed)) }) })
	}
	if runs.Wait(); failures.Load() == 0 {
		t.Error("no import has failed")
	}
}

func importWithFaults(t *testing.T, seed uint64) (failures int64) {
	const total = 300
	fake, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(4, "t"),
		kfake.BrokerConfigs(map[string]string{"max.message.bytes": "1000"}))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	log := &faultyLog{t: t, random: rand.New(rand.NewPCG(seed, 0)), lines: map[int32][]int64{},
		last: map[[2]int64]batch.Batch{}}
	fake.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		return log.answer(r)
	})
	var file []byte
	for n := range total {
		file = fmt.Appendf(file, "k%d=%d\n", n%17, n+1)
	}
	for ; ; failures++ {
		before := log.content()
		in := Input{Format: Text, KeySeparator: []byte("="), Lines: AllLines().Without(before)}
		result, err := Produce(t.Context(), Cluster{Bootstrap: fake.ListenAddrs()}, Target{Topic: "t", Range: AnyRange},
			in.Open(bytes.NewReader(file)), Observer{})
		if result.Lines == nil {
			if err != nil || !slices.Equal(log.content(), Lines{{1, total}}) {
				t.Fatalf("the log has %s: %v", log.content(), err)
			}
			return failures
		}
		r, added := result.Lines, log.content().Without(before)
		if !slices.Equal(added.Without(r.Unconfirmed), r.Stored) ||
			!slices.Equal(r.Remaining.Without(added), AllLines().Without(log.content())) {
			t.Fatalf("the log got %s, but the report is %+v", added, r)
		}
	}
}

func TestDigest_SeesEachDifference(t *testing.T) {
	a, b, at := []byte("a"), []byte("b"), time.UnixMilli(5)
	seen := map[digest]int{}
	for i, records := range [][]Record{nil, {{}}, {{}, {}}, {{Key: []byte{}}}, {{Value: []byte{}}}, {{Key: a}},
		{{Value: a}}, {{Timestamp: at}}, {{Key: a}, {Key: b}}, {{Key: b}, {Key: a}}, {{Headers: []Header{{}}}},
		{{Headers: []Header{{Key: "a"}}}}, {{Headers: []Header{{Value: a}}}}, {{Headers: []Header{{Value: []byte{}}}}}} {
		var d digest
		for j := range records {
			d.add(&records[j])
		}
		if other, ok := seen[d]; ok {
			t.Errorf("cases %d and %d have the same digest", other, i)
		}
		seen[d] = i
	}
}
