package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

// Ack is one acknowledged record.
type Ack = audit.Ack

// Ledger wraps an audit.Ledger, and fails the test on timeouts.
type Ledger struct {
	*audit.Ledger
	t testing.TB
}

// LedgerOptions configure a Ledger.
type LedgerOptions struct {
	// Ranges is the number of ranges to write to, round-robin. Base is the first of them.
	Ranges, Base int32
	// Size of a record in bytes, at least 24.
	Size int
	// InFlight is the maximum number of unacknowledged records.
	InFlight int
	// PerSecond limits the records sent per second. 0 means 4000, which keeps long tests quick to verify. Unbounded
	// removes the limit.
	PerSecond int
	// First is the id of the first record; 0 means 1. If two ledgers write to one topic, the later one must use higher
	// ids.
	First uint64
	// Plain leaves the client's timing at its defaults.
	Plain bool
	// Client lists additional client options.
	Client []kgo.Opt
}

// Unbounded as LedgerOptions.PerSecond lets the ledger write as fast as it can.
const Unbounded = -1

// ClientOptions configure a franz-go client to find a new leader quickly, with timeouts that suit a busy machine.
func ClientOptions(seeds []string) []kgo.Opt {
	return append(audit.ClientOptions(seeds),
		kgo.DialTimeout(2*time.Second),
		// Time out on a hung node after eight seconds instead of twenty.
		kgo.ProduceRequestTimeout(5*time.Second),
		kgo.RequestTimeoutOverhead(3*time.Second),
		kgo.AlwaysRetryEOF(), // see audit.ProducerOptions
	)
}

// StartLedger writes to topic until Stop is called.
func StartLedger(t testing.TB, seeds []string, topic string, opt LedgerOptions) *Ledger {
	t.Helper()
	base := ClientOptions(seeds)
	if opt.Plain {
		base = []kgo.Opt{kgo.SeedBrokers(seeds...)}
	}
	client, err := kgo.NewClient(append(append(base, audit.ProducerOptions(topic, max(opt.InFlight, 1))...),
		opt.Client...)...)
	if err != nil {
		t.Fatal(err)
	}
	cfg := audit.LedgerConfig{Ranges: opt.Ranges, Base: opt.Base, Size: opt.Size, PerSecond: opt.PerSecond,
		First: opt.First}
	switch opt.PerSecond {
	case 0:
		cfg.PerSecond = 4000
	case Unbounded:
		cfg.PerSecond = 0
	}
	l := &Ledger{Ledger: audit.StartLedger(client, cfg), t: t}
	// A test that needs the last acknowledgements has already called Stop.
	t.Cleanup(func() { l.Abandon() })
	return l
}

// Abandon stops writing, and does not wait for the records in flight.
func (l *Ledger) Abandon() {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	_ = l.Ledger.Stop(now)
}

// WaitMore waits for n more acknowledgements, and returns the time of the first.
func (l *Ledger) WaitMore(n int, limit time.Duration) time.Time {
	l.t.Helper()
	from := l.Count()
	limit = atLeastMinTimeout(limit)
	if err := Within(limit, func() error {
		if more := l.Count() - from; more < n {
			return fmt.Errorf("%d of %d more records acknowledged within %s (given up: %v)", more, n, limit, l.GivenUp())
		}
		return nil
	}); err != nil {
		l.t.Fatal(err)
	}
	return l.Since(from)[0].At
}

// Pause stops sending and waits for the responses to all records in flight. The caller must call Resume afterwards.
// After limit, Pause returns an error and the ledger keeps writing.
func (l *Ledger) Pause(limit time.Duration) error {
	ctx, cancel := WithLimit(context.Background(), limit)
	defer cancel()
	return l.Ledger.Pause(ctx)
}

// Stop stops writing, waits for all responses, and returns the acknowledged records. It fails the test if the client
// gave up on a record, because no test should exhaust the retries.
func (l *Ledger) Stop(limit time.Duration) []Ack {
	l.t.Helper()
	limit = atLeastMinTimeout(limit)
	ctx, cancel := WithLimit(context.Background(), limit)
	defer cancel()
	if err := l.Ledger.Stop(ctx); err != nil {
		l.t.Errorf("some records got no response within %s: %v", limit, err)
	}
	if given := l.GivenUp(); len(given) > 0 {
		l.t.Errorf("the producer gave up on %d records; first error: %v", len(given), given[0].Err)
	}
	return l.Acks()
}

// Payload returns the value of record id: the id, filler derived from it, and a checksum.
func Payload(id uint64, size int) []byte { return audit.Payload(id, size) }

// PayloadID verifies a payload and returns its id.
func PayloadID(b []byte) (uint64, error) { return audit.PayloadID(b) }
