package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

func TestBucket(t *testing.T) {
	now := time.Unix(1000, 0)
	var b bucket
	steps := []struct {
		what  string
		after time.Duration
		bytes int
		rate  int64
		want  time.Duration
	}{
		{"a full second is free", 0, 1000, 1000, 0},
		{"one more byte is throttled for at least a millisecond", 0, 1, 1000, time.Millisecond},
		{"a query charges nothing", 0, 0, 1000, time.Millisecond},
		{"two seconds' worth", 0, 1999, 1000, 2 * time.Second},
		{"half of it has passed", time.Second, 0, 1000, time.Second},
		{"paid", time.Second, 0, 1000, 0},
		{"idle time refills at most one second of quota", time.Hour, 1500, 1000, 500 * time.Millisecond},
		{"a higher rate is paid back sooner", 0, 0, 5000, 100 * time.Millisecond},
		{"never longer than the bound", 0, 1 << 30, 1000, maxDebt},
	}
	for _, s := range steps {
		now = now.Add(s.after)
		if got := b.take(s.bytes, s.rate, now); got != s.want {
			t.Errorf("%s: %s, want %s", s.what, got, s.want)
		}
	}
}

func TestClientQuotas_EntriesAreBounded(t *testing.T) {
	q := clientQuotas{limit: 3, byID: map[quotaKey]*clientQuota{}}
	acquire := func(id string) *clientQuota { return q.acquire(quotaKey{client: id}) }
	owe := func(name string) {
		e := acquire(name)
		e.buckets[quotaProduce].take(100, 1, time.Now())
		q.release(e)
	}
	for i := range 3 {
		owe(fmt.Sprint(i))
	}
	q.release(acquire("owes nothing"))
	again := acquire("1")
	if owed := again.buckets[quotaProduce].take(0, 1, time.Now()); owed == 0 || len(q.byID) != 3 || q.idle != 2 {
		t.Errorf("a client that comes back owes %s; %d entries, %d idle", owed, len(q.byID), q.idle)
	}
	for i := range 100 {
		owe(fmt.Sprint("other ", i))
	}
	if len(q.byID) > 1+q.limit {
		t.Errorf("%d entries for one connection", len(q.byID))
	}
	if acquire("1") != again {
		t.Error("the entry of a connected client was forgotten")
	}
}

// muted reports whether one of the node's connections is not being read because of a quota.
func (n *fakeNode) muted() bool {
	n.server.mu.Lock()
	defer n.server.mu.Unlock()
	for c := range n.server.conns {
		if c.throttle.mute.left() > 0 {
			return true
		}
	}
	return false
}

func TestQuota_ProduceRespondsThenMutesTheClient(t *testing.T) {
	t.Parallel()
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.ProduceQuota = 500 << 10 })
	c.topic("t", 1)
	conn := dial(t, c.nodes[0])
	small := produceRequest(9, -1, "t", 0, oneBatch("x", nil))
	if resp := conn.ask(t, small).(*kmsg.ProduceResponse); resp.ThrottleMillis != 0 || c.nodes[0].muted() {
		t.Fatalf("within the quota: throttled for %d ms", resp.ThrottleMillis)
	}
	// 50 KiB more than a second's worth.
	resp := conn.ask(t,
		produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 550<<10-300), nil))).(*kmsg.ProduceResponse)
	if p := produced(resp); p.ErrorCode != 0 || p.BaseOffset != 1 {
		t.Fatalf("beyond the quota: %+v", p)
	}
	if resp.ThrottleMillis <= 0 || resp.ThrottleMillis > 200 {
		t.Errorf("throttled for %d ms", resp.ThrottleMillis)
	}
	if p := produced(conn.ask(t, small)); p.ErrorCode != 0 || p.BaseOffset != 2 { // read after the throttle time
		t.Errorf("after the mute: %+v", p)
	}
	if _, err := c.nodes[0].AlterClientQuotas(t.Context(),
		[]fsm.QuotaChange{{Entity: ofClient("raw"), SetProduce: true, Produce: 1}}); err != nil {
		t.Fatal(err)
	}
	other := dial(t, c.nodes[0]) // connections of a client id share the quota, and this debt lasts over a day
	conn.ask(t, produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 550<<10), nil)))
	if resp := other.ask(t, small).(*kmsg.ProduceResponse); resp.ThrottleMillis == 0 {
		t.Error("another connection of the client is not throttled")
	}
}

// A request of 100 seconds' worth of quota is the last one for that time, on any connection.
func TestQuota_LargeRequestsDoNotExceedIt(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.ProduceQuota = 10_000 })
	c.topic("t", 1)
	req := produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 1e6), nil))
	if resp := dial(t, c.nodes[0]).ask(t, req).(*kmsg.ProduceResponse); resp.ThrottleMillis < 99_000 {
		t.Errorf("throttled for %d ms, want the whole debt", resp.ThrottleMillis)
	}
	req.TimeoutMillis = 50
	wantCode(t, "the next request", produced(dial(t, c.nodes[0]).ask(t, req)).ErrorCode, kerr.NotEnoughReplicas)
	req.TimeoutMillis = 60_000
	waits := dial(t, c.nodes[0])
	waits.send(t, req)
	if _, err := c.nodes[0].AlterClientQuotas(t.Context(),
		[]fsm.QuotaChange{{Entity: ofClient("raw"), SetProduce: true, Produce: 1e9}}); err != nil {
		t.Fatal(err)
	}
	if _, resp := waits.receive(t, req); produced(resp).ErrorCode != 0 || produced(resp).BaseOffset != 1 {
		t.Errorf("after the quota was raised: %+v", produced(resp))
	}
}

func TestQuota_ThrottledFetchGetsNoRecords(t *testing.T) {
	t.Parallel()
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	n := c.nodes[0]
	if _, err := n.AlterClientQuotas(t.Context(),
		[]fsm.QuotaChange{{Entity: ofClient("raw"), SetFetch: true, Fetch: 50_000}}); err != nil {
		t.Fatal(err)
	}
	conn := dial(t, n)
	for range 3 {
		conn.ask(t, produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 55_000), nil)))
	}
	for versions := []int16{4, 11, 12}; len(versions) > 0; {
		version := versions[0]
		req := fetchRequest(version, "t", 0, 0)
		began := time.Now()
		resp := conn.ask(t, req).(*kmsg.FetchResponse)
		if got := len(fetched(resp).RecordBatches); got == 0 || got > 60_000 {
			t.Errorf("v%d: %d bytes of records: want one batch, whatever its size, and no more", version, got)
		}
		if resp.ThrottleMillis < 1 || resp.ThrottleMillis > 2000 {
			t.Errorf("v%d: throttled for %d ms", version, resp.ThrottleMillis)
		}
		owes := time.Duration(resp.ThrottleMillis-1) * time.Millisecond // it was rounded
		second := dial(t, n).ask(t, req).(*kmsg.FetchResponse)
		if time.Since(began) < owes { // otherwise the machine was so slow that the throttle time has passed
			if len(second.Topics) != 0 || second.ThrottleMillis == 0 || second.ErrorCode != 0 {
				t.Errorf("v%d: a throttled client: %d topics, %d ms, code %d", version, len(second.Topics), second.ThrottleMillis,
					second.ErrorCode)
			}
			versions = versions[1:]
		}
		conn.ask(t, kmsg.NewPtrApiVersionsRequest()) // the connection is read again
	}
}

// A quota is changed and then removed while the client is connected.
func TestQuota_MetadataOverridesNodeSetting(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.ProduceQuota, cfg.FetchQuota = 7, 8 })
	s := c.nodes[0].server
	set := func(items ...fsm.QuotaChange) {
		t.Helper()
		mustSucceed(t, errOf(c.nodes[0].AlterClientQuotas(context.Background(), items)))
	}
	want := func(client string, produce, fetch int64) {
		t.Helper()
		connected := s.quotas.connect(acl.Anonymous, client)
		p, _ := s.quotaOf(connected, quotaProduce)
		if f, _ := s.quotaOf(connected, quotaFetch); p != produce || f != fetch {
			t.Errorf("%q: %d and %d, want %d and %d", client, p, f, produce, fetch)
		}
	}
	want("a", 7, 8)
	set(fsm.QuotaChange{Entity: defaultClient, SetProduce: true, Produce: 100},
		fsm.QuotaChange{Entity: ofClient("a"), SetFetch: true, Fetch: 200})
	want("a", 100, 200)
	want("b", 100, 8)
	set(fsm.QuotaChange{Entity: ofClient("a"), SetProduce: true, Produce: 300},
		fsm.QuotaChange{Entity: defaultClient, SetProduce: true})
	want("a", 300, 200)
	want("b", 7, 8)
}

// Each step removes the quota that applied, so that the next one in Kafka's order takes over.
func TestQuota_OrderAndSharing(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	s := c.nodes[0].server
	alice, app := fsm.QuotaName{Match: fsm.QuotaExact, Name: "alice"}, ofClient("app").Client
	other, none := defaultClient.Client, fsm.QuotaName{}
	order := [][2]fsm.QuotaName{{alice, app}, {alice, other}, {alice, none}, {other, app}, {other, other}, {other, none},
		{none, app}, {none, other}}
	set := func(step int, rate int64) {
		c.mustApply(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{
			{Entity: fsm.QuotaEntity{User: order[step][0], Client: order[step][1]}, SetProduce: true, Produce: rate}}})
	}
	for step := range order {
		set(step, int64(step+1))
	}
	client := s.quotas.connect("User:alice", "app")
	for step, entity := range order {
		rate, own := s.quotaOf(client, quotaProduce)
		_, ofOtherID := s.quotaOf(s.quotas.connect("User:alice", "tool"), quotaProduce)
		_, ofOtherUser := s.quotaOf(s.quotas.connect("User:bob", "app"), quotaProduce)
		if rate != int64(step+1) || (ofOtherUser == own) != (entity[0] == none) || (ofOtherID == own) != (entity[1] == none) {
			t.Errorf("%+v: rate %d, want %d; shared with another user: %t, with another client id: %t", entity, rate, step+1,
				ofOtherUser == own, ofOtherID == own)
		}
		if n := testing.AllocsPerRun(10, func() { s.quotaOf(client, quotaProduce) }); n > 0 {
			t.Errorf("%+v: %v allocations", entity, n)
		}
		set(step, 0)
	}
}

func TestQuota_UserIsThrottledUnderAnyClientID(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	c.topic("t", 1)
	user := fsm.QuotaEntity{User: fsm.QuotaName{Match: fsm.QuotaExact, Name: "ANONYMOUS"}}
	c.mustApply(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: user, SetProduce: true, Produce: 1}}})
	resp := dial(t, c.nodes[0]).ask(t, produceRequest(9, -1, "t", 0, oneBatch(strings.Repeat("x", 10_000), nil)))
	s := c.nodes[0].server
	rate, b := s.quotaOf(s.quotas.connect(acl.Anonymous, "another id"), quotaProduce)
	if got := resp.(*kmsg.ProduceResponse).ThrottleMillis; got == 0 || b.take(0, rate, time.Now()) == 0 {
		t.Errorf("throttled for %d ms, and another client id has no debt", got)
	}
}

// A real client handles throttling: all records arrive, in order.
func TestQuota_ClientGetsThrough(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	c := newFakeCluster(t, 1, func(cfg *Config) { cfg.ProduceQuota, cfg.FetchQuota = 400<<10, 400<<10 })
	metrics := c.nodes[0].server.metrics
	reg.MustRegister(metrics.throttledVec, metrics.throttleVec)
	c.topic("t", 1)
	cl := newClient(t, c.seeds(), kgo.ConsumeTopics("t"), kgo.ClientID("slow"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	ctx := testContext(t)
	// Each record exceeds one second of quota, so it is throttled even on a slow machine.
	value := []byte(strings.Repeat("x", 500<<10))
	const n = 3
	for range n {
		cl.Produce(ctx, &kgo.Record{Topic: "t", Value: value}, nil)
	}
	mustSucceed(t, cl.Flush(ctx))
	for got := 0; got < n; {
		for _, r := range cl.PollFetches(ctx).Records() {
			if r.Offset != int64(got) {
				t.Fatalf("offset %d, want %d", r.Offset, got)
			}
			got++
		}
		if ctx.Err() != nil {
			t.Fatalf("%d records of %d", got, n)
		}
	}
	throttled := map[string]float64{}
	families, err := reg.Gather()
	mustSucceed(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if len(m.GetLabel()) > 0 && m.GetCounter() != nil {
				throttled[f.GetName()+" "+m.GetLabel()[0].GetValue()] = m.GetCounter().GetValue()
			}
		}
	}
	for _, name := range []string{"vtop_kafka_throttled_total produce", "vtop_kafka_throttle_seconds_total fetch"} {
		if throttled[name] == 0 {
			t.Errorf("%s is 0", name)
		}
	}
}

// The requests of a connection share one client id string. A long id is truncated.
func TestClientID(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	s := c.nodes[0].server
	th, f := &throttle{server: s}, &frame{}
	th.identifyClient(f, "", []byte(strings.Repeat("x", 300)))
	if len(f.client) != maxClientID {
		t.Errorf("%d bytes", len(f.client))
	}
	th.identifyClient(f, "", []byte("a"))
	if allocs := testing.AllocsPerRun(100, func() { th.identifyClient(f, "", []byte("a")) }); allocs > 0 {
		t.Errorf("%v allocations for a client id that is known", allocs)
	}
	s.quotas.disconnect(th.client)
	if len(s.quotas.byID) != 0 {
		t.Errorf("%d entries are left", len(s.quotas.byID))
	}
}
