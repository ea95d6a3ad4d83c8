package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// table is a cluster of four nodes with one compacted range on a, b and c. Node a leads it at first. Passes start only
// when the test runs the duties.
type table struct {
	*cluster
	id       vtop.Range
	sequence int32

	ahead    atomic.Int64 // added to all clocks
	doubt    atomic.Bool  // the clocks are not trusted
	noCopies atomic.Bool  // compaction cannot copy segments
	// beforeAsk may change or fail a leader's request to prepare a round.
	beforeAsk atomic.Pointer[func(to vtop.NodeName, cmd *fsm.CompactSegments) error]
}

func newTable(t *testing.T, tune ...func(*Config)) *table {
	c := &table{}
	c.cluster = newCluster(t, 4, 1, withCrashFS(), withRepairs(), withConfig(func(_ vtop.NodeName, cfg *Config) {
		cfg.Network, cfg.Now = tableNetwork{cfg.Network, c}, c.now
		cfg.Expiry = func() (wallclock.Reading, error) {
			if c.doubt.Load() {
				return wallclock.Reading{}, errors.New("the clocks differ")
			}
			return wallclock.Reading{Now: c.now()}, nil
		}
		for _, fn := range tune {
			fn(cfg)
		}
	}))
	c.topic = c.createTopic("table", 1,
		map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}, "a", "b", "c")
	c.id = c.r(0)
	c.lead("a", c.id)
	return c
}

type tableNetwork struct {
	Network
	c *table
}

func (n tableNetwork) FetchManifest(ctx context.Context, to vtop.NodeName, seg transport.SegmentRef,
	limit int) ([]byte, error) {
	if n.c.noCopies.Load() {
		return nil, transport.ErrUnreachable
	}
	return n.Network.FetchManifest(ctx, to, seg, limit)
}

func (n tableNetwork) Invoke(ctx context.Context, to vtop.NodeName, m *transport.Method, msg any) (any, error) {
	req, prepares := msg.(*peerpb.PrepareCompactionRequest)
	if before := n.c.beforeAsk.Load(); prepares && before != nil {
		cmd, _ := fsm.Decode(req.Command)
		if err := (*before)(to, cmd.(*fsm.CompactSegments)); err != nil {
			return nil, err
		}
		req.Command, _ = fsm.Encode(cmd)
	}
	return n.Network.Invoke(ctx, to, m, msg)
}

func (c *table) onAsk(fn func(vtop.NodeName, *fsm.CompactSegments) error) { c.beforeAsk.Store(&fn) }

// pauseRound starts a pass, and pauses it after the leader has computed its outputs.
func (c *table) pauseRound() (resume func()) {
	var reached atomic.Bool
	resumed := make(chan struct{})
	resume = sync.OnceFunc(func() { close(resumed) })
	c.t.Cleanup(resume)
	c.onAsk(func(vtop.NodeName, *fsm.CompactSegments) error {
		reached.Store(true)
		<-resumed
		return nil
	})
	c.until("a round to begin", reached.Load)
	return resume
}

func (c *table) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

func (c *table) skipDays(n int64) { c.ahead.Add(n * int64(24*time.Hour)) }

func (c *table) leader() *node { return c.nodes[c.rangeOf(c.id).Lease.Holder] }

func (c *table) metrics(name vtop.NodeName) compaction.Metrics {
	return c.nodes[name].engine.Compactor.Metrics()
}

func (c *table) set(key, value string) {
	out := c.mustPropose(&fsm.AlterTopicConfig{Topic: c.topic, Set: map[string]string{key: value}})
	c.await("the new setting", func() bool { return c.leader().machine.Applied() >= out.Index })
}

// keyed makes a batch from text such as "x=1 y", in which y is a tombstone.
func keyed(p *batch.Producer, records string) batch.Batch {
	spec := batch.Spec{Producer: p}
	for _, text := range strings.Fields(records) {
		key, value, ok := strings.Cut(text, "=")
		rec := batch.Record{Timestamp: 1000, Key: []byte(key)}
		if ok {
			rec.Value = []byte(value)
		}
		spec.Records = append(spec.Records, rec)
	}
	return batch.Build(spec)
}

// put writes one batch as an idempotent producer.
func (c *table) put(records string) {
	c.t.Helper()
	b := keyed(&batch.Producer{ID: 1, Sequence: c.sequence}, records)
	c.sequence += b.LastOffsetDelta() + 1
	if res := c.answer(c.leader().send(c.id, -1, b)); res.Err != nil {
		c.t.Fatal(res.Err)
	}
}

// segments writes and seals one segment for each text.
func (c *table) segments(texts ...string) {
	c.t.Helper()
	for _, records := range texts {
		c.put(records)
		if _, err := c.leader().engine.Source.SealTail(waiting(c.t), transport.Caller{}, c.sealRequest(c.id)); err != nil {
			c.t.Fatal(err)
		}
	}
}

// until runs the duties of all nodes until ok returns true.
func (c *table) until(what string, ok func() bool) {
	c.t.Helper()
	c.await(what, func() bool { c.nudge(); return ok() })
}

// compact waits until no pass is due, and every running replica has exactly the catalogue's segments.
func (c *table) compact() {
	c.t.Helper()
	c.until("no pass to be due", func() bool {
		st := c.state()
		rg, _ := st.Range(c.id)
		topic, _ := st.Topic(c.topic)
		return !compaction.LogOf(st, rg, topicconfig.Parse(topic.Config)).Plan(c.now().UnixMilli()).Due
	})
	c.awaitCatalogue()
}

func (c *table) awaitCatalogue() {
	c.t.Helper()
	for _, rep := range c.rangeOf(c.id).Replicas {
		if n := c.nodes[rep.Node]; n != nil {
			c.until(fmt.Sprintf("%s to match the catalogue", n.name), func() bool { return c.matches(n.store.Get(c.id)) })
		}
	}
}

func (c *table) matches(log *storage.Log) bool {
	segs := log.Segments()
	prepared, err := log.Compactor().Prepared()
	return err == nil && len(prepared) == 0 && slices.EqualFunc(segs[:len(segs)-1],
		slices.Collect(c.state().Catalogue(c.id)),
		func(have storage.SegmentInfo, want *fsm.Segment) bool {
			return have.Root == want.Root && have.Hole == ""
		})
}

// want checks what a consumer reads from the log start, as text such as "3:x=1 5:y".
func (c *table) want(want string) {
	c.t.Helper()
	var got []string
	at, end := c.rangeOf(c.id).LogStart, c.leader().store.Get(c.id).End()
	c.await("a consumer to reach the end", func() bool {
		for b := range batch.All(c.fetch(at)) {
			if err := b.Records(1<<20, func(rec batch.Record) error {
				if rec.Offset >= at {
					offset := c.rangeOf(c.id).AllGaps().Count(0, rec.Offset) // without the gaps of recoveries
					got = append(got, strings.TrimSuffix(fmt.Sprintf("%d:%s=%s", offset, rec.Key, rec.Value), "="))
				}
				return nil
			}); err != nil {
				c.t.Fatal(err)
			}
			at = b.LastOffset() + 1
		}
		return at == end
	})
	if text := strings.Join(got, " "); text != want {
		c.t.Fatalf("a consumer reads %q, want %q", text, want)
	}
}

func (c *table) fetch(at vtop.Offset) []byte {
	c.t.Helper()
	res, err := c.leader().engine.Fetch(c.id,
		vtop.FetchSpec{Offset: at, MaxBytes: 1 << 20, ClientEpoch: -1, LastFetchedEpoch: -1}, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return res.Dst
}

// sealOn waits until a follower has sealed all catalogued segments, without starting a pass.
func (c *table) sealOn(name vtop.NodeName) {
	c.t.Helper()
	c.await("a follower to seal", func() bool { c.duties(name); return c.matches(c.nodes[name].store.Get(c.id)) })
}

func (c *table) restart(name vtop.NodeName) {
	c.t.Helper()
	c.await("the engine to catch up", c.start(name).engine.caughtUp)
}

// wantNoPass gives the leader several chances to start a pass, and checks that it does not.
func (c *table) wantNoPass(because string) {
	c.t.Helper()
	for range 20 {
		c.nudge()
		time.Sleep(time.Millisecond)
	}
	if c.leader().engine.Compactor.Running(c.id) || c.rangeOf(c.id).Compaction.Rounds > 0 {
		c.t.Fatalf("a pass has started although %s", because)
	}
}
