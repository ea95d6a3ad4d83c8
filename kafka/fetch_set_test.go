package kafka

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

type place struct {
	topic string
	index int32
}

// knowledge is what a client knows of a range after a response.
type knowledge struct {
	code                int16
	high, stable, start int64
	records             string
}

// setClient fetches several ranges over one connection, with or without a session.
type setClient struct {
	t        *testing.T
	conn     *rawConn
	sessions bool
	maxBytes int32
	wait     int32

	wants, sent map[place]int64 // offsets
	knows       map[place]knowledge
	id, epoch   int32
}

func newSetClient(t *testing.T, c *fakeCluster, sessions bool) *setClient {
	return &setClient{t: t, conn: dial(t, c.nodes[0]), sessions: sessions, maxBytes: 1 << 20,
		wants: map[place]int64{}, knows: map[place]knowledge{}}
}

func (k *setClient) want(topic string, ranges int32) *setClient {
	for index := range ranges {
		k.wants[place{topic, index}] = 0
	}
	return k
}

func (k *setClient) request() *kmsg.FetchRequest {
	req := fetchRequest(12, "", 0, 0)
	req.Topics, req.MaxBytes, req.MaxWaitMillis = nil, k.maxBytes, k.wait
	if k.sessions {
		req.SessionID, req.SessionEpoch = k.id, k.epoch
	}
	for at, offset := range k.wants {
		if before, ok := k.sent[at]; k.epoch == 0 || !ok || before != offset {
			req.Topics = append(req.Topics, fetchRequest(12, at.topic, at.index, offset).Topics...)
		}
	}
	for at := range k.sent {
		if _, ok := k.wants[at]; !ok && k.epoch > 0 {
			req.ForgottenTopics = append(req.ForgottenTopics,
				kmsg.FetchRequestForgottenTopic{Topic: at.topic, Partitions: []int32{at.index}})
		}
	}
	k.sent = maps.Clone(k.wants)
	return req
}

// take returns the ranges of a response in their order.
func (k *setClient) take(answer kmsg.Response) (listed []place) {
	k.t.Helper()
	resp := answer.(*kmsg.FetchResponse)
	if resp.ErrorCode != 0 || k.sessions != (resp.SessionID != 0) {
		k.t.Fatalf("code %d and session %d", resp.ErrorCode, resp.SessionID)
	}
	if k.sessions {
		k.id, k.epoch = resp.SessionID, k.epoch+1
	}
	for at, known := range k.knows {
		known.records = ""
		k.knows[at] = known
	}
	maps.DeleteFunc(k.knows, func(at place, _ knowledge) bool { _, ok := k.wants[at]; return !ok })
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			listed = append(listed, place{topic.Topic, p.Partition})
			k.knows[place{topic.Topic, p.Partition}] = knowledge{p.ErrorCode, p.HighWatermark, p.LastStableOffset,
				p.LogStartOffset, string(p.RecordBatches)}
		}
	}
	return listed
}

func (k *setClient) poll() []place {
	k.t.Helper()
	return k.take(k.conn.ask(k.t, k.request()))
}

// advance moves past the records of the last response.
func (k *setClient) advance() {
	for at, known := range k.knows {
		if _, wanted := k.wants[at]; wanted && known.records != "" {
			_, next := firstBatches([]byte(known.records))
			k.wants[at] = int64(next)
		}
	}
}

// Whatever happens between its fetches, a client must know what a new connection would receive.
func TestFetchSet_AgreesWithANewConnection(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			c := newFakeCluster(t, 2, func(cfg *Config) { cfg.LeaderWait = 1 })
			c.topic("a", 3)
			c.topic("b", 3)
			client := newSetClient(t, c, seed%2 == 0).want("a", 3).want("b", 3)
			for step := range 250 {
				what := changeSomething(t, random, c, client)
				client.poll()
				fresh := newSetClient(t, c, false)
				fresh.wants = client.wants
				fresh.poll()
				fresh.conn.Close()
				if !maps.Equal(client.knows, fresh.knows) {
					t.Fatalf("step %d, after %s:\n got %#v\nwant %#v", step, what, client.knows, fresh.knows)
				}
				if random.IntN(8) > 0 { // or else the client has dropped the records
					client.advance()
				}
			}
			client.conn.Close()
			eventually(t, "the closed connections hold nothing", func() (empty bool) {
				c.set(func(c *fakeCluster) { empty = len(c.listeners) == 0 })
				return empty && c.nodes[0].server.setRoom.Used() == 0
			})
		})
	}
}

func changeSomething(t *testing.T, random *rand.Rand, c *fakeCluster, client *setClient) string {
	at := place{[]string{"a", "b"}[random.IntN(2)], random.Int32N(3)}
	topic, _ := c.nodes[0].State().TopicByName(at.topic)
	r := vtop.Range{Topic: topic.ID, Index: at.index}
	switch kind := random.IntN(24); {
	case kind < 7:
		conn := dial(t, c.nodes[0])
		defer conn.Close()
		conn.ask(t, produceRequest(9, 1, at.topic, at.index, oneBatch("x", nil)))
		return fmt.Sprint("a record for ", at)
	case kind < 9:
		_, _ = c.nodes[0].DeleteRecords(t.Context(), r, -1) // refused if the lease is elsewhere
		return fmt.Sprint("a new start of ", at)
	case kind < 12:
		client.wants[at] = max(client.knows[at].high-random.Int64N(2), 0)
		return fmt.Sprint("a seek in ", at)
	case kind < 13:
		delete(client.wants, at)
		return fmt.Sprint("a pause of ", at)
	case kind < 16:
		c.grant(r, []vtop.NodeName{"n1", "n1", "n1", "n2"}[random.IntN(4)], true)
		return fmt.Sprint("a move of ", at)
	case kind < 17:
		client.epoch = 0
		return "a new session"
	}
	return "nothing"
}

func TestFetchSet_ReadsNoIdleRange(t *testing.T) {
	const ranges = 200
	for _, sessions := range []bool{true, false} {
		c := newFakeCluster(t, 1, nil)
		c.topic("t", ranges)
		client := newSetClient(t, c, sessions).want("t", ranges)
		client.poll()
		client.poll()
		client.wait = 200_000
		before := c.fetches.Load()
		for index := range int32(10) {
			req := client.request()
			client.conn.send(t, req)
			c.fill(t, "t", index, 1, 10)
			_, resp := client.conn.receive(t, req)
			listed := client.take(resp)
			// A session also lists the range whose offset the request has changed.
			if sessions && len(listed) > 2 || !sessions && len(listed) != ranges ||
				client.knows[place{"t", index}].records == "" {
				t.Fatalf("sessions %v: the response has %d ranges, and %+v", sessions, len(listed), client.knows[place{"t", index}])
			}
			client.advance()
		}
		if reads := c.fetches.Load() - before; reads > 40 {
			t.Errorf("sessions %v: ten records took %d reads, want at most four each", sessions, reads)
		}
	}
}

// The node reports a change only after others can see it, for example in ListOffsets (I7).
func TestFetchSet_RepeatsNoOldMarks(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 2)
	client := newSetClient(t, c, false).want("t", 2)
	client.poll()
	client.poll()
	c.set(func(c *fakeCluster) { clear(c.listeners) })
	c.fill(t, "t", 1, 1, 10)
	if client.poll(); client.knows[place{"t", 1}].high != 1 {
		t.Errorf("got %+v, want the high watermark 1", client.knows)
	}
}

func TestFetchSet_WakesForWhatConcernsAllRanges(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*fakeCluster)
		want   *kerr.Error
	}{
		"the permission ends": {func(c *fakeCluster) { c.enforce() }, kerr.TopicAuthorizationFailed},
		"the lease time ends": {func(c *fakeCluster) {
			c.set(func(c *fakeCluster) { c.down["n1"], c.readErr = true, vtop.ErrNotLeader })
		}, kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, 1, func(cfg *Config) { cfg.LeaderWait = 1 })
			c.topic("t", 2)
			client := newSetClient(t, c, true).want("t", 2)
			if client.poll(); len(client.poll()) > 1 {
				t.Fatal("the ranges don't sleep")
			}
			tc.change(c)
			if len(client.poll()) != 2 || client.knows[place{"t", 0}].code != tc.want.Code {
				t.Errorf("got %+v, want %s for both ranges", client.knows, tc.want.Message)
			}
		})
	}
}

func TestFetchSession_FollowsANameToItsNewTopic(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	old := c.topic("t", 1)[0]
	client := newSetClient(t, c, true).want("t", 1)
	client.poll()
	client.poll()
	c.recreate("t")
	c.set(func(c *fakeCluster) { c.wakeLocked(old) })
	client.poll()
	client.poll()
	c.fill(t, "t", 0, 1, 10)
	if client.poll(); client.knows[place{"t", 0}].records == "" {
		t.Errorf("got %+v, want the record of the new topic", client.knows)
	}
}

func TestFetchSession_RangesTakeTurns(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 5)
	for index := range int32(5) {
		c.fill(t, "t", index, 4, 1000)
	}
	client := newSetClient(t, c, true).want("t", 5)
	client.maxBytes = 1 // one batch in each response
	for turn := range int64(3) {
		for range 5 {
			client.poll()
			client.advance()
		}
		if offsets := slices.Compact(slices.Collect(maps.Values(client.wants))); !slices.Equal(offsets, []int64{turn + 1}) {
			t.Fatalf("the offsets are %v, want %d in each range", client.wants, turn+1)
		}
	}
}

func TestFetchSession_Refusals(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	for name, tc := range map[string]struct {
		edit func(*setClient, *kmsg.FetchRequest)
		want *kerr.Error
	}{
		"another id":    {func(_ *setClient, r *kmsg.FetchRequest) { r.SessionID++ }, kerr.FetchSessionIDNotFound},
		"another epoch": {func(_ *setClient, r *kmsg.FetchRequest) { r.SessionEpoch++ }, kerr.InvalidFetchSessionEpoch},
		"topic ids":     {func(_ *setClient, r *kmsg.FetchRequest) { r.Version = 13 }, kerr.FetchSessionTopicIDError},
		"another connection": {func(k *setClient, _ *kmsg.FetchRequest) { k.conn = dial(t, c.nodes[0]) },
			kerr.FetchSessionIDNotFound},
		"a closed session": {func(k *setClient, _ *kmsg.FetchRequest) {
			closing := fetchRequest(12, "t", 0, 0)
			closing.SessionID = k.id
			if resp := k.conn.ask(t, closing).(*kmsg.FetchResponse); resp.SessionID != 0 || len(resp.Topics) != 1 {
				t.Errorf("the last fetch has session %d and %d topics, want 0 and 1", resp.SessionID, len(resp.Topics))
			}
		}, kerr.FetchSessionIDNotFound},
	} {
		client := newSetClient(t, c, true).want("t", 1)
		client.poll()
		req := client.request()
		tc.edit(client, req)
		resp := client.conn.ask(t, req).(*kmsg.FetchResponse)
		if resp.ErrorCode != tc.want.Code || resp.SessionID != 0 || len(resp.Topics) != 0 {
			t.Errorf("%s: got %+v, want only %s", name, resp, tc.want.Message)
		}
		if client.epoch = 0; len(client.poll()) != 1 {
			t.Errorf("%s: a new session does not list the range", name)
		}
	}
}

// A throttled response is a step of the session, and what it lacks comes later.
func TestFetchSession_SurvivesAQuota(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.FetchQuota = 100_000 })
	c.topic("t", 2)
	c.fill(t, "t", 0, 3, 60_000)
	c.fill(t, "t", 1, 1, 10)
	client := newSetClient(t, c, true).want("t", 2)
	eventually(t, "all records have arrived", func() bool {
		client.poll()
		client.advance()
		return client.wants[place{"t", 0}] == 3 && client.wants[place{"t", 1}] == 1
	})
}

func TestFetchSet_ServesClientsWithoutRoom(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	room := &c.nodes[0].server.setRoom
	room.Size = 4
	c.topic("t", 4)
	c.fill(t, "t", 3, 1, 10)
	client := newSetClient(t, c, true).want("t", 3)
	client.poll()
	resp := client.conn.ask(t, client.want("t", 4).request()).(*kmsg.FetchResponse)
	if resp.ErrorCode != kerr.FetchSessionIDNotFound.Code {
		t.Fatalf("a session grows beyond the room: %+v", resp)
	}
	client.epoch = 0
	resp = client.conn.ask(t, client.request()).(*kmsg.FetchResponse)
	client.sessions = false // take demands that
	if len(client.take(resp)) != 4 || client.knows[place{"t", 3}].records == "" || room.Used() != 0 {
		t.Errorf("got %+v with %d of the room used, want all ranges and 0", client.knows, room.Used())
	}
}

// Java 4.0 and 4.1 with group.protocol=consumer fetch again only after a response with a range, or after seconds.
func TestFetchSession_EveryResponseHasARange(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 4)
	client := newSetClient(t, c, true).want("t", 4)
	client.wait = 1
	client.poll()
	for len(client.wants) > 0 {
		client.poll()
		listed := client.poll()
		if len(listed) != 1 {
			t.Fatalf("an idle session lists %v, want one range", listed)
		}
		delete(client.wants, listed[0])
	}
}

// Java drops a range's part of a response after a seek, and would report a negative lag until the next record.
func TestFetchSession_RepeatsTheMarksAfterASeek(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 3)
	client := newSetClient(t, c, true).want("t", 3)
	client.poll()
	for index := range int32(3) {
		c.fill(t, "t", index, 1, 10)
	}
	client.poll()
	client.advance()
	clear(client.knows)
	client.poll()
	for at := range client.wants {
		if client.knows[at].high != 1 {
			t.Errorf("got %+v for %v, want the high watermark 1", client.knows[at], at)
		}
	}
}

// Small requests must not build a session that costs more than a full request may.
func TestFetchSession_HasTheLimitsOfAFullRequest(t *testing.T) {
	const step = maxElements/2 + 1
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 2*freeRanges)
	server := c.nodes[0].server
	client := newSetClient(t, c, true).want("t", 2*freeRanges)
	client.poll()
	client.poll()
	eventually(t, "the budget is free", func() bool { return server.work.used.Load() == 0 })
	client.wait = 200_000
	req := client.request()
	client.conn.send(t, req)
	eventually(t, "the waiting fetch is charged", func() bool { return server.work.used.Load() >= freeRanges*rangeCost })
	c.fill(t, "t", 0, 1, 10)
	_, resp := client.conn.receive(t, req)
	client.take(resp)

	for i, want := range []int16{0, kerr.FetchSessionIDNotFound.Code} {
		req := fetchRequest(12, fmt.Sprint("absent", i), 0, 0)
		req.SessionID, req.SessionEpoch = client.id, client.epoch+int32(i)
		req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, step)
		for index := range int32(step) {
			req.Topics[0].Partitions[index].Partition = index
		}
		if got := client.conn.ask(t, req).(*kmsg.FetchResponse).ErrorCode; got != want {
			t.Fatalf("after %d more ranges: got code %d, want %d", (i+1)*step, got, want)
		}
	}
	if used := server.setRoom.Used(); used != 0 {
		t.Errorf("the refused session keeps %d ranges", used)
	}
}
