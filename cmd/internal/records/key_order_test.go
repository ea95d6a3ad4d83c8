package records

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// grownExport has random updates of a topic that grows, with its ranges in a random order, and each key's last value.
func grownExport(random *rand.Rand) (export string, latest map[string]string) {
	latest = map[string]string{}
	ranges, count := make([][]byte, 6), 1+random.IntN(2)
	for i := range 200 {
		if count < len(ranges) && random.IntN(60) == 0 {
			count++
		}
		r := &Record{Topic: "t", Offset: int64(i), Timestamp: time.UnixMilli(1771056000000 + int64(i)),
			Key: fmt.Appendf(nil, "k%d", random.IntN(30)), Value: fmt.Appendf(nil, "v%d", i)}
		if random.IntN(10) == 0 {
			r.Value = nil
		}
		r.Partition, latest[string(r.Key)] = partitioner.Java.Range(r.Key, count), string(r.Value)
		ranges[r.Partition] = append(AppendJSON(ranges[r.Partition], r), '\n')
	}
	random.Shuffle(len(ranges), func(i, j int) { ranges[i], ranges[j] = ranges[j], ranges[i] })
	return string(slices.Concat(ranges...)), latest
}

func replay(in Input, topic topicRules, export string, state map[string]string) error {
	source := in.Open(strings.NewReader(export))
	source.topic, source.topic.largestBatch = topic, 1<<20
	for {
		r, err := source.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		state[string(r.Key)] = string(r.Value)
	}
}

func TestKeyOrder_EachKeyEndsWithItsLatestValueOrTheInputIsRefused(t *testing.T) {
	refusals := 0
	for seed := range uint64(100) {
		export, latest := grownExport(rand.New(rand.NewPCG(seed, 0)))
		state := map[string]string{}
		if err := replay(Input{Format: Auto}, topicRules{compacted: true}, export, state); err != nil ||
			!maps.Equal(state, latest) {
			t.Fatalf("seed %d, compacted: %v; got %v, want %v", seed, err, state, latest)
		}
		for _, topic := range []topicRules{{keepsAll: true}, {}} {
			clear(state)
			if err := replay(Input{Format: Auto}, topic, export, state); errors.Is(err, ErrInput) {
				refusals++
			} else if err != nil || !maps.Equal(state, latest) {
				t.Fatalf("seed %d, %+v: %v; got %v, want %v", seed, topic, err, state, latest)
			}
		}
	}
	if refusals == 0 {
		t.Error("no export had a key out of order")
	}
}

func TestKeyOrder_WhatTimesCannotSettle(t *testing.T) {
	line := func(topic string, index, ms int) string {
		return fmt.Sprintf(`{"topic":%q,"range":%d,"offset":0,"timestamp":%d,"key":"k","value":"v"}`+"\n", topic, index, ms)
	}
	bare := func(ms int) string { return fmt.Sprintf(`{"timestamp":%d,"key":"k","value":"v"}`+"\n", ms) }
	compacted, second := topicRules{compacted: true}, Lines{{2, 2}}
	for name, c := range map[string]struct {
		in           Input
		topic        topicRules
		export, want string
	}{
		"the same time":            {Input{}, compacted, line("t", 0, 5) + line("t", 1, 5), "don't say which"},
		"no time":                  {Input{}, compacted, line("t", 0, -1) + line("t", 1, 5), "don't say which"},
		"the same time, all kept":  {Input{}, topicRules{keepsAll: true}, line("t", 0, 5) + line("t", 1, 5), "<nil>"},
		"an older time, one range": {Input{}, topicRules{}, line("t", 0, 6) + line("t", 0, 5), "<nil>"},
		"two topics":               {Input{}, topicRules{}, line("t", 0, 6) + line("u", 1, 5), "<nil>"},
		"with their ranges":        {Input{KeepRanges: true}, topicRules{}, line("t", 0, 6) + line("t", 1, 5), "<nil>"},
		"without ranges":           {Input{}, compacted, bare(6) + bare(5), "an earlier line"},
		"without ranges, in order": {Input{}, compacted, bare(5) + bare(5) + bare(6), "<nil>"},
		"resumed":                  {Input{Lines: second}, compacted, line("t", 0, 6) + line("t", 1, 5), "a newer one"},
	} {
		c.in.Format = JSON
		if err := replay(c.in, c.topic, c.export, map[string]string{}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

func TestKeyOrder_BeyondItsLimitItTakesOnlyOneHashing(t *testing.T) {
	for _, client := range partitioner.All {
		order := newKeyOrder(10)
		add := func(i, ranges int) error {
			key := fmt.Appendf(nil, "k%d", i)
			return order.add(&Record{Key: key, Partition: client.Range(key, ranges), Timestamp: time.UnixMilli(1)})
		}
		var even, grown error
		for i := range 100 {
			even = errors.Join(even, add(i, 7))
		}
		for i := range 20 {
			grown = errors.Join(grown, add(100+i, 8))
		}
		if even != nil || !errors.Is(grown, ErrInput) || len(order.last) != 10 {
			t.Errorf("%s: got %v, then %v, with %d keys in memory", client, even, grown, len(order.last))
		}
		order = newKeyOrder(10)
		for i := range 100 {
			if err := add(i, 5+i%4); err != nil {
				t.Fatalf("%s, with several hashings from the start: %v", client, err)
			}
		}
	}
}
