package audit

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientOptions configure a client to find a new leader quickly.
func ClientOptions(seeds []string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.RequestRetries(10_000), // the default of 20 runs out during a failover; RetryTimeout is the limit
		kgo.RetryTimeout(2 * time.Minute),
	}
}

// ProducerOptions returns the options that the client of a Ledger needs in addition to ClientOptions. At most
// buffered records wait for an acknowledgement. Verify the connection settings with another client first, because
// these options include kgo.AlwaysRetryEOF.
func ProducerOptions(topic string, buffered int) []kgo.Opt {
	return []kgo.Opt{
		kgo.DefaultProduceTopic(topic),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.RecordRetries(1_000_000),
		kgo.MaxBufferedRecords(buffered),
		// A dying node may read the first request of a connection and never respond. By default the client treats that as a
		// configuration error, such as missing TLS, and fails all buffered records.
		kgo.AlwaysRetryEOF(),
	}
}

// Ack is one acknowledged record.
type Ack struct {
	ID     uint64
	Range  int32
	Offset int64
	// Sent is when the record was passed to the client. At is when its acknowledgement arrived.
	Sent, At time.Time
}

// Attempt is a record for which the client returned an error. It may or may not be in the log.
type Attempt struct {
	ID    uint64
	Range int32
	Sent  time.Time
	Err   error
}

// RunHeader is the key of the record header that names the run. Other clients may write to the same topic.
const RunHeader = "vtop-drill"

// LedgerConfig configures a Ledger.
type LedgerConfig struct {
	// Run is the value of RunHeader in every record. If it is empty, records have no header.
	Run string
	// Ranges is the number of ranges to write to, round-robin. Base is the first of them.
	Ranges, Base int32
	// Size of a value in bytes.
	Size int
	// PerSecond limits the records sent per second. 0 writes as fast as the client accepts them.
	PerSecond int
	// First is the id of the first record; 0 means 1. If two ledgers write to one topic, the later one must use higher
	// ids.
	First uint64
	// SkipWhenFull skips and counts records while the client's buffer is full, instead of waiting.
	SkipWhenFull bool
	// Transactions writes in transactions, and aborts some. The client must have a transactional id. A record counts as
	// acknowledged when its transaction is committed.
	Transactions bool
}

// Ledger is a producer that remembers every acknowledged record. Values are Payloads with rising ids. Its methods are
// safe for concurrent use.
type Ledger struct {
	client *kgo.Client
	cfg    LedgerConfig
	// cancel stops the writer, and abandon also ends the transaction that it is waiting for.
	cancel, abandon context.CancelFunc
	wg              sync.WaitGroup

	// turn is full while a record is given to the client, and from Pause to Resume. A channel serves its waiters in
	// order, so a busy writer cannot starve Pause.
	turn chan struct{}

	mu           sync.Mutex
	sent         int64
	acks         []Ack
	given        []Attempt
	skipped      int
	transactions []Transaction
}

// StartLedger writes to the default topic of client until Stop is called. Stop closes the client.
func StartLedger(client *kgo.Client, cfg LedgerConfig) *Ledger {
	patient, abandon := context.WithCancel(context.Background())
	ctx, cancel := context.WithCancel(patient)
	cfg.First = max(cfg.First, 1)
	l := &Ledger{client: client, cfg: cfg, cancel: cancel, abandon: abandon, turn: make(chan struct{}, 1)}
	if cfg.Transactions {
		l.wg.Go(func() { l.writeTransactions(ctx, patient) })
	} else {
		l.wg.Go(func() { l.write(ctx) })
	}
	return l
}

// write produces at the configured rate. After a delay it catches up as fast as the client accepts records.
func (l *Ledger) write(ctx context.Context) {
	started := time.Now()
	for id := l.cfg.First; ctx.Err() == nil; id++ {
		if l.cfg.PerSecond > 0 {
			due := time.Duration(float64(id-l.cfg.First) / float64(l.cfg.PerSecond) * float64(time.Second))
			if ahead := due - time.Since(started); ahead > 10*time.Millisecond {
				select {
				case <-ctx.Done():
					return
				case <-time.After(ahead):
				}
			}
		}
		asked := time.Now()
		if l.takeTurn(ctx) != nil {
			return
		}
		started = started.Add(time.Since(asked)) // don't catch up on the time between Pause and Resume
		l.produce(id)
		<-l.turn
	}
}

func (l *Ledger) takeTurn(ctx context.Context) error {
	select {
	case l.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Ledger) record(id uint64) *kgo.Record {
	rec := &kgo.Record{Value: Payload(id, l.cfg.Size), Partition: l.cfg.Base + int32(id%uint64(max(l.cfg.Ranges, 1)))}
	if l.cfg.Run != "" {
		rec.Headers = []kgo.RecordHeader{{Key: RunHeader, Value: []byte(l.cfg.Run)}}
	}
	return rec
}

func (l *Ledger) produce(id uint64) {
	rec := l.record(id)
	l.mu.Lock()
	l.sent++
	l.mu.Unlock()
	sent := time.Now()
	done := func(r *kgo.Record, err error) { l.done(id, sent, r, err) }
	// The context is never cancelled, so that Stop can wait for the responses to records in flight.
	if l.cfg.SkipWhenFull {
		l.client.TryProduce(context.Background(), rec, done)
	} else {
		l.client.Produce(context.Background(), rec, done)
	}
}

func (l *Ledger) done(id uint64, sent time.Time, r *kgo.Record, err error) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case errors.Is(err, kgo.ErrMaxBuffered): // it was never sent
		l.sent--
		l.skipped++
	case err != nil:
		l.given = append(l.given, Attempt{ID: id, Range: r.Partition, Sent: sent, Err: fmt.Errorf("record %d: %w", id, err)})
	default:
		l.acks = append(l.acks, Ack{ID: id, Range: r.Partition, Offset: r.Offset, Sent: sent, At: now})
	}
}

// Count is the number of acknowledged records.
func (l *Ledger) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acks)
}

// Sent returns the number of records sent, and the number skipped because the client's buffer was full.
func (l *Ledger) Sent() (sent int64, skipped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent, l.skipped
}

// Acks returns the acknowledgements so far, in the order in which they arrived.
func (l *Ledger) Acks() []Ack { return l.Since(0) }

// Since returns the acknowledgements from index n on.
func (l *Ledger) Since(n int) []Ack {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Ack(nil), l.acks[min(n, len(l.acks)):]...)
}

// GivenUp returns the records for which the client returned an error.
func (l *Ledger) GivenUp() []Attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Attempt(nil), l.given...)
}

// Pause stops sending and waits for the responses to all records in flight. The caller must call Resume afterwards.
// If ctx ends first, Pause returns an error and the ledger keeps writing.
func (l *Ledger) Pause(ctx context.Context) error {
	if err := l.takeTurn(ctx); err != nil {
		return fmt.Errorf("a record is still waiting for space in the client's buffer: %w", err)
	}
	if err := l.client.Flush(ctx); err != nil {
		l.Resume()
		return fmt.Errorf("some records got no response: %w", err)
	}
	return nil
}

// Resume continues writing after Pause.
func (l *Ledger) Resume() { <-l.turn }

// Stop stops writing and waits until all records in flight have a response, or ctx ends. Then it closes the client.
func (l *Ledger) Stop(ctx context.Context) error {
	l.cancel()
	defer l.abandon()
	defer context.AfterFunc(ctx, l.abandon)()
	err := l.client.Flush(ctx)
	if err != nil {
		l.client.Close() // unblocks the writer if it is waiting for buffer space
	}
	l.wg.Wait()
	// The first flush made room for a record that the writer was about to send.
	err = errors.Join(err, l.client.Flush(ctx))
	l.client.Close()
	return err
}
