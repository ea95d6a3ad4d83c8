//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/internal/reporters"
)

// The permanent topics of a run. The churn uses other names.
const (
	exact = "exact" // one idempotent producer per range; checked for linearizability
	plain = "plain" // a producer that is not idempotent
	trim  = "trim"  // small segments and retention, so that segments are constantly sealed and deleted
	keyed = "keyed" // one compacted range with small segments, so that passes run constantly
	// accounts has transactions, and segments that close within seconds, so that spans cross them.
	accounts = "accounts"
	// reported has the short-lived producers of librdkafka and the Java client.
	reported = "reported"

	exactRanges, plainRanges, trimRanges, accountRanges, reportedRanges = 3, 2, 1, 2, 6
)

// load holds the clients of a run.
type load struct {
	w         *world
	ledgers   map[string][]*harness.Ledger
	counted   map[*harness.Ledger]counted // how much of each ledger is already in the histories
	observers map[string]*audit.Observer
	groups    []*harness.Members
	histories []*history.History
	transfers *transfers // nil in a run without transactions
	hosts     []*reporters.Host

	mu   sync.Mutex
	ends [exactRanges][]end // asked for since the last check
}

// end is the response to a query for the end offset of a range.
type end struct {
	offset          int64
	asked, answered time.Time
}

type counted struct{ acks, given int }

func (w *world) createTopics() {
	mib, keep := "1048576", "4194304"
	w.createTopic(exact, exactRanges, map[string]*string{"segment.bytes": &mib})
	w.createTopic(plain, plainRanges, nil)
	w.createTopic(trim, trimRanges, map[string]*string{"segment.bytes": &mib, "retention.bytes": &keep,
		"remote.storage.enable": new("true"), "local.retention.bytes": &mib})
	w.createTopic(keyed, 1, map[string]*string{"segment.bytes": &mib, "segment.ms": new("2000"),
		"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0"), "delete.retention.ms": new("5000")})
	w.createTopic(accounts, accountRanges, map[string]*string{"segment.ms": new("3000"),
		"remote.storage.enable": new("true"), "local.retention.ms": new("1000")})
	w.createTopic(reported, reportedRanges, nil)
}

func (w *world) startLoad() {
	t, seeds := w.t, w.c.Bootstrap()
	l := &load{w: w, ledgers: map[string][]*harness.Ledger{}, counted: map[*harness.Ledger]counted{},
		observers: map[string]*audit.Observer{}}
	w.load = l
	for r := range int32(exactRanges) {
		l.histories = append(l.histories, history.New(false))
		l.ledgers[exact] = append(l.ledgers[exact], harness.StartLedger(t, seeds, exact, harness.LedgerOptions{
			Ranges: 1, Base: r, Size: 512, InFlight: 16, PerSecond: 100, First: uint64(r+1) << 40,
		}))
	}
	l.ledgers[plain] = []*harness.Ledger{harness.StartLedger(t, seeds, plain, harness.LedgerOptions{
		Ranges: plainRanges, Size: 256, InFlight: 16, PerSecond: 100, Client: []kgo.Opt{kgo.DisableIdempotentWrite()},
	})}
	l.ledgers[trim] = []*harness.Ledger{harness.StartLedger(t, seeds, trim, harness.LedgerOptions{
		Ranges: trimRanges, Size: 4096, InFlight: 16, PerSecond: 150,
	})}
	l.ledgers[keyed] = []*harness.Ledger{harness.StartLedger(t, seeds, keyed, harness.LedgerOptions{
		Ranges: 1, Size: 1024, InFlight: 16, PerSecond: 100, Client: []kgo.Opt{harness.Keyed()},
	})}
	l.observers[exact] = harness.StartObserver(t, seeds, exact, l)
	l.observers[trim] = harness.StartObserver(t, seeds, trim, nil)
	l.groups = []*harness.Members{
		harness.StartMembers(t, seeds, "classic", exact, 2),
		harness.StartMembers(t, seeds, "consumer", exact, 1, kgo.ServerSideBalancer()),
	}
	l.transfers = w.startTransfers()
	l.hosts = w.startHosts()
}

// SawRecords implements audit.Witness.
func (l *load) SawRecords(r int32, offset int64, ids []uint64, at time.Time) {
	l.histories[r].Read(offset, slices.Clone(ids), at)
}

// SawEnd implements audit.Witness.
func (l *load) SawEnd(r int32, offset int64, _ int32, asked, answered time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ends[r] = append(l.ends[r], end{offset, asked, answered})
}

func (l *load) all() []*harness.Ledger {
	var out []*harness.Ledger
	for _, topic := range l.w.topics {
		out = append(out, l.ledgers[topic]...)
	}
	return out
}

// more waits until every ledger has n more acknowledgements.
func (l *load) more(n int, limit time.Duration) error {
	before := map[*harness.Ledger]int{}
	for _, ledger := range l.all() {
		before[ledger] = ledger.Count()
	}
	return harness.Within(limit, func() error {
		for _, topic := range l.w.topics {
			for i, ledger := range l.ledgers[topic] {
				if got := ledger.Count() - before[ledger]; got < n {
					return fmt.Errorf("producer %d of %s: %d of %d more records acknowledged within %s (given up: %v)", i, topic, got,
						n, limit, ledger.GivenUp())
				}
			}
		}
		return nil
	})
}

// pause pauses all ledgers and waits for their pending responses. resume continues them.
func (l *load) pause(limit time.Duration) (resume func(), err error) {
	var paused []*harness.Ledger
	resume = func() {
		for _, ledger := range paused {
			ledger.Resume()
		}
		if l.transfers != nil {
			l.transfers.paused.Store(false)
		}
	}
	if l.transfers != nil { // first, because it needs more records of topic exact
		if err := l.transfers.pause(); err != nil {
			resume()
			return nil, err
		}
	}
	for _, topic := range l.w.topics {
		for i, ledger := range l.ledgers[topic] {
			if err := ledger.Pause(limit); err != nil {
				resume()
				return nil, fmt.Errorf("producer %d of %s: %w", i, topic, err)
			}
			paused = append(paused, ledger)
		}
	}
	return resume, nil
}

func (l *load) acks(topic string) []harness.Ack {
	var out []harness.Ack
	for _, ledger := range l.ledgers[topic] {
		out = append(out, ledger.Acks()...)
	}
	return out
}

// remember adds the new operations on topic exact to the histories.
func (l *load) remember() {
	for r, ledger := range l.ledgers[exact] {
		acks, given, c := ledger.Acks(), ledger.GivenUp(), l.counted[ledger]
		for _, a := range acks[c.acks:] {
			l.histories[r].Appended(a.ID, a.Offset, a.Sent, a.At)
		}
		for _, a := range given[c.given:] {
			l.histories[r].Unanswered(a.ID, a.Sent)
		}
		l.counted[ledger] = counted{len(acks), len(given)}
		l.mu.Lock()
		ends := l.ends[r]
		l.ends[r] = nil
		l.mu.Unlock()
		for _, e := range ends {
			l.histories[r].End(e.offset, e.asked, e.answered)
		}
	}
}

// given returns an error if a producer gave up on a record. No fault should exhaust the retries, or make a node
// return an error that clients don't retry.
func (l *load) given() error {
	var errs []error
	for _, topic := range l.w.topics {
		for i, ledger := range l.ledgers[topic] {
			if given := ledger.GivenUp(); len(given) > 0 {
				errs = append(errs, fmt.Errorf("producer %d of %s gave up %d records, the first: %w", i, topic, len(given),
					given[0].Err))
			}
		}
	}
	return errors.Join(errs...)
}

// silence returns the longest gap between acknowledgements, in any range, that began during the fault. For a fault
// without an end, it is the time from the fault to the next acknowledgement.
func (l *load) silence(b *injection) time.Duration {
	acks := slices.DeleteFunc(l.acks(exact), func(a harness.Ack) bool { return b.rests != nil && *b.rests == a.Range })
	return max(audit.LongestOutage(acks, b.began, b.healed).Lasted, 0)
}

// stop ends all clients.
func (l *load) stop() {
	if l.transfers != nil {
		l.transfers.stop()
	}
	for _, ledger := range l.all() {
		ledger.Stop(waitLimit)
	}
	for _, m := range l.groups {
		m.Stop()
	}
	for _, o := range l.observers {
		o.Stop()
	}
}
