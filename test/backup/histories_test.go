//go:build cluster

package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// transact writes each value in a transaction of its own.
func transact(c *harness.Cluster, cl *kgo.Client, topic string, end kgo.TransactionEndTry, values string) {
	for _, value := range strings.Fields(values) {
		must(0, cl.BeginTransaction())
		if err := cl.ProduceSync(c.T.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
			c.T.Fatalf("write %s to %s: %v", value, topic, err)
		}
		must(0, cl.EndTransaction(c.T.Context(), end))
	}
}

func wantCommitted(c *harness.Cluster, topic, want string) {
	c.T.Helper()
	var got []string
	for _, r := range readAll(c, topic) {
		got = append(got, string(r.Value))
	}
	if strings.Join(got, " ") != want {
		c.T.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// backUpSettled takes a point in which no marker is due, so that only its segments show the transactions.
func backUpSettled(c *harness.Cluster, s store) {
	c.Eventually(limit, "a point without due markers", func() error {
		ctl(c, 0, "backup", "now")
		for _, r := range s.lastPoint().Ranges() {
			if len(r.Due) > 0 {
				return fmt.Errorf("%+v are due", r.Due)
			}
		}
		return nil
	})
}

// divergedCopy copies a cluster that has the transactional id "shop", and lets the original write the topic "orders".
// It returns the copy, which has a store of its own, and the original's store.
func divergedCopy(t *testing.T, write func(*harness.Cluster)) (twin *harness.Cluster, from string) {
	from = t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", from}})
	twin = harness.New(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	createTopic(c, "other", 1)
	transact(c, client(c, kgo.TransactionalID("shop")), "other", kgo.TryCommit, "first")
	c.Nodes[0].Stop(limit)
	c.Nodes[0].Move() // a copy that reaches its original refuses to start
	must(0, os.CopyFS(twin.Nodes[0].Dir, os.DirFS(c.Nodes[0].Dir)))
	c.Nodes[0].Start()
	c.WaitReady()
	createTopic(c, "orders", 1)
	write(c)
	backUpSettled(c, openStore(t, from, 0))
	destroy(c)
	twin.Nodes[0].Start()
	twin.WaitReady()
	ctl(twin, 0, "store", "claim")
	return twin, from
}

// startProducers raises the epoch of "shop" some times, and returns its last client.
func startProducers(c *harness.Cluster, times int, opts ...kgo.Opt) (cl *kgo.Client) {
	for range times {
		cl = client(c, append(opts, kgo.TransactionalID("shop"))...)
		_, _, err := cl.ProducerID(c.T.Context())
		must(0, err)
	}
	return cl
}

// The restore may be refused only until the copy's transactional id has passed the original's.
func TestRestore_FromTheOriginalOfACopy(t *testing.T) {
	firstGeneration := []kgo.Opt{kgo.MaxVersions(kversion.V3_7_0())}
	for name, row := range map[string]struct {
		// starts and copyStarts count the producers that start after the copy was made.
		starts, copyStarts int
		transactions       string
		open, mayRefuse    bool
		opts               []kgo.Opt
	}{
		"the original has more transactions":   {1, 12, "a b c d e f", false, true, nil},
		"the same, in the first generation":    {1, 1, "a b c d e f", false, true, firstGeneration},
		"the original has a higher epoch":      {7, 1, "a", false, true, nil},
		"the copy is ahead":                    {1, 3, "a", false, false, nil},
		"the original has an open transaction": {7, 1, "a", true, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			twin, from := divergedCopy(t, func(c *harness.Cluster) {
				cl := startProducers(c, row.starts, row.opts...)
				if transact(c, cl, "orders", kgo.TryCommit, row.transactions); row.open {
					must(0, cl.BeginTransaction())
					must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("open")}).First())
				}
			})
			cl := startProducers(twin, row.copyStarts, row.opts...)
			transact(twin, cl, "other", kgo.TryCommit, "second")
			restore := []string{"restore", "--from", from, "--topic", "orders"}
			if !row.mayRefuse {
				ctl(twin, 0, restore...)
			} else if _, stderr, code := twin.Nodes[0].Ctl(restore...); code != 0 {
				contains(t, strings.Join(strings.Fields(stderr), " "), `the transactional id "shop"`, "new cluster")
				transact(twin, cl, "other", kgo.TryCommit, "1 2 3 4 5 6 7 8")
				ctl(twin, 0, restore...)
			}
			transact(twin, cl, "orders", kgo.TryCommit, "g h")
			twin.Nodes[0].Stop(limit)
			twin.Nodes[0].Start()
			twin.WaitReady()
			transact(twin, cl, "orders", kgo.TryAbort, "x y")
			transact(twin, cl, "orders", kgo.TryCommit, "i j k l m n")
			wantCommitted(twin, "orders", row.transactions+" g h i j k l m n")
		})
	}
}

// afterTxnOffsetCommit is a hook that runs before the client sees the response to its TxnOffsetCommit.
type afterTxnOffsetCommit struct{ run func() }

func (h afterTxnOffsetCommit) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.TxnOffsetCommit.Int16() && h.run != nil {
		h.run()
	}
}

// copyAll copies "in" to "out" in one transaction, up to the value last. beforeEnd and afterOffsets may be nil.
func copyAll(c *harness.Cluster, last string, beforeEnd, afterOffsets func(), opts ...kgo.Opt) (committed bool) {
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	session := must(kgo.NewGroupTransactSession(append(opts, kgo.SeedBrokers(c.Bootstrap()...), kgo.TransactionalID("app"),
		kgo.ConsumerGroup("app"), kgo.ConsumeTopics("in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.WithHooks(afterTxnOffsetCommit{afterOffsets}))...))
	defer session.Close()
	must(0, session.Begin())
	for done := false; !done; {
		must(0, ctx.Err())
		for _, r := range session.PollFetches(ctx).Records() {
			must(session.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: r.Value}).First())
			done = string(r.Value) == last
		}
	}
	if beforeEnd != nil {
		beforeEnd()
	}
	committed, _ = session.End(ctx, kgo.TryCommit)
	return committed
}

// The topic is deleted before or after the transaction has sent its offsets, and comes back in each possible way.
func TestUndelete_AnApplicationCopiesEachRecordOnce(t *testing.T) {
	for _, name := range []string{"from the last point", "before the commit", "the offsets come too late"} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
			createTopic(c, "in", 1)
			createTopic(c, "out", 1)
			produce(c, "in", "a")
			copyAll(c, "a", nil, nil)
			produce(c, "in", "b")
			remove := func() {
				ctl(c, 0, "topic", "delete", "in")
				if ctl(c, 0, "backup", "now"); name == "before the commit" {
					contains(t, ctl(c, 0, "txn", "describe", "app"), "in@deleted-")
					ctl(c, 0, "topic", "undelete", "in")
				}
			}
			if name == "the offsets come too late" {
				copyAll(c, "b", remove, nil)
			} else if !copyAll(c, "b", nil, remove) {
				t.Error("the transaction has not committed")
			}
			if name != "before the commit" {
				awaitBackups(c, "the last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
				ctl(c, 0, "topic", "undelete", "in")
			}
			produce(c, "in", "c")
			copyAll(c, "c", nil, nil)
			wantCommitted(c, "out", "a b c")
		})
	}
}

// Up to TxnOffsetCommit 5, offsets name their topic, so those of the deleted topic could go to the new one.
func TestUndelete_TheTopicIsCreatedAgainDuringATransaction(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	createTopic(c, "in", 1)
	createTopic(c, "out", 1)
	id, byName := must(c.TopicID("in")), kgo.MaxVersions(kversion.V3_7_0())
	produce(c, "in", "a")
	copyAll(c, "a", func() {
		ctl(c, 0, "topic", "delete", "in")
		createTopic(c, "in", 1)
	}, nil, byName)
	produce(c, "in", "new")
	if !copyAll(c, "new", nil, nil, byName) {
		t.Error("a transaction of the new topic has not committed")
	}
	ctl(c, 0, "topic", "delete", "in")
	ctl(c, 0, "topic", "undelete", "in", "--id", id)
	produce(c, "in", "b")
	copyAll(c, "b", nil, nil, byName)
	wantCommitted(c, "out", "new a b")
}

// sendOffset sends offset 1 of "in" by the topic's name, and returns the error of that range.
func sendOffset(c *harness.Cluster, cl *kgo.Client, leaderEpoch int32) error {
	id, epoch, err := cl.ProducerID(c.T.Context())
	must(0, err)
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "app", ProducerID: id, ProducerEpoch: epoch, Group: "app"}
	must(0, kerr.ErrorForCode(must(add.RequestWith(c.T.Context(), cl)).ErrorCode))
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: "app", ProducerID: id, ProducerEpoch: epoch, Group: "app",
		Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1, LeaderEpoch: leaderEpoch}}}}}
	return kerr.ErrorForCode(must(req.RequestWith(c.T.Context(), cl)).Topics[0].Partitions[0].ErrorCode)
}

func TestUndelete_OffsetsForANameThatIsTakenAgain(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	createTopic(c, "out", 1)
	createTopic(c, "in", 1)
	produce(c, "in", "a")
	for steps, want := range map[string]error{
		"begin delete create":         kerr.IllegalGeneration,
		"read delete begin create":    kerr.IllegalGeneration,
		"begin delete create read":    nil,
		"delete begin create":         nil,
		"read begin delete undelete":  nil,
		"begin delete await undelete": nil,
	} {
		cl, leaderEpoch := client(c, kgo.TransactionalID("app"), kgo.MaxVersions(kversion.V3_7_0())), int32(-1)
		for _, step := range strings.Fields(steps) {
			switch step {
			case "begin":
				must(0, cl.BeginTransaction())
				must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "out"}).First())
			case "create":
				createTopic(c, "in", 1)
				produce(c, "in", "a")
			case "read":
				leaderEpoch = readAll(c, "in")[0].LeaderEpoch
			case "await":
				awaitBackups(c, "the last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
			default:
				ctl(c, 0, "topic", step, "in")
			}
		}
		if err := sendOffset(c, cl, leaderEpoch); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", steps, err, want)
		}
		must(0, cl.EndTransaction(t.Context(), kgo.TryAbort))
	}
}

// The operator ends the wait of a topic whose transaction was open in the last point of another topic.
func TestUndelete_TakesNoPointOfAnotherTopic(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	createTopic(c, "orders", 1)
	createTopic(c, "other", 1)
	cl := client(c, kgo.TransactionalID("shop"))
	must(0, cl.BeginTransaction())
	must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("a")}).First())
	must(kadm.NewClient(cl).DeleteTopic(t.Context(), "orders"))
	must(kadm.NewClient(cl).DeleteTopic(t.Context(), "other"))
	waiting := awaitBackups(c, "the last point of the other topic",
		func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 1 }).DeletedTopics[0]
	ctl(c, 0, "topic", "delete", waiting)
	must(0, cl.EndTransaction(t.Context(), kgo.TryCommit))
	contains(t, ctl(c, 3, "topic", "undelete", "orders"), "no backup has all records")
	ctl(c, 0, "topic", "undelete", "other")
}
