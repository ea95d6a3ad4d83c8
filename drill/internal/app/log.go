package app

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

// maxErrors limits the different errors that a Log keeps. It counts further ones together.
const maxErrors = 10

// Record is the history of one record. A time is zero until its event has happened.
type Record struct {
	Range int32
	// Offset is valid if the record is acknowledged.
	Offset int64
	// Answered is when the producer returned the acknowledgement, or an error if Failed is set.
	Sent, Answered, Delivered time.Time
	Failed                    bool
	// stored is set if the record was read back at Offset.
	stored bool
}

// Acked reports whether the record is acknowledged.
func (r Record) Acked() bool { return !r.Answered.IsZero() && !r.Failed }

// Waiting reports whether the record still lacks its acknowledgement or its delivery.
func (r Record) Waiting() bool { return !r.Failed && (r.Answered.IsZero() || r.Delivered.IsZero()) }

// Log has the records and the errors of an App. Its methods are safe for concurrent use.
type Log struct {
	// run is the value of audit.RunHeader. It differs from the drill's, so the drill's checks ignore these records.
	topic, run string

	mu      sync.Mutex
	records []Record // by id
	errors  map[string]int
	// next is the id after the last one that each range has delivered.
	next map[int32]uint64
}

// sent adds a record, and returns its id.
func (l *Log) sent(r int32) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, Record{Range: r, Sent: time.Now()})
	return uint64(len(l.records) - 1)
}

func (l *Log) answered(id uint64, rec *kgo.Record, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.records[id]
	if r.Answered, r.Failed = time.Now(), err != nil; r.Failed {
		l.countLocked("producer: " + err.Error())
		return
	}
	r.Range, r.Offset = rec.Partition, rec.Offset
}

func (l *Log) delivered(rec *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, ours := l.idLocked(rec)
	if !ours {
		return
	}
	if id < l.next[rec.Partition] {
		l.countLocked("consumer: received a record twice or out of order")
	}
	if l.next == nil {
		l.next = map[int32]uint64{}
	}
	l.next[rec.Partition] = id + 1
	if r := &l.records[id]; r.Delivered.IsZero() {
		r.Delivered = time.Now()
	}
}

func (l *Log) fetchFailed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.countLocked("consumer: " + err.Error())
}

func (l *Log) countLocked(text string) {
	if l.errors == nil {
		l.errors = map[string]int{}
	}
	if l.errors[text] == 0 && len(l.errors) >= maxErrors {
		text = "other errors"
	}
	l.errors[text]++
}

// idLocked returns the id of a record, unless another client wrote it or it is damaged.
func (l *Log) idLocked(rec *kgo.Record) (id uint64, ours bool) {
	if !slices.ContainsFunc(rec.Headers,
		func(h kgo.RecordHeader) bool { return h.Key == audit.RunHeader && string(h.Value) == l.run }) {
		return 0, false
	}
	id, err := audit.PayloadID(rec.Value)
	return id, err == nil && id < uint64(len(l.records))
}

// Records returns all records so far, in the order sent.
func (l *Log) Records() []Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.records)
}

// Errors returns how often each error was returned. The result is never nil.
func (l *Log) Errors() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[string]int{}
	maps.Copy(out, l.errors)
	return out
}

// ReadBack takes a record that was read from the topic after Close. It ignores the records of other clients.
func (l *Log) ReadBack(rec *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id, ours := l.idLocked(rec); ours && l.records[id].Range == rec.Partition && l.records[id].Offset == rec.Offset {
		l.records[id].stored = true
	}
}

// Lost returns a breach of K1 for each acknowledged record at or above starts that ReadBack did not get.
func (l *Log) Lost(starts map[int32]int64) (out []audit.Breach) {
	for id, r := range l.Records() {
		if r.Acked() && !r.stored && r.Offset >= starts[r.Range] {
			out = append(out, audit.Breachf(audit.K1,
				"record %d of the default client was acknowledged at offset %d of %s/%d, but was not found at that offset",
				id, r.Offset, l.topic, r.Range))
		}
	}
	return out
}
