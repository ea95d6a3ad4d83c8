package kafka

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// clientRun has the settings of a client library. Its topics are name and name+"-out".
type clientRun struct {
	t    *testing.T
	ctx  context.Context
	name string
	opts []kgo.Opt
}

func (r clientRun) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, r.opts...)...)
	mustSucceed(r.t, err)
	r.t.Cleanup(cl.Close)
	return cl
}

// write begins a transaction with one record.
func (r clientRun) write(cl *kgo.Client, value string) {
	r.t.Helper()
	mustSucceed(r.t, cl.BeginTransaction())
	mustSucceed(r.t, cl.ProduceSync(r.ctx, &kgo.Record{Topic: r.name, Value: []byte(value)}).FirstErr())
}

// expectCommitted reads a topic up to the last expected record.
func (r clientRun) expectCommitted(topic string, want ...string) {
	r.t.Helper()
	cl := r.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for !slices.Contains(got, want[len(want)-1]) {
		fetches := cl.PollFetches(r.ctx)
		mustSucceed(r.t, fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) { got = append(got, string(record.Value)) })
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("read %q from %s, want %q", got, topic, want)
	}
}

func (r clientRun) commitAbortAndFence() {
	old := r.client(kgo.TransactionalID(r.name))
	for _, value := range []string{"a", "aborted", "b"} {
		r.write(old, value)
		mustSucceed(r.t, old.EndTransaction(r.ctx, value != "aborted"))
	}
	r.write(old, "fenced")
	next := r.client(kgo.TransactionalID(r.name))
	r.write(next, "c")
	if err := old.EndTransaction(r.ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		r.t.Errorf("the commit of a fenced producer: %v", err)
	}
	mustSucceed(r.t, next.EndTransaction(r.ctx, kgo.TryCommit))
	r.expectCommitted(r.name, "a", "b", "c")
}

// copyOne copies the group's next record in a transaction of a new process.
func (r clientRun) copyOne(end kgo.TransactionEndTry) {
	session, err := kgo.NewGroupTransactSession(append([]kgo.Opt{kgo.TransactionalID(r.name), kgo.ConsumerGroup(r.name),
		kgo.ConsumeTopics(r.name), kgo.FetchIsolationLevel(kgo.ReadCommitted())}, r.opts...)...)
	mustSucceed(r.t, err)
	defer session.Close()
	fetches := session.PollRecords(r.ctx, 1)
	mustSucceed(r.t, fetches.Err())
	mustSucceed(r.t, session.Begin())
	record := &kgo.Record{Topic: r.name + "-out", Value: fetches.Records()[0].Value}
	mustSucceed(r.t, session.ProduceSync(r.ctx, record).FirstErr())
	if committed, err := session.End(r.ctx, end); err != nil || committed != bool(end) {
		r.t.Fatalf("committed: %t, want %t: %v", committed, end, err)
	}
}

func TestTransactions_WithAClientLibrary(t *testing.T) {
	n := startRealNode(t)
	for name, versions := range map[string]*kversion.Versions{
		"first": kversion.V3_0_0(), "second": kversion.V4_1_0(), "default": kversion.Stable(),
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
			defer cancel()
			r := clientRun{t, ctx, name, []kgo.Opt{kgo.SeedBrokers(n.addr), kgo.MaxVersions(versions)}}
			for _, topic := range []string{name, name + "-out"} {
				_, err := n.CreateTopic(ctx, topic, 1, 1, nil)
				mustSucceed(r.t, err)
			}
			r.commitAbortAndFence()
			txn, _ := n.State().Transaction(name)
			if raised := txn.Last.Next != txn.Last.Producer; raised != (name != "first") {
				t.Errorf("the ending %+v is not of the %s generation", txn.Last, name)
			}
			for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit, kgo.TryCommit} {
				r.copyOne(end)
			}
			r.expectCommitted(name+"-out", "a", "b", "c")
		})
	}
}
