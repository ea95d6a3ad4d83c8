//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	commit, abort = "commit", "abort"
	// perTransaction is the number of records in each transaction.
	perTransaction = 100
)

func transactionFeatures() []feature {
	return []feature{
		{"txn commit", "one producer commits three transactions; a read_committed reader gets each record once, and none " +
			"before its commit", endings(commit, commit, commit), false},
		{"txn abort", "one producer aborts, commits and aborts; the reader gets only the second transaction",
			endings(abort, commit, abort), false},
		{"txn fencing", "a second producer starts with the id of an open transaction; the first one cannot commit, and " +
			"the reader gets only the records of the second", fencing, false},
		{"txn offsets", "a member of a group copies records and sends its offsets in a transaction; they are unstable " +
			"until its end, are dropped by an abort, and let the next member resume", copyExactlyOnce, false},
		{"txn failover", "the coordinator of an open transaction is killed (kill -9), and the producer commits",
			transactionFailover, false},
		{"read_committed", "reads committed records in order, skips aborted ones, and waits for an open transaction",
			readCommitted, false},
	}
}

// ids returns the ids of the records of transactions, which are numbered from 0.
func ids(transactions ...int) (out []int) {
	for _, n := range transactions {
		for i := range perTransaction {
			out = append(out, n*perTransaction+i)
		}
	}
	return out
}

// openTransaction sends a transact command, and waits until its last transaction has a record in the log.
func (x *cell) openTransaction(p *process, cmd command) (*operation, error) {
	cmd.Op, cmd.Topic, cmd.TransactionalID, cmd.Count = "transact", x.topic, x.topic, perTransaction
	ends, err := x.ends()
	if err != nil {
		return nil, err
	}
	op, err := p.send(cmd)
	if err != nil {
		return nil, err
	}
	last, from := cmd.First+(len(cmd.Endings)-1)*perTransaction, ends[0]
	return op, op.whileRunning("a record of the last transaction", func() error {
		got, err := x.visible(from, kgo.ReadUncommitted())
		if err == nil && !slices.Contains(got, last) {
			err = fmt.Errorf("the log has %d new records; warnings: %s", len(got), op.warnings())
		}
		return err
	})
}

// whileRunning polls check until it succeeds, or the operation fails.
func (o *operation) whileRunning(what string, check func() error) error {
	return eventually(stepTimeout, what, func() error {
		o.p.mu.Lock()
		err := o.failedLocked()
		o.p.mu.Unlock()
		if err != nil {
			return stopPolling{err}
		}
		return pausing(check())
	})
}

// pausing slows down a poll that opens a client each time.
func pausing(err error) error {
	if err != nil {
		time.Sleep(200 * time.Millisecond)
	}
	return err
}

// visible returns the ids of the records of range 0 that a consumer can read now, from an offset on.
func (x *cell) visible(from int64, level kgo.IsolationLevel) (got []int, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	list := x.admin.ListEndOffsets
	if level == kgo.ReadCommitted() {
		list = x.admin.ListCommittedOffsets
	}
	ends, err := list(ctx, x.topic)
	if err = errors.Join(err, ends.Error()); err != nil || ends[x.topic][0].Offset <= from {
		return nil, err
	}
	cl, err := x.open(kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{x.topic: {0: kgo.NewOffset().At(from)}}))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	for from < ends[x.topic][0].Offset {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for _, r := range fetches.Records() {
			if from = r.Offset + 1; r.Attrs.IsControl() {
				continue
			}
			id, err := valueID(string(r.Value))
			if err != nil {
				return nil, err
			}
			got = append(got, id)
		}
	}
	return got, nil
}

// hasCommitted waits until a read_committed consumer gets exactly the records in want. With ended, no transaction may
// hold it back.
func (x *cell) hasCommitted(want []int, ended bool) error {
	return eventually(stepTimeout, "the committed records", func() error {
		if ended {
			if err := x.allStable(); err != nil {
				return err
			}
		}
		got, err := x.visible(0, kgo.ReadCommitted())
		if err == nil && !slices.Equal(got, want) {
			if err = fmt.Errorf("a read_committed consumer gets %v, want %v", got, want); len(got) >= len(want) {
				return stopPolling{err}
			}
		}
		return pausing(err)
	})
}

func (x *cell) allStable() error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	ends, err := x.ends()
	stable, listErr := x.admin.ListCommittedOffsets(ctx, x.topic)
	if err = errors.Join(err, listErr, stable.Error()); err == nil && stable[x.topic][0].Offset < ends[0] {
		err = fmt.Errorf("the last stable offset is %d, and the end is %d", stable[x.topic][0].Offset, ends[0])
	}
	return err
}

// topicAndProgram makes a topic with one range, and starts the client.
func (x *cell) topicAndProgram() (*process, error) {
	if err := x.makeTopic(1); err != nil {
		return nil, err
	}
	return x.program()
}

func endings(how ...string) func(x *cell) error {
	return func(x *cell) error { return x.transact(how, func() error { return nil }) }
}

// transact runs transactions with one producer, and calls meanwhile while the last one is open.
func (x *cell) transact(how []string, meanwhile func() error) error {
	committed := func(n int) (out []int) {
		for i := range n {
			if how[i] == commit {
				out = append(out, ids(i)...)
			}
		}
		return out
	}
	p, err := x.topicAndProgram()
	if err != nil {
		return err
	}
	op, err := x.openTransaction(p, command{Endings: how})
	if err != nil {
		return err
	}
	if err := errors.Join(x.hasCommitted(committed(len(how)-1), false), meanwhile()); err != nil {
		return err
	}
	if err := op.finish(stepTimeout); err != nil {
		return err
	}
	return errors.Join(x.hasEnded(), x.hasCommitted(committed(len(how)), true), p.quit())
}

// hasEnded checks that the client has ended its transaction, and has not left that to the timeout.
func (x *cell) hasEnded() error {
	return eventually(stepTimeout, "the state of the transaction", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		described, err := x.admin.DescribeTransactions(ctx, x.topic)
		if described[x.topic].State == "Ongoing" {
			return stopPolling{errors.New("the transaction is still open")}
		}
		return errors.Join(err, described[x.topic].Err)
	})
}

func transactionFailover(x *cell) error {
	restore := func() error { return nil }
	err := x.transact([]string{commit, commit}, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		defer cancel()
		found := x.admin.FindTxnCoordinators(ctx, x.topic)
		if err := found.Error(); err != nil {
			return err
		}
		start, err := x.target.killNode(found[x.topic].NodeID)
		if err == nil {
			restore = start
		}
		return err
	})
	return errors.Join(err, restore())
}

// fenced matches the errors of all libraries. sarama has no text for PRODUCER_FENCED, and prints its number.
var fenced = regexp.MustCompile(`(?i)fenced|old epoch|newer producer|invalid.?producer.?epoch|Error code = 90`)

func fencing(x *cell) error {
	p, err := x.topicAndProgram()
	if err != nil {
		return err
	}
	first, err := x.openTransaction(p, command{Endings: []string{commit}})
	if err != nil {
		return err
	}
	q, err := x.program()
	if err != nil {
		return err
	}
	second, err := x.openTransaction(q, command{First: perTransaction, Endings: []string{commit}})
	if err != nil {
		return err
	}
	if err := first.finish(stepTimeout); err == nil || !fenced.MatchString(err.Error()+first.warnings()) {
		return fmt.Errorf("the commit of the first producer returned %v, want an error like %s", err, fenced)
	}
	if err := second.finish(stepTimeout); err != nil {
		return err
	}
	return errors.Join(x.hasCommitted(ids(1), true), p.quit(), q.quit())
}

func copyExactlyOnce(x *cell) error {
	source := *x
	source.topic += "-source"
	p, err := x.topicAndProgram()
	if err = errors.Join(err, source.makeTopic(1)); err != nil {
		return err
	}
	var copied []int
	for i, ending := range []string{commit, abort, commit} {
		if i < 2 { // the third member reads again what the second has aborted
			if err := source.write(1, len(copied), perTransaction, kgo.NoCompression()); err != nil {
				return err
			}
		}
		op, err := x.openTransaction(p, command{Source: source.topic, Group: source.topic, First: len(copied),
			Endings: []string{ending}})
		if err != nil {
			return err
		}
		if !x.client.sendsOffsetsLate {
			err = op.whileRunning("unstable offsets", func() error { return source.offsetIs("unstable") })
		}
		if err := errors.Join(err, op.finish(stepTimeout)); err != nil {
			return err
		}
		if ending == commit {
			copied = append(copied, ids(len(copied)/perTransaction)...)
		}
		err = eventually(stepTimeout, "the offset", func() error { return source.offsetIs(fmt.Sprint(len(copied))) })
		if err = errors.Join(err, x.hasCommitted(copied, true)); err != nil {
			return fmt.Errorf("after transaction %d: %w", i+1, err)
		}
	}
	return p.quit()
}

// offsetIs checks the stable offset of range 0 for the group that has the topic's name.
func (x *cell) offsetIs(want string) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	req := &kmsg.OffsetFetchRequest{Group: x.topic, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: x.topic, Partitions: []int32{0}}}}
	resp, err := req.RequestWith(ctx, x.kgo)
	if err != nil || len(resp.Topics) == 0 {
		return fmt.Errorf("no offset in %+v: %w", resp, err)
	}
	p := resp.Topics[0].Partitions[0]
	got := fmt.Sprint(p.Offset)
	if p.ErrorCode == kerr.UnstableOffsetCommit.Code {
		got = "unstable"
	}
	if got != want {
		return fmt.Errorf("the offset is %s with error code %d, want %s", got, p.ErrorCode, want)
	}
	return nil
}

// transactional opens a producer of the driver, whose transactional id is the name of the topic.
func (x *cell) transactional() (*kgo.Client, error) {
	return x.open(kgo.TransactionalID(x.topic), kgo.DefaultProduceTopic(x.topic), kgo.TransactionTimeout(10*time.Minute))
}

// begin opens a transaction, and writes the records that belong to its number.
func begin(cl *kgo.Client, transaction int) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var records []*kgo.Record
	for _, id := range ids(transaction) {
		records = append(records, kgo.StringRecord(value(id)))
	}
	return errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, records...).FirstErr())
}

func readCommitted(x *cell) error {
	p, err := x.topicAndProgram()
	if err != nil {
		return err
	}
	cl, err := x.transactional()
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*stepTimeout)
	defer cancel()
	if err := errors.Join(
		begin(cl, 0), cl.EndTransaction(ctx, kgo.TryCommit),
		begin(cl, 1), cl.EndTransaction(ctx, kgo.TryAbort),
		begin(cl, 2), cl.EndTransaction(ctx, kgo.TryCommit),
		begin(cl, 3),
		x.write(1, 4*perTransaction, perTransaction, kgo.NoCompression())); err != nil {
		return err
	}
	op, err := p.send(command{Op: "consume", Topic: x.topic, Committed: true})
	if err != nil {
		return err
	}
	if err := op.receives(ids(0, 2)); err != nil {
		return err
	}
	if err := errors.Join(cl.EndTransaction(ctx, kgo.TryAbort), op.receives(ids(0, 2, 4))); err != nil {
		return err
	}
	return errors.Join(op.finish(stepTimeout), p.quit())
}

// receives waits for as many records as want has ids, and compares them.
func (o *operation) receives(want []int) error {
	err := o.untilRecords(stepTimeout, "the committed records", func(got []record) bool { return len(got) >= len(want) })
	for i, r := range o.got() {
		if i >= len(want) || r.value != value(want[i]) {
			return fmt.Errorf("record %d of %d is %.8q at offset %d", i, len(want), r.value, r.offset)
		}
	}
	return err
}
