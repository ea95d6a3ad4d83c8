//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/history"
)

const (
	transferGroup   = "transfers"
	transferTimeout = 20 * time.Second
	// slowStart is how long a producer may take to start before its client may have repeated InitProducerId.
	slowStart = 2 * time.Second
)

// transfers is a consume-transform-produce loop with one group member of each generation of the protocol. They consume
// topic exact, and turn what they get into transfers between the ranges of topic accounts. They also abort, and restart
// inside a transaction, which causes a rebalance. A read_committed reader follows the accounts.
type transfers struct {
	w       *world
	history *history.Transactions
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	// No member begins a transaction while paused is set. busy counts those that may have an open one.
	paused atomic.Bool
	busy   atomic.Int32
}

// startTransfers returns nil in a run with a release whose feature level has no transactions.
func (w *world) startTransfers() *transfers {
	if r, mixed := releaseOfRun(w.t); mixed && !r.Has(feature.Transactions) {
		w.t.Log("no transactions in this run: the cluster stays at the feature level of the release")
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	x := &transfers{w: w, history: history.NewTransactions(), cancel: cancel}
	w.t.Cleanup(x.stop)
	for i, versions := range []*kversion.Versions{kversion.V3_6_0(), kversion.Stable()} {
		m := &transferrer{transfers: x, id: fmt.Sprintf("transfers-v%d", i+1), seeds: w.c.Bootstrap(), versions: versions}
		x.wg.Go(func() { m.run(ctx) })
	}
	reader, err := x.reader(kgo.ReadCommitted())
	if err != nil {
		w.t.Fatal(err)
	}
	x.wg.Go(func() { x.follow(ctx, reader) })
	return x
}

func (x *transfers) stop() {
	x.cancel()
	x.wg.Wait()
}

// inputOf names the inputs of one range of topic exact in the history.
func inputOf(index int32) string { return fmt.Sprintf("%s on %s/%d", transferGroup, exact, index) }

// transferrer is one member of the group.
type transferrer struct {
	*transfers
	id       string
	seeds    []string
	versions *kversion.Versions
	session  *kgo.GroupTransactSession
	producer *history.Producer
}

func (m *transferrer) run(ctx context.Context) {
	m.busy.Add(1)
	for m.restart(ctx); ctx.Err() == nil; {
		m.busy.Add(-1)
		pause(ctx, 50*time.Millisecond)
		if m.busy.Add(1); m.paused.Load() {
			continue
		}
		if err := m.transact(ctx); err != nil {
			if isFatal(err) {
				m.producer.Failed(err)
			}
			m.restart(ctx)
		}
	}
	if m.session != nil {
		m.session.Close()
	}
}

func isFatal(err error) bool {
	return slices.ContainsFunc([]error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidTxnState,
		kerr.InvalidProducerIDMapping, kerr.OutOfOrderSequenceNumber, kerr.TransactionalIDAuthorizationFailed},
		func(fatal error) bool { return errors.Is(err, fatal) })
}

// restart replaces the client. When it returns, the id has no open transaction, or ctx has ended.
func (m *transferrer) restart(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, 100*time.Millisecond) {
		if m.session != nil {
			m.session.Close()
		}
		var err error
		m.session, err = kgo.NewGroupTransactSession(slices.Concat(harness.ClientOptions(m.seeds),
			audit.ProducerOptions(accounts, 100), []kgo.Opt{
				kgo.TransactionalID(m.id), kgo.TransactionTimeout(transferTimeout), kgo.MaxVersions(m.versions),
				kgo.ConsumerGroup(transferGroup), kgo.ConsumeTopics(exact), kgo.FetchMaxWait(500 * time.Millisecond),
				kgo.SessionTimeout(10 * time.Second), kgo.HeartbeatInterval(500 * time.Millisecond),
			})...)
		if err != nil {
			m.w.fails("the client of %s: %w", m.id, err)
			return
		}
		m.producer = m.history.Starting(m.id, transferTimeout)
		began := time.Now()
		if _, _, err = m.session.Client().ProducerID(ctx); time.Since(began) > slowStart {
			m.history.Starting(m.id, transferTimeout) // a request that may still arrive
		}
		if err == nil {
			m.producer.Started()
			return
		}
	}
}

var errRestart = errors.New("the member restarts")

// transact processes the next inputs, with one transfer for each of their ranges.
func (m *transferrer) transact(ctx context.Context) error {
	poll, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	inputs := m.session.PollRecords(poll, 500)
	if cancel(); inputs.NumRecords() == 0 {
		return nil
	}
	t := m.producer.Begin()
	if err := m.session.Begin(); err != nil {
		return err
	}
	var records []*kgo.Record
	inputs.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		t.Consumes(inputOf(p.Partition), p.Records[0].Offset, p.Records[len(p.Records)-1].Offset+1)
		for _, amount := range []int64{-int64(len(p.Records)), int64(len(p.Records))} {
			account := rand.Int32N(accountRanges)
			records = append(records, &kgo.Record{Partition: account, Value: []byte(t.Write(int(account), amount))})
		}
	})
	if err := m.session.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	for _, r := range records {
		m.history.Stored(int(r.Partition), history.Record{Offset: r.Offset, Value: string(r.Value)})
	}
	return m.end(ctx, t)
}

func (m *transferrer) end(ctx context.Context, t *history.Transaction) error {
	switch dice := rand.IntN(60); {
	case dice == 0:
		return errRestart
	case dice < 12:
		_, err := m.session.End(ctx, kgo.TryAbort)
		if err == nil {
			t.Aborted()
		}
		return err
	}
	t.Committing()
	committed, err := m.session.End(ctx, kgo.TryCommit)
	if committed { // otherwise the client does not say whether it has asked for the commit
		t.Committed()
	}
	return err
}

// reader returns a client that reads all accounts from the start, including the markers.
func (x *transfers) reader(level kgo.IsolationLevel) (*kgo.Client, error) {
	return kgo.NewClient(append(harness.ClientOptions(x.w.c.Bootstrap()), kgo.ConsumeTopics(accounts),
		kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(), kgo.FetchMaxWait(500*time.Millisecond))...)
}

// recordsOf returns a record for the history, or none for a marker.
func recordsOf(r *kgo.Record) []history.Record {
	if r.Attrs.IsControl() {
		return nil
	}
	return []history.Record{{Offset: r.Offset, Value: string(r.Value)}}
}

func (x *transfers) follow(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	var readers [accountRanges]*history.Reader
	var next [accountRanges]int64
	for i := range readers {
		readers[i] = x.history.Reader("the reader", i)
	}
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			readers[r.Partition].Read(min(next[r.Partition], r.Offset), r.Offset+1, recordsOf(r))
			next[r.Partition] = r.Offset + 1
		})
	}
}

// pause waits until more transactions have committed, and then until none is open. The caller must reset paused.
func (x *transfers) pause() error {
	from := x.history.Totals().Committed
	return harness.Within(waitLimit, func() error {
		if n := x.history.Totals().Committed - from; n < 3 {
			return fmt.Errorf("only %d more transactions have committed", n)
		}
		if x.paused.Store(true); x.busy.Load() > 0 {
			return errors.New("a transaction does not end")
		}
		return nil
	})
}

// check reads the accounts with both isolation levels, and passes them and the group's offsets to the checker.
func (x *transfers) check(checks *[]string) error {
	logs, groups := make([]history.Log, accountRanges), map[string]history.Group{}
	if err := harness.Within(waitLimit, func() error { return x.ends(logs, groups) }); err != nil {
		return err
	}
	err := x.read(kgo.ReadUncommitted(), logs, x.history.Stored)
	if err == nil {
		err = x.read(kgo.ReadCommitted(), logs,
			func(i int, r history.Record) { logs[i].Visible = append(logs[i].Visible, r) })
	}
	if err != nil {
		return err
	}
	var errs []error
	violations := x.history.Check(logs, groups)
	for _, v := range violations[:min(len(violations), 10)] {
		errs = append(errs, v)
	}
	for _, n := range x.w.c.Running() {
		if orphans, err := n.Metric("vtop_transactions_orphaned_total"); err != nil || orphans > 0 {
			errs = append(errs, fmt.Errorf("T1: %s has aborted %.0f spans without a decision (%v)", n.Name, orphans, err))
		}
	}
	*checks = append(*checks, fmt.Sprintf("transactions %+v", x.history.Totals()))
	return errors.Join(errs...)
}

// ends fills in the ends of the logs and the group's offsets. It returns an error while one of them is not stable.
func (x *transfers) ends(logs []history.Log, groups map[string]history.Group) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	offsets, err := x.w.adm.FetchOffsets(kadm.RequireStable(ctx), transferGroup)
	stable, err2 := x.w.adm.ListCommittedOffsets(ctx, accounts)
	high, err3 := x.w.adm.ListEndOffsets(ctx, accounts)
	if err := errors.Join(err, err2, err3, offsets.Error(), stable.Error(), high.Error()); err != nil {
		return err
	}
	for i := range int32(exactRanges) {
		o, _ := offsets.Lookup(exact, i)
		groups[inputOf(i)] = history.Group{Offset: max(o.At, 0)}
	}
	for i := range logs {
		s, h := stable[accounts][int32(i)].Offset, high[accounts][int32(i)].Offset
		if logs[i] = (history.Log{Stable: s, HighWatermark: h}); s != h {
			return fmt.Errorf("%s: range %d is stable up to %d of %d", history.Hanging, i, s, h)
		}
	}
	return nil
}

func (x *transfers) read(level kgo.IsolationLevel, logs []history.Log, each func(int, history.Record)) error {
	client, err := x.reader(level)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(context.Background(), waitLimit)
	defer cancel()
	ends := map[int32]int64{}
	for i, log := range logs {
		ends[int32(i)] = log.HighWatermark
	}
	return audit.ReadTo(ctx, client, ends, func(r *kgo.Record) {
		for _, rec := range recordsOf(r) {
			each(int(r.Partition), rec)
		}
	})
}
