//go:build cluster

package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

const accounts, tellers = 4, 3

// teller makes transfers. Its transaction n moves an amount between two ranges of "ledger", writes -n and n to the
// compacted topic "balances", and commits an offset with the text n for its group. One in five is aborted.
type teller struct {
	name   string
	ledger [16]byte
	// committed has the time at which each commit was acknowledged. A transaction in neither map has an unknown outcome.
	committed map[int]time.Time
	aborted   map[int]bool
	commits   atomic.Int64
}

func (w *teller) run(ctx context.Context, c *harness.Cluster) {
	for n := 1; ctx.Err() == nil; n++ {
		cl := client(c, kgo.TransactionalID(w.name), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
		unblock := context.AfterFunc(ctx, cl.Close) // the client never gives up a record that it has sent
		for ; w.transfer(ctx, cl, n) == nil; n++ {
		}
		if unblock() {
			cl.Close()
		}
	}
}

func (w *teller) transfer(ctx context.Context, cl *kgo.Client, n int) error {
	if err := cmp.Or(ctx.Err(), cl.BeginTransaction()); err != nil {
		return err
	}
	w.aborted[n] = true
	var records []*kgo.Record
	amount := 1 + rand.N(99)
	for i, sign := range []int{-1, 1} {
		records = append(records,
			&kgo.Record{Topic: "ledger", Partition: rand.N[int32](accounts), Key: fmt.Append(nil, w.name, "/", n),
				Value: fmt.Appendf(nil, "%-1000d", sign*amount)},
			&kgo.Record{Topic: "balances", Partition: int32(i), Key: fmt.Append(nil, w.name, "/", i),
				Value: fmt.Appendf(nil, "%-1000d", sign*n)})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := w.sendOffset(ctx, cl, records[0], n); err != nil {
		return err
	}
	w.aborted[n] = rand.N(5) == 0
	err := cl.EndTransaction(ctx, kgo.TransactionEndTry(!w.aborted[n]))
	if err == nil && !w.aborted[n] {
		w.committed[n] = time.Now()
		w.commits.Add(1)
	}
	return err
}

func (w *teller) sendOffset(ctx context.Context, cl *kgo.Client, read *kgo.Record, n int) error {
	req, topic := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = "ledger", w.ledger
	topic.Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: read.Partition, Offset: read.Offset + 1,
		LeaderEpoch: -1, Metadata: new(strconv.Itoa(n))}}
	req.TransactionalID, req.Group, req.Generation, req.Topics = w.name, w.name, -1, append(req.Topics, topic)
	req.ProducerID, req.ProducerEpoch = read.ProducerID, read.ProducerEpoch
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// books is what one point says about the bank.
type books struct {
	sum int
	// halves and balances are by key. lastOffset has the number of each teller's last transaction, by its offsets.
	halves, balances, lastOffset map[string]int
	// audited says that the group of consumers has an offset, and compacted that a segment is compacted.
	audited, compacted bool
}

func readBooks(s store, p *archive.Point) books {
	number := func(text string) int { return must(strconv.Atoi(strings.TrimSpace(text))) }
	b := books{halves: map[string]int{}, balances: map[string]int{}, lastOffset: map[string]int{}}
	s.committed(p, "ledger", func(r batch.Record) {
		b.sum += number(string(r.Value))
		b.halves[string(r.Key)]++
	})
	s.committed(p, "balances", func(r batch.Record) { b.balances[string(r.Key)] = number(string(r.Value)) })
	for id, r := range p.Ranges() {
		b.compacted = b.compacted || len(r.Objects) > 0 && r.Objects[0].Generation > 0
		for _, o := range r.Offsets {
			if o.Offset > r.End() {
				s.t.Errorf("point %s: %s is at offset %d of %s, which ends at %d", p.Key().Name(), o.Group, o.Offset, id, r.End())
			}
			if o.Group == "auditors" {
				b.audited = true
			} else if o.Group != "inspectors" {
				b.lastOffset[o.Group] = max(b.lastOffset[o.Group], number(o.Metadata))
			}
		}
	}
	return b
}

// check compares the books of a time with what the tellers were told, and with themselves.
func (b books) check(at time.Time, staff []*teller) error {
	for _, w := range staff {
		last := 0
		for n, aborted := range w.aborted {
			halves, acked := b.halves[fmt.Sprint(w.name, "/", n)], w.committed[n]
			if halves != 0 && (halves != 2 || aborted) || halves == 0 && !acked.IsZero() && acked.Before(at) {
				return fmt.Errorf("transfer %d of %s has %d halves; aborted: %t; committed at %s", n, w.name, halves, aborted,
					acked)
			}
			if halves > 0 {
				last = max(last, n)
			}
		}
		if low, high := b.balances[w.name+"/0"], b.balances[w.name+"/1"]; low != -last || high != last ||
			b.lastOffset[w.name] != last {
			return fmt.Errorf("the last transfer of %s is %d, but its offset is of %d, and its balances are %d and %d", w.name,
				last, b.lastOffset[w.name], low, high)
		}
	}
	return unless(b.sum == 0, fmt.Sprint("the sum is ", b.sum))
}

// openBank starts the tellers, a group that reads the ledger, and a client that asks for three points a second.
func openBank(c *harness.Cluster, ledgerSettings ...string) (staff []*teller, stop func()) {
	createTopic(c, "balances", 2, "cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0.01")
	createTopic(c, "ledger", accounts, append([]string{"segment.ms=3000"}, ledgerSettings...)...)
	ctx, cancel := context.WithCancel(c.T.Context())
	var running sync.WaitGroup
	for i := range tellers {
		w := &teller{name: fmt.Sprint("teller-", i), ledger: must(vtop.ParseUUID(must(c.TopicID("ledger")))),
			committed: map[int]time.Time{}, aborted: map[int]bool{}}
		staff = append(staff, w)
		running.Go(func() { w.run(ctx, c) })
	}
	running.Go(func() {
		auditor := client(c, kgo.ConsumerGroup("auditors"), kgo.ConsumeTopics("ledger"))
		defer auditor.Close()
		for ctx.Err() == nil {
			_ = auditor.CommitRecords(ctx, auditor.PollFetches(ctx).Records()...) // the next commit covers a failed one
		}
	})
	running.Go(func() {
		for range wait.Ticks(ctx, 300*time.Millisecond) {
			if resp, err := http.Post("http://"+append(c.Running(), c.Nodes[0])[0].Admin+"/v1/backups", "application/json",
				nil); err == nil {
				_ = resp.Body.Close()
			}
		}
	})
	return staff, sync.OnceFunc(func() {
		cancel()
		running.Wait()
	})
}

// cached downloads each object once, however many points share it.
type cached struct {
	objstore.Store
	objects map[string][]byte
}

func (c cached) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	if c.objects[key] == nil {
		body := must(c.Store.Get(ctx, key, 0, objstore.All))
		defer body.Close()
		c.objects[key] = must(io.ReadAll(body))
	}
	return io.NopCloser(io.LimitReader(bytes.NewReader(c.objects[key][offset:]), limit)), nil
}

// testBank kills the Raft leader and the leaders of ranges in turn. Then it destroys the cluster, and reads every
// point from the store alone (O4). It restores the last one, and of the others one in every stride.
func testBank(t *testing.T, url string, kills, stride int) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, url)})
	staff, stop := openBank(c)
	defer stop()
	work := func() {
		for _, w := range staff {
			goal := w.commits.Load() + 30
			c.Eventually(limit, "more transfers", func() error { return unless(w.commits.Load() >= goal, w.name+" waits") })
		}
		awaitPoint(c)
	}
	for i := range kills {
		work()
		victim := c.RaftLeader()
		if i%2 == 1 {
			victim, _ = c.PlaceHolder([]string{"balances", "ledger"}[i/2%2], false)
		}
		victim.Kill()
		work()
		victim.Start()
		victim.WaitReady()
	}
	c.Eventually(limit, "a compaction", func() error { _, err := c.CompactedTo("balances", 1); return err })
	inspect(c, "-c", "50")
	work()
	destroy(c)
	stop()

	s, complete, last := store{cached{openStore(t, url, 0), map[string][]byte{}}, t}, 0, books{}
	keys := slices.DeleteFunc(s.points(), func(k archive.PointKey) bool { return k.Partial })
	for _, key := range keys {
		complete, last = complete+1, readBooks(s, must(archive.ReadPoint(t.Context(), s, key)))
		if err := last.check(time.UnixMilli(key.At), staff); err != nil {
			t.Errorf("point %s: %v", key.Name(), err)
		}
	}
	t.Logf("%d of %d points are complete; the last has %d transfers", complete, len(s.points()), len(last.halves))
	if complete <= 2*kills || !last.audited || !last.compacted {
		t.Errorf("too little happened; a group's offset: %t; a compacted segment: %t", last.audited, last.compacted)
	}
	contains(t, ctl(c, 0, "backup", "verify", "--deep", "--from", url, "--store-credentials",
		privateFile(t, credentialsText(keySecret))), ": 0 broken")
	var sample []archive.PointKey
	for some := range slices.Chunk(keys, stride) {
		sample = append(sample, some[len(some)/2])
	}
	restoreEach(t, url, sample, staff)
	restoreBank(t, url, keys[len(keys)-1], staff)
}

func TestBank_InADirectory(t *testing.T) { testBank(t, t.TempDir(), 2, 15) }

// Four kills hit the Raft leader and the leader of each topic. Every point is restored, and a later one has more
// objects, so the time grows with the square of the kills.
func TestBank_OnSeaweedFS(t *testing.T) {
	url, _ := seaweed(t)
	testBank(t, url, 4, 1)
}
