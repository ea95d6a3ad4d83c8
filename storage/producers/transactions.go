package producers

import (
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// A span is the part of the log from a transaction's first batch to its marker. It is open until the marker follows.

// MaxOpenSpans limits the open spans of a range (I13).
const MaxOpenSpans = 5000

// NoSpan is the first offset of the open spans if none is open. It is above every offset.
const NoSpan vtop.Offset = math.MaxInt64

// noMarker is the number of the last marker of a producer that has none.
const noMarker = -1

// spanState is what a producer has in addition if it uses transactions.
type spanState struct {
	// first is the first offset of the open span, or NoSpan.
	first vtop.Offset
	// marker and committed are the number and the outcome of the last marker.
	marker    int32
	committed bool
	// unsequenced is true if the table learned of the producer from a marker, and has seen no batch of its epoch. The
	// producer may have been evicted before, so it may continue with any sequence number (D4).
	unsequenced bool
}

// noTransactions is the spanState of a producer that has neither a transactional batch nor a marker.
var noTransactions = spanState{first: NoSpan, marker: noMarker}

// Abort is an aborted span.
type Abort struct {
	vtop.AbortedSpan
	// Stable is the offset below which no span was open after the marker. No later abort begins below it.
	Stable vtop.Offset
}

// FirstOpen returns the first offset of the oldest open span, or NoSpan.
func (t *Table) FirstOpen() vtop.Offset {
	if t.openCount == 0 {
		return NoSpan
	}
	return t.set.first(t.set.oldest(openList))
}

// OpenSpans lists the producers that have an open span, oldest span first.
func (t *Table) OpenSpans() (out []Info) {
	var spare producer
	for at := range t.set.oldestFirst(openList) {
		out = append(out, t.set.peek(at, &spare).info())
	}
	return out
}

// HasMarker reports whether the log has this marker, or a later one of its producer. Appending it again could then end
// the producer's next transaction. Numbers are compared modulo 2^31.
func (t *Table) HasMarker(m batch.Marker) bool {
	p := t.set.find(m.ProducerID)
	return p != nil && p.marker != noMarker && (p.marker-m.Number)&math.MaxInt32 < 1<<30
}

// HasBatch reports whether the table remembers a batch of this producer and epoch.
func (t *Table) HasBatch(id int64, epoch int16) bool {
	p := t.set.find(id)
	return p != nil && p.epoch == epoch && p.count > 0
}

// checkSpan checks that a new batch fits the span of its producer. p is nil for an unknown producer.
func (t *Table) checkSpan(p *producer, b batch.Batch) error {
	switch open := p != nil && p.first != NoSpan; {
	case open && (!b.IsTransactional() || b.ProducerEpoch() != p.epoch):
		return fmt.Errorf("producer %d epoch %d has had an open transaction since offset %d, and the batch is not part "+
			"of it: %w", p.id, p.epoch, p.first, vtop.ErrTransactionOpen)
	case !open && b.IsTransactional() && t.openCount >= MaxOpenSpans:
		return fmt.Errorf("%w: the range has %d open transactions, the limit is %d", vtop.ErrOverloaded, t.openCount,
			MaxOpenSpans)
	}
	return nil
}

// addMarker ends the producer's span, if it has one. The marker's time is the leader's, so it does not move the clock.
func (t *Table) addMarker(b batch.Batch) (abort Abort, aborted bool) {
	m := b.Marker()
	p := t.set.find(m.ProducerID)
	if p == nil {
		p = t.insert(m.ProducerID)
		p.epoch, p.unsequenced = m.ProducerEpoch, true
	}
	if m.ProducerEpoch > p.epoch {
		p.epoch, p.count, p.unsequenced = m.ProducerEpoch, 0, false
	}
	first := p.first
	if first != NoSpan {
		t.openCount--
	}
	p.first, p.marker, p.committed = NoSpan, m.Number, m.Commit
	t.touch(p)
	if first == NoSpan || m.Commit {
		return Abort{}, false
	}
	span := vtop.AbortedSpan{ProducerID: m.ProducerID, First: first, Marker: b.BaseOffset()}
	return Abort{span, min(t.FirstOpen(), span.Marker+1)}, true
}
