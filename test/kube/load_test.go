//go:build cluster

package kube

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	loadRanges = 6
	// stepRecords is the number of records that each range must take after a step.
	stepRecords = 50
)

// load is a producer and a group of two members, with the default settings of franz-go. They know only the Service.
type load struct {
	*plane
	ledger  *audit.Ledger
	options []kgo.Opt
	members []*kgo.Client

	mu sync.Mutex
	// consumed counts how often the group got each record. troubles has its errors and repeated records.
	consumed map[uint64]int
	troubles []error
}

func (k *plane) startLoad(options ...kgo.Opt) *load {
	k.sh(ctl + fmt.Sprintf("topic create orders --ranges %d --replicas 3", loadRanges))
	l := &load{plane: k, options: options, consumed: map[uint64]int{}}
	for range 2 {
		member := l.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
		l.members = append(l.members, member)
		go l.consume(member)
	}
	producer := l.client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	l.ledger = audit.StartLedger(producer, audit.LedgerConfig{Ranges: loadRanges, Size: 100, PerSecond: 100})
	k.t.Cleanup(func() { _ = l.ledger.Stop(k.t.Context()) })
	l.continues()
	return l
}

func (l *load) client(more ...kgo.Opt) *kgo.Client {
	base := []kgo.Opt{kgo.SeedBrokers(bootstrapHost), kgo.WithContext(l.t.Context())}
	client := must(kgo.NewClient(slices.Concat(base, l.options, more)...))
	l.t.Cleanup(client.Close)
	return client
}

func (l *load) consume(member *kgo.Client) {
	for {
		fetches := member.PollFetches(l.t.Context())
		if fetches.IsClientClosed() || l.t.Context().Err() != nil {
			return
		}
		l.mu.Lock()
		fetches.EachError(func(_ string, _ int32, err error) { l.troubles = append(l.troubles, err) })
		for record := range fetches.RecordsAll() {
			id := must(audit.PayloadID(record.Value))
			if l.consumed[id]++; l.consumed[id] > 1 {
				l.troubles = append(l.troubles, fmt.Errorf("record %d came again", id))
			}
		}
		l.mu.Unlock()
	}
}

// continues waits until every range has taken new records, and the group has got them.
func (l *load) continues() {
	l.t.Helper()
	from, now := l.ledger.Count(), time.Now()
	harness.Eventually(l.t, limit, "writes to all ranges", func() error {
		var written [loadRanges]int
		for _, ack := range l.ledger.Since(from) {
			if ack.Sent.After(now) {
				written[ack.Range]++
			}
		}
		if slices.Min(written[:]) < stepRecords {
			return fmt.Errorf("the ranges took %v records", written)
		}
		return nil
	})
	l.waitConsumed()
}

func (l *load) waitConsumed() {
	l.t.Helper()
	acks := l.ledger.Acks()
	harness.Eventually(l.t, limit, "the group to get all records", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if i := slices.IndexFunc(acks, func(ack audit.Ack) bool { return l.consumed[ack.ID] == 0 }); i >= 0 {
			return fmt.Errorf("it lacks %+v", acks[i])
		}
		return nil
	})
}

// during runs a planned step, in which the group must get no error and no record twice.
func (l *load) during(what string, step func()) {
	l.t.Helper()
	if troubles := l.survives(what, step); len(troubles) > 0 {
		l.t.Errorf("%s: the group had %d troubles, first: %v", what, len(troubles), troubles[0])
	}
}

// survives runs a step in which no write may fail, logs the slowest one, and returns the troubles of the group.
func (l *load) survives(what string, step func()) (troubles []error) {
	l.t.Helper()
	from, failedBefore, began := l.ledger.Count(), len(l.ledger.GivenUp()), time.Now()
	step()
	l.continues()
	var slowest time.Duration
	for _, ack := range l.ledger.Since(from) {
		slowest = max(slowest, ack.At.Sub(ack.Sent))
	}
	l.t.Logf("%s: in %s, the slowest write took %s", what, time.Since(began).Round(time.Second),
		slowest.Round(time.Millisecond))
	if failed := l.ledger.GivenUp()[failedBefore:]; len(failed) > 0 {
		l.t.Errorf("%s: %d writes failed, first: %v", what, len(failed), failed[0].Err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	troubles, l.troubles = l.troubles, nil
	return troubles
}

// verify stops the clients, and finds each acknowledged record in the log and among those of the group.
func (l *load) verify() {
	l.t.Helper()
	ctx, cancel := harness.WithLimit(context.Background(), limit)
	defer cancel()
	if err := l.ledger.Stop(ctx); err != nil || len(l.ledger.GivenUp()) > 0 {
		l.t.Errorf("%d writes failed; stop: %v", len(l.ledger.GivenUp()), err)
	}
	l.waitConsumed()
	for _, member := range l.members {
		member.Close()
	}
	l.checkLog(l.ledger.Acks())
}

// checkLog finds each record once, at its offset.
func (l *load) checkLog(acks []audit.Ack) {
	l.t.Helper()
	ends := map[int32]int64{}
	for _, ack := range acks {
		ends[ack.Range] = max(ends[ack.Range], ack.Offset+1)
	}
	read := harness.ReadAll(l.t, []string{bootstrapHost}, "orders", ends, l.options...)
	if err := harness.CheckLedger(acks, read); err != nil {
		l.t.Fatal(err)
	}
	l.t.Logf("all %d acknowledged records are in the log", len(acks))
}
