package kafka

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

// fillRanges fills one range for each batch size, and returns a request for all of them with Kafka's default limits.
func fillRanges(t *testing.T, c *fakeCluster, topics, batches int, sizes []int) *kmsg.FetchRequest {
	req := fetchRequest(12, "", 0, 0)
	req.Topics, req.MaxBytes = nil, 50<<20
	for part := range slices.Chunk(sizes, len(sizes)/topics) {
		rt := kmsg.FetchRequestTopic{Topic: fmt.Sprint("t", len(req.Topics))}
		c.topic(rt.Topic, int32(len(part)))
		for i, size := range part {
			c.fill(t, rt.Topic, int32(i), batches, size)
			rt.Partitions = append(rt.Partitions, fetchRequest(12, "", int32(i), 0).Topics[0].Partitions...)
		}
		req.Topics = append(req.Topics, rt)
	}
	return req
}

func limitRanges(req *kmsg.FetchRequest, bytes int32) {
	for _, rt := range req.Topics {
		for j := range rt.Partitions {
			rt.Partitions[j].PartitionMaxBytes = bytes
		}
	}
}

// advance fetches once, and moves the request's offsets. It returns the number of batches of each range.
func advance(t *testing.T, conn *rawConn, req *kmsg.FetchRequest) (batches []int, bytes int) {
	t.Helper()
	for i, rt := range conn.ask(t, req).(*kmsg.FetchResponse).Topics {
		for j, p := range rt.Partitions {
			asked, n := &req.Topics[i].Partitions[j], 0
			if rt.Topic != req.Topics[i].Topic || p.Partition != asked.Partition || p.ErrorCode != 0 {
				t.Fatalf("entry %d of topic %d is %s/%d with code %d", j, i, rt.Topic, p.Partition, p.ErrorCode)
			}
			for b, err := range batch.All(p.RecordBatches) {
				if err != nil || int64(b.BaseOffset()) != asked.FetchOffset {
					t.Fatalf("%s/%d has no batch at offset %d: %v", rt.Topic, p.Partition, asked.FetchOffset, err)
				}
				asked.FetchOffset++
				n++
			}
			batches, bytes = append(batches, n), bytes+len(p.RecordBatches)
		}
	}
	return batches, bytes
}

// Apache Kafka would return records of every range in each of these fetches.
func TestFetch_NodeLimitStarvesNoRange(t *testing.T) {
	equal := func(n, size int) []int { return slices.Repeat([]int{size}, n) }
	for name, tc := range map[string]struct {
		sizes                  []int
		topics, node, perRange int
		reconnects             bool
		within                 int // fetches
	}{
		"the default limits":      {sizes: equal(12, 500_000), node: 8 << 20, perRange: 1 << 20, within: 2},
		"several topics":          {sizes: equal(12, 400), topics: 4, within: 2},
		"many ranges":             {sizes: equal(48, 900), within: 6},
		"the client reconnects":   {sizes: equal(12, 400), reconnects: true, within: 2},
		"each range could fill":   {sizes: equal(3, 2000), perRange: 1 << 20, within: 3},
		"a batch above the limit": {sizes: []int{2000, 20_000, 2000}, perRange: 1 << 20, within: 3},
		"the first range has batches above its own limit": {sizes: append([]int{1500}, equal(8, 900)...), within: 2},
	} {
		t.Run(name, func(t *testing.T) {
			limit := cmp.Or(tc.node, 8<<10)
			c := newFakeCluster(t, 1, func(cfg *Config) { cfg.FetchBytes = limit })
			req := fillRanges(t, c, max(tc.topics, 1), 6*tc.within, tc.sizes)
			limitRanges(req, int32(cmp.Or(tc.perRange, 1<<10)))
			conn, waited := dial(t, c.nodes[0]), make([]int, len(tc.sizes))
			for range 3 * tc.within {
				if tc.reconnects {
					conn = dial(t, c.nodes[0])
				}
				batches, bytes := advance(t, conn, req)
				for i, n := range batches {
					if waited[i]++; n > 0 {
						waited[i] = 0
					}
				}
				if slices.Max(waited) >= tc.within || bytes > max(limit, slices.Max(tc.sizes)+100) {
					t.Fatalf("got %d bytes, and the ranges have had no record for %v fetches", bytes, waited)
				}
			}
		})
	}
}

func TestFetch_Turns(t *testing.T) {
	for name, tc := range map[string]struct {
		ranges   int
		maxBytes int32
		want     string
	}{
		"the client's own limit keeps the order": {5, 4500, "[[2 2 0 0 0] [2 2 0 0 0] [2 2 0 0 0]]"},
		"a range that got a part goes first":     {7, 1 << 20, "[[2 2 2 2 1 0 0] [0 0 0 0 2 2 2] [2 2 2 2 1 0 0]]"},
		"the first ranges fill a small response": {5, 1 << 20, "[[2 2 2 2 1] [2 2 2 1 2] [0 0 0 2 2]]"},
	} {
		c := newFakeCluster(t, 1, func(cfg *Config) { cfg.FetchBytes = 9000 })
		req := fillRanges(t, c, 1, 10, slices.Repeat([]int{900}, tc.ranges))
		req.MaxBytes = tc.maxBytes
		limitRanges(req, 2000)
		conn, got := dial(t, c.nodes[0]), make([][]int, 3)
		for i := range got {
			got[i], _ = advance(t, conn, req)
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("%s: got the batches %v, want %s", name, got, tc.want)
		}
	}
}

func TestFetch_QuotaStarvesNoRange(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.FetchQuota = 10_000 })
	req, conn := fillRanges(t, c, 1, 3, []int{6000, 6000, 6000}), dial(t, c.nodes[0])
	var got [][]int
	for len(got) < 3 {
		if batches, _ := advance(t, conn, req); batches != nil { // a throttled response has no ranges
			got = append(got, batches)
		}
	}
	if want := "[[1 0 0] [0 1 0] [0 0 1]]"; fmt.Sprint(got) != want {
		t.Errorf("got the batches %v, want %s", got, want)
	}
}

// Two consumers share an address and a client id, and read batches of random sizes.
func TestFetch_EveryRangeGetsItsTurn(t *testing.T) {
	const ranges, batches = 6, 40
	for seed := range uint64(20) {
		rng, sizes := rand.New(rand.NewPCG(seed, 0)), make([]int, ranges)
		for i := range sizes {
			sizes[i] = rng.IntN(200 << rng.IntN(5))
		}
		c := newFakeCluster(t, 1, func(cfg *Config) { cfg.FetchBytes = 1024 + rng.IntN(15_000) })
		one, conns := fillRanges(t, c, 1, batches, sizes), []*rawConn{dial(t, c.nodes[0]), dial(t, c.nodes[0])}
		limitRanges(one, 3300)
		other := *one
		other.Topics = []kmsg.FetchRequestTopic{{Topic: "t0", Partitions: slices.Clone(one.Topics[0].Partitions)}}
		var served [2][ranges]int
		for round := range batches {
			for k, req := range []*kmsg.FetchRequest{one, &other} {
				got, _ := advance(t, conns[k], req)
				for i, p := range req.Topics[0].Partitions {
					if got[i] > 0 || p.FetchOffset == batches {
						served[k][i] = round
					} else if round-served[k][i] > ranges {
						t.Fatalf("seed %d, round %d: the ranges were last served in the rounds %v", seed, round, served)
					}
				}
			}
		}
	}
}

func TestFetchState_OnlyAFirstFetchTakesTheTurnOfAnotherConnection(t *testing.T) {
	shared, key := new(turnTable), turnKey(1, 0, 0)
	new(fetchState).putTurnKey(shared, key)
	if (&fetchState{size: 1}).takeTurnKey(shared, key) || !new(fetchState).takeTurnKey(shared, key) {
		t.Error("the turn must go to the connection that has not fetched yet")
	}
}
