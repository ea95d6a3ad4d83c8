package history

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// Fault is a kind of violation of the guarantees of transactions.
type Fault string

// The faults that Transactions reports. A cycle of transactions that read each other's records needs no kind of its
// own: one of its reads is an OpenRead.
const (
	AbortedRead    Fault = "aborted read"
	OpenRead       Fault = "read of an open transaction"
	UnknownRecord  Fault = "record that nobody wrote"
	LostWrite      Fault = "lost write"
	Duplicate      Fault = "duplicate"
	Reordered      Fault = "reordered records"
	TwoValues      Fault = "offset with two values"
	Torn           Fault = "torn transaction"
	FencedCommit   Fault = "commit of a fenced producer"
	StableFell     Fault = "last stable offset decreased"
	Hanging        Fault = "hanging transaction"
	Skipped        Fault = "skipped record"
	NotExactlyOnce Fault = "input not processed exactly once"
	SumChanged     Fault = "sum of the accounts changed"
	WrongError     Fault = "fatal error without a cause"
)

// Violation is one occurrence of a fault.
type Violation struct {
	Fault  Fault
	Detail string
}

func (v Violation) Error() string { return string(v.Fault) + ": " + v.Detail }

// Transactions records what transactional producers and their readers did, and checks it against the final logs. It
// accepts what Kafka accepts: transactions may interleave, and ranges may have them in different orders. Ranges are
// numbered from 0. The methods of all its types are safe for concurrent use.
type Transactions struct {
	mu sync.Mutex
	// clock orders the starts of producers.
	clock      int
	producers  map[string][]*Producer
	all        []*Transaction
	writes     map[string]*write
	values     map[place]string
	readers    []*Reader
	violations []Violation
}

type place struct {
	rangeIndex int
	offset     int64
}

func (p place) String() string { return fmt.Sprintf("offset %d of range %d", p.offset, p.rangeIndex) }

// write is one record of a transaction. Its offset is -1 until it was acknowledged or read.
type write struct {
	place
	value  string
	amount int64
	of     *Transaction
	// order rises with each record that is written.
	order int
}

// NewTransactions returns an empty history.
func NewTransactions() *Transactions {
	return &Transactions{producers: map[string][]*Producer{}, writes: map[string]*write{}, values: map[place]string{}}
}

func (h *Transactions) reportLocked(f Fault, format string, args ...any) {
	h.violations = append(h.violations, Violation{f, fmt.Sprintf(format, args...)})
}

// Violations returns the violations so far. Some are known before Check.
func (h *Transactions) Violations() []Violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Violation(nil), h.violations...)
}

// Producer is one start of a client with a transactional id.
type Producer struct {
	h       *Transactions
	id      string
	timeout time.Duration
	// asked and started are values of the history's clock. started is 0 without an answer.
	asked, started int
	// last is the newest transaction. slow says that an earlier one may have timed out.
	last *Transaction
	slow bool
}

// Starting notes that a client is about to send InitProducerId. Call it for each attempt: one without an answer may
// fence the id's producers at any later time.
func (h *Transactions) Starting(id string, timeout time.Duration) *Producer {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	p := &Producer{h: h, id: id, timeout: timeout, asked: h.clock}
	h.producers[id] = append(h.producers[id], p)
	return p
}

// Started notes the answer to InitProducerId.
func (p *Producer) Started() {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	p.h.clock++
	p.started = p.h.clock
}

// Failed notes an error after which the client cannot continue. It is a violation unless another producer may have
// fenced this one, or one of its transactions may have timed out.
func (p *Producer) Failed(err error) {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	for _, other := range p.h.producers[p.id] {
		if other != p && (other.started == 0 || other.started > p.asked) {
			return
		}
	}
	if !p.slow && (p.last == nil || !p.last.overdue()) {
		p.h.reportLocked(WrongError, "%s was not fenced and did not time out, but got: %v", p.id, err)
	}
}

// fenced reports whether another producer has certainly started after this one.
func (p *Producer) fenced() bool {
	for _, other := range p.h.producers[p.id] {
		if other.started != 0 && other.asked > p.started {
			return true
		}
	}
	return false
}

// outcome is what a client knows about its transaction.
type outcome int

const (
	open    outcome = iota // it has not asked to commit
	unknown                // it has asked to commit, and has no answer
	committed
	aborted
)

// Transaction is one transaction of a producer.
type Transaction struct {
	producer     *Producer
	name         string
	began, ended time.Time
	outcome      outcome
	// zombie says that the producer was fenced before it asked to commit.
	zombie bool
	writes []*write
	// inputs has, by group, the first input that it processes and the offset that it commits.
	inputs map[string][2]int64
}

// Begin notes that the producer is about to send the first request of a transaction.
func (p *Producer) Begin() *Transaction {
	p.h.mu.Lock()
	defer p.h.mu.Unlock()
	p.slow = p.slow || p.last != nil && p.last.overdue()
	p.last = &Transaction{producer: p, name: fmt.Sprintf("%s%s#%d", valuePrefix, p.id, len(p.h.all)), began: time.Now(),
		inputs: map[string][2]int64{}}
	p.h.all = append(p.h.all, p.last)
	return p.last
}

func (t *Transaction) overdue() bool {
	if t.ended.IsZero() {
		return time.Since(t.began) >= t.producer.timeout
	}
	return t.ended.Sub(t.began) >= t.producer.timeout
}

const valuePrefix = "txn:"

// IsTransactional reports whether a record's value is one that Write returns.
func IsTransactional(value string) bool { return strings.HasPrefix(value, valuePrefix) }

// Write returns the unique value of a record that adds an amount to the account of a range. The amounts of a
// transaction must add up to 0 before it commits. A producer sends its records to a range in the order of these calls.
func (t *Transaction) Write(rangeIndex int, amount int64) string {
	h := t.producer.h
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &write{place: place{rangeIndex, -1}, value: fmt.Sprintf("%s.%d%+d", t.name, len(t.writes), amount),
		amount: amount, of: t, order: len(h.writes)}
	t.writes, h.writes[w.value] = append(t.writes, w), w
	return w.value
}

// Consumes notes that the transaction processes a group's inputs in [from, to), and commits the offset to. The inputs
// are numbered from 0, so a group that reads several ranges needs a name for each.
func (t *Transaction) Consumes(group string, from, to int64) {
	t.producer.h.mu.Lock()
	defer t.producer.h.mu.Unlock()
	t.inputs[group] = [2]int64{from, to}
}

// Committing notes that the producer is about to ask for the commit. All its records must have been acknowledged.
// Without a later call, the outcome is unknown.
func (t *Transaction) Committing() {
	t.producer.h.mu.Lock()
	defer t.producer.h.mu.Unlock()
	t.outcome, t.zombie = unknown, t.producer.fenced()
}

// Committed notes that the commit was acknowledged.
func (t *Transaction) Committed() { t.end(committed) }

// Aborted notes that the abort was acknowledged, or that the only request to commit was refused.
func (t *Transaction) Aborted() { t.end(aborted) }

func (t *Transaction) end(o outcome) {
	t.producer.h.mu.Lock()
	defer t.producer.h.mu.Unlock()
	t.outcome, t.ended = o, time.Now()
}

// Record is a value that Write has returned, and its offset.
type Record struct {
	Offset int64
	Value  string
}

// Stored notes a record that was acknowledged to its producer, or returned to a read_uncommitted reader.
func (h *Transactions) Stored(rangeIndex int, rec Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.locateLocked(rangeIndex, rec)
}

// locateLocked checks that a record has one place and the place one record. It returns nil for an unknown record.
func (h *Transactions) locateLocked(rangeIndex int, rec Record) *write {
	at, w := place{rangeIndex, rec.Offset}, h.writes[rec.Value]
	if old, ok := h.values[at]; ok && old != rec.Value {
		h.reportLocked(TwoValues, "%s has %.60q, and had %.60q", at, rec.Value, old)
	}
	h.values[at] = rec.Value
	switch {
	case w == nil || w.rangeIndex != rangeIndex:
		h.reportLocked(UnknownRecord, "%s has %.60q", at, rec.Value)
		return nil
	case w.offset < 0:
		w.offset = rec.Offset
	case w.offset != rec.Offset:
		h.reportLocked(Duplicate, "%s is at %s, and at offset %d", w.value, w.place, rec.Offset)
	}
	return w
}

// Reader is a read_committed reader of one range.
type Reader struct {
	h          *Transactions
	name       string
	rangeIndex int
	stable     int64
	// passed has the intervals of offsets that it has read, each without its end.
	passed [][2]int64
	got    map[*write]bool
}

// Reader adds a reader.
func (h *Transactions) Reader(name string, rangeIndex int) *Reader {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &Reader{h: h, name: name, rangeIndex: rangeIndex, got: map[*write]bool{}}
	h.readers = append(h.readers, r)
	return r
}

// Read notes that the reader has moved from one offset to another, and the records that the application got. Call it
// immediately, because a transaction may ask to commit soon afterwards.
func (r *Reader) Read(from, to int64, records []Record) {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	if n := len(r.passed); n > 0 && r.passed[n-1][1] == from {
		r.passed[n-1][1] = to
	} else {
		r.passed = append(r.passed, [2]int64{from, to})
	}
	for _, rec := range records {
		w := r.h.locateLocked(r.rangeIndex, rec)
		if w == nil {
			continue
		}
		if r.got[w] = true; w.of.outcome == open {
			r.h.reportLocked(OpenRead, "%s got %s at %s, whose producer has not asked to commit", r.name, w.value, w.place)
		}
	}
}

// Stable notes a last stable offset from a leader whose epoch is not below that of the reader's earlier answers.
func (r *Reader) Stable(offset int64) {
	r.h.mu.Lock()
	defer r.h.mu.Unlock()
	if offset < r.stable {
		r.h.reportLocked(StableFell, "%s got %d for range %d after %d", r.name, offset, r.rangeIndex, r.stable)
	}
	r.stable = offset
}

// skipped reports whether the reader has passed a record without getting it.
func (r *Reader) skipped(w *write) bool {
	if w.rangeIndex != r.rangeIndex || r.got[w] {
		return false
	}
	for _, interval := range r.passed {
		if interval[0] <= w.offset && w.offset < interval[1] {
			return true
		}
	}
	return false
}
