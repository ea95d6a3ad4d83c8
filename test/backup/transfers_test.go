//go:build cluster

package backup

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const accounts, tellers, opening = 4, 3, 1000

// teller makes transfers. Its n-th committed transaction moves an amount between two ranges of "ledger", writes its own
// two balances to the compacted topic "balances", and commits offset n for its group. One in five is aborted.
type teller struct {
	name string
	// committed has the time at which each commit was acknowledged.
	committed []time.Time
}

func (w *teller) run(ctx context.Context, c *harness.Cluster, stop <-chan struct{}) error {
	cl := client(c, kgo.TransactionalID(w.name), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for {
		select {
		case <-stop:
			return nil
		default:
		}
		n, commit := len(w.committed)+1, rand.N(5) > 0
		if err := cl.BeginTransaction(); err != nil {
			return err
		}
		amount := 1 + rand.N(99)
		if !commit {
			n = -n
		}
		for i, sign := range []int{-1, 1} {
			key := []byte(fmt.Sprint(w.name, "/", i))
			if err := cl.ProduceSync(ctx,
				&kgo.Record{Topic: "ledger", Partition: rand.N[int32](accounts), Key: []byte(fmt.Sprint(w.name, "/", n)),
					Value: fmt.Appendf(nil, "%-20000d", sign*amount)},
				&kgo.Record{Topic: "balances", Partition: int32(i), Key: key, Value: fmt.Appendf(nil, "%-20000d", opening+sign*n)},
			).FirstErr(); err != nil {
				return err
			}
		}
		if err := w.sendOffset(ctx, cl, n); err != nil {
			return err
		}
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
			return err
		}
		if commit {
			w.committed = append(w.committed, time.Now())
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (w *teller) sendOffset(ctx context.Context, cl *kgo.Client, n int) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.Generation = w.name, w.name, -1
	req.ProducerID, req.ProducerEpoch, _ = cl.ProducerID(ctx)
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = "ledger", ledgerID(ctx, cl)
	topic.Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(max(n, 0)), LeaderEpoch: -1}}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, cl)
	if err == nil && resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return fmt.Errorf("TxnOffsetCommit: error %d", resp.Topics[0].Partitions[0].ErrorCode)
	}
	return err
}

func ledgerID(ctx context.Context, cl *kgo.Client) [16]byte {
	topics, _ := kadm.NewClient(cl).ListTopics(ctx, "ledger") // a zero id fails the commit
	return topics["ledger"].ID
}

func number(b []byte) int { return must(strconv.Atoi(strings.TrimSpace(string(b)))) }

// checkBank compares a restored cluster with the commits that were acknowledged, and with itself.
func checkBank(t *testing.T, c *harness.Cluster, point adminapi.Point, staff []*teller) {
	sum, halves, balances := 0, map[string]int{}, map[string]int{}
	for _, r := range readAll(c, "ledger", accounts) {
		sum += number(r.Value)
		halves[string(r.Key)]++
	}
	for _, r := range readAll(c, "balances", 2) {
		balances[string(r.Key)] = number(r.Value)
	}
	transfers := 0
	for _, w := range staff {
		offsets := must(kadm.NewClient(client(c)).FetchOffsets(t.Context(), w.name))
		n := int(offsets["ledger"][0].At)
		for i := 1; i <= n; i++ {
			if found := halves[fmt.Sprint(w.name, "/", i)]; found != 2 {
				t.Fatalf("%s has offset %d, but transfer %d has %d halves", w.name, n, i, found)
			}
		}
		if low, high := balances[w.name+"/0"], balances[w.name+"/1"]; n > 0 && (low != opening-n || high != opening+n) {
			t.Errorf("%s has offset %d, but the balances %d and %d", w.name, n, low, high)
		}
		if n > len(w.committed) || n < len(w.committed) && w.committed[n].Before(point.Time) {
			t.Errorf("%s has offset %d of %d: the point lacks a transfer from before its time", w.name, n, len(w.committed))
		}
		transfers += n
	}
	if sum != 0 || len(halves) != transfers {
		t.Errorf("the ledger has %d transfers with the sum %d, want %d with the sum 0", len(halves), sum, transfers)
	}
	t.Logf("point %s: %d transfers", point.Name, transfers)
}

// runBank lets the tellers work for the given number of points, and moves a lease for each.
func runBank(t *testing.T, c *harness.Cluster, points int) (staff []*teller) {
	var wg sync.WaitGroup
	stop := make(chan struct{})
	defer wg.Wait()
	defer close(stop)
	for i := range tellers {
		w := &teller{name: fmt.Sprint("teller-", i)}
		staff = append(staff, w)
		wg.Go(func() {
			if err := w.run(t.Context(), c, stop); err != nil {
				t.Errorf("%s: %v", w.name, err)
			}
		})
	}
	for n := len(backups(c).Points) + 1; n <= points; n++ {
		c.Nodes[0].Ctl("lease", "transfer", fmt.Sprint("ledger/", n%accounts), "--to", c.Nodes[n%3].Name)
		c.Eventually(limit, "the next point", func() error {
			if b := backups(c); len(b.Points) < n {
				return fmt.Errorf("%d points; failure: %q", len(b.Points), b.Failure)
			}
			return nil
		})
	}
	return staff
}

// addAlice creates a user with a quota, and an ACL for a topic.
func addAlice(c *harness.Cluster, topic string) {
	adm := kadm.NewClient(client(c))
	must(adm.AlterUserSCRAMs(c.T.Context(), nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256,
		Iterations: 4096, Password: "a long password"}}))
	ctl(c, "acl", "add", "--allow-principal", "User:alice", "--operation", "read", "--topic", topic)
	name := "alice"
	must(adm.AlterClientQuotas(c.T.Context(), []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user",
		Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}}}}))
}

// All disks of a cluster are destroyed. Each point restores into a cluster of another or the same size, with no
// transfer torn, invented or missing.
func TestRestore_EveryPointAfterAllDisksAreLost(t *testing.T) {
	t.Parallel()
	s, key := seaweed(t), privateFile(t, storedKey)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: s.flags("--backup-interval", "1s", "--backup-key-file", key)})
	ctl(c, "store", "check")
	addAlice(c, "ledger")
	createTopic(c, "balances", 2, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0.01")
	createTopic(c, "ledger", accounts, "segment.bytes=1048576")
	settings := func(c *harness.Cluster) string {
		return ctl(c, "user", "list") + ctl(c, "acl", "list") + ctl(c, "quota", "list")
	}
	count := 12
	if testing.Short() {
		count = 6
	}
	before, staff := settings(c), runBank(t, c, count)
	ctl(c, "backup", "now")
	contains(t, ctl(c, "backup", "verify", "--deep", "--store-credentials", s.credentials), ": 0 broken")
	contains(t, ctl(c, "status"), "last complete backup")
	contains(t, ctl(c, "drill", "restore", "--store-credentials", s.credentials, "--backup-key-file", key), "4 entries")
	for _, n := range c.Nodes {
		if strings.Contains(n.Log(), keySecret) {
			t.Errorf("the log of %s has the store's secret", n.Name)
		}
	}
	points := backups(c).Points
	destroy(c)
	for i, p := range points {
		if p.Topics < 2 {
			continue // taken before the second topic was created
		}
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 1 + 2*min(i%4/3+(i+1)/len(points), 1),
				Flags: []string{"--store-credentials", s.credentials, "--backup-key-file", key}})
			ctl(c, "restore", "--from", s.url, "--at", p.Time.UTC().Format(time.RFC3339Nano))
			checkBank(t, c, p, staff)
			if after := settings(c); after != before || !strings.Contains(after, "User:alice") {
				t.Errorf("users, ACLs and quotas are\n%s\nwant\n%s", after, before)
			}
			ctl(c, "scrub")
		})
	}
}
