package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

// This file keeps the Go names and the JSON fields of release 0.1 working.

// Deprecated: use Fault.
type Blow = Fault

// Deprecated: use NeedsAllowDrills.
func Strikes(kind string) bool { return NeedsAllowDrills(kind) }

// MarshalJSON writes each renamed field under both of its names.
func (r Report) MarshalJSON() ([]byte, error) {
	type plain Report
	return json.Marshal((*plain)(r.withBothNames()))
}

// withBothNames returns a copy in which each renamed field and its deprecated form agree. The deprecated fields count
// only in a report without Faults, such as one that release 0.1 wrote.
func (r Report) withBothNames() *Report {
	if r.Faults == nil && r.Blows != nil {
		r.Faults, r.Down.Faults = slices.Clone(r.Blows), r.Down.Blows
		for i := range r.Faults {
			r.Faults[i].HealthyMS = cmp.Or(r.Faults[i].HealthyMS, r.Faults[i].WholeMS)
		}
	}
	r.Faults = slices.Clone(r.Faults)
	for i := range r.Faults {
		r.Faults[i].WholeMS = r.Faults[i].HealthyMS
	}
	r.Blows, r.Down.Blows = r.Faults, r.Down.Faults
	return &r
}

// The names of the checks, the id of other clients' records, and the smallest size of a Payload.
//
// Deprecated: use the constants of package audit.
const (
	K1          = audit.K1
	K2          = audit.K2
	K3          = audit.K3
	K4          = audit.K4
	K5          = audit.K5
	K6          = audit.K6
	NotInLedger = audit.NotInLedger
	MinPayload  = audit.MinPayload
)

// The observations of a drill.
//
// Deprecated: use the types of package audit.
type (
	Ack    = audit.Ack
	Read   = audit.Read
	Breach = audit.Breach
	Span   = audit.Span
	Leases = audit.Leases
)

// NewLeases returns a Leases whose spans are timed from started.
//
// Deprecated: use audit.NewLeases.
func NewLeases(started time.Time) *Leases { return audit.NewLeases(started) }

// Payload returns the value of record id.
//
// Deprecated: use audit.Payload.
func Payload(id uint64, size int) []byte { return audit.Payload(id, size) }

// PayloadID checks a Payload and returns its id.
//
// Deprecated: use audit.PayloadID.
func PayloadID(b []byte) (uint64, error) { return audit.PayloadID(b) }

// unnamedTopic replaces the topic's name in the text of a breach if the caller passes no name.
const unnamedTopic = "TOPIC"

// CheckLedger compares the records that were read back with the acknowledgements.
//
// Deprecated: use audit.CheckLedger.
func CheckLedger(acks []Ack, read []Read, starts map[int32]int64) []Breach {
	return audit.CheckLedger(unnamedTopic, acks, read, starts)
}

// CheckPlainLedger is CheckLedger for a producer that is not idempotent.
//
// Deprecated: use audit.CheckPlainLedger.
func CheckPlainLedger(acks []Ack, read []Read, starts map[int32]int64) []Breach {
	return audit.CheckPlainLedger(unnamedTopic, acks, read, starts)
}

// LedgerConfig configures a Ledger. A PerSecond below 1 counts as 1.
//
// Deprecated: use audit.LedgerConfig.
type LedgerConfig struct {
	Run       string
	Ranges    int
	Size      int
	PerSecond int
}

// Ledger is a producer that remembers every acknowledged record.
//
// Deprecated: use audit.Ledger.
type Ledger struct{ ledger *audit.Ledger }

// StartLedger writes to the default topic of client until Stop is called.
//
// Deprecated: use audit.StartLedger with SkipWhenFull.
func StartLedger(client *kgo.Client, cfg LedgerConfig) *Ledger {
	return &Ledger{audit.StartLedger(client, audit.LedgerConfig{
		Run: cfg.Run, Ranges: int32(cfg.Ranges), Size: cfg.Size, PerSecond: max(cfg.PerSecond, 1), SkipWhenFull: true,
	})}
}

// Counts returns the number of records sent and acknowledged so far.
func (l *Ledger) Counts() (sent, acked int64) {
	acked = int64(l.ledger.Count()) // read first, so that it never exceeds sent
	sent, _ = l.ledger.Sent()
	return sent, acked
}

// Since returns the acknowledgements from index n on.
func (l *Ledger) Since(n int) []Ack { return l.ledger.Since(n) }

// Failed returns the errors of the records that the client gave up.
func (l *Ledger) Failed() []error {
	var errs []error
	for _, attempt := range l.ledger.GivenUp() {
		errs = append(errs, attempt.Err)
	}
	return errs
}

// HeldBack counts the records that were skipped because the client's buffer was full.
func (l *Ledger) HeldBack() int {
	_, skipped := l.ledger.Sent()
	return skipped
}

// Stop stops writing, waits for the records in flight until ctx ends, and closes the client.
func (l *Ledger) Stop(ctx context.Context) error { return l.ledger.Stop(ctx) }

// Observer is a read-only client that checks K2 and K3.
//
// Deprecated: use audit.Observer.
type Observer struct{ observer *audit.Observer }

// StartObserver observes a topic until Stop is called. client must consume that topic.
//
// Deprecated: use audit.StartObserver.
func StartObserver(client *kgo.Client, topic string) *Observer {
	return &Observer{audit.StartObserver(client, audit.ObserverConfig{Topic: topic})}
}

// Reached returns the next offset to read in each range.
func (o *Observer) Reached() map[int32]int64 { return o.observer.Positions() }

// Counts returns the number of records read and the number of queries for the end offsets.
func (o *Observer) Counts() (read, asked int64) { return o.observer.Counts() }

// Stop stops the observer and closes its client.
func (o *Observer) Stop() { o.observer.Stop() }

// Check returns the breaches found so far. final is the content of the topic after all writes have stopped.
func (o *Observer) Check(final []Read) []Breach { return o.observer.Check(final) }
