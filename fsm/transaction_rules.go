package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// Rules that the commands about transactions share.

// Writer is a client that writes to the transaction of an id.
type Writer struct {
	// ID is the transactional id.
	ID       string   `cbor:"1,keyasint,omitempty"`
	Producer Producer `cbor:"2,keyasint,omitempty"`
	// Implicit says that the request is of the second generation of the protocol (KIP-890): a write adds its range or
	// group to the transaction, and an ending raises the epoch.
	Implicit bool `cbor:"3,keyasint,omitempty"`
}

func (s *shape) transactionalID(id string) {
	s.must(id != "", "transactional id is empty")
	s.atMost("length of transactional id", len(id), MaxTransactionalID)
}

func (s *shape) transactionRanges(ranges []vtop.Range) {
	s.atMost("ranges of one transaction", len(ranges), MaxTransactionRanges)
	for _, r := range ranges {
		s.rangeID(r)
	}
}

// CheckProducer returns nil if p is the producer of a transactional id. Otherwise the error is a *Refusal with
// CodeUnknownProducer or CodeProducerFenced. Clients treat both as fatal, so report it only from a state that has
// caught up.
func (s *State) CheckProducer(id string, p Producer) error {
	if _, refusal := s.txns.writing(id, p); refusal != nil {
		return refusal
	}
	return nil
}

// writing returns the transactional id, if p is its producer. A new producer id fences the previous one just like a new
// epoch, so that a client sees no difference when the epochs are used up.
func (tables *transactionTables) writing(id string, p Producer) (*Transaction, *Refusal) {
	t, ok := tables.byID.Get(id)
	switch {
	case !ok:
		return nil, refusef(CodeUnknownProducer, "transactional id %q is unknown or has expired", id)
	case p == t.Producer:
		return t, nil
	case p.ID == t.Producer.ID || p.ID == t.Previous.ID && p.ID != 0:
		return nil, t.fences(p)
	}
	return nil, refusef(CodeUnknownProducer, "transactional id %q has producer id %d, not %d", id, t.Producer.ID, p.ID)
}

func (t *Transaction) fences(p Producer) *Refusal {
	cause := "another producer has started with this id"
	if t.Last.Producer == p && t.Last.Forced {
		cause = "its transaction has timed out, or an operator or a recovery has ended it"
	}
	return refusef(CodeProducerFenced, "producer %d with epoch %d is fenced, because %s: transactional id %q has "+
		"producer %d with epoch %d", p.ID, p.Epoch, cause, t.ID, t.Producer.ID, t.Producer.Epoch)
}

// extend adds ranges and the groups of slots to the transaction of a writer, and opens one if none is open. It adds
// all of them or nothing.
func (d *draft) extend(w Writer, ranges []vtop.Range, slots uint64, at int64) *Refusal {
	old, refusal := d.s.txns.writing(w.ID, w.Producer)
	if refusal != nil {
		return refusal
	}
	t, open := *old, OpenTransaction{Implicit: w.Implicit, Index: d.index, At: at}
	if old.Open != nil {
		open = *old.Open
	} else {
		t.Number, t.Last = t.Number+1, Ending{}
		open.SharesEpoch = old.Last.Producer == old.Producer
	}
	added, refusal := d.newRanges(t.ID, &open, ranges)
	if refusal != nil {
		return refusal
	}
	if len(added) > 0 {
		open.Ranges = slices.Concat(open.Ranges, added)
		slices.SortFunc(open.Ranges, vtop.Range.Compare)
	}
	open.GroupSlots |= slots
	open.Implicit = open.Implicit && w.Implicit
	was := old.Open
	if was == nil || len(added) > 0 || open.GroupSlots != was.GroupSlots || open.Implicit != was.Implicit {
		t.Open = &open
		d.putTransaction(&t, at)
	}
	return nil
}

// newRanges returns the ranges that a transaction does not have yet, each once.
func (d *draft) newRanges(id string, open *OpenTransaction, ranges []vtop.Range) (added []vtop.Range, _ *Refusal) {
	for _, r := range ranges {
		if _, exists := d.s.Range(r); !exists || !d.s.readable(r) {
			return nil, refusef(CodeUnknownRange, "range %s does not exist", d.s.RangeName(r))
		}
		if !open.Has(r) {
			added = append(added, r)
		}
	}
	slices.SortFunc(added, vtop.Range.Compare)
	added = slices.Compact(added)
	if n := len(open.Ranges) + len(added); n > MaxTransactionRanges {
		return nil, refusef(CodeLimit, "the transaction of %q would have %d ranges, at most %d", id, n,
			MaxTransactionRanges)
	}
	if n := d.s.txns.unmarked + len(added); n > MaxUnmarkedRanges {
		return nil, refusef(CodeLimit, "cannot add ranges to the transaction of %q: open transactions and unwritten markers "+
			"would have %d ranges, at most %d: check for ranges without a leader", id, n, MaxUnmarkedRanges)
	}
	return added, nil
}

// decision says how a transaction ends.
type decision struct {
	commit bool
	// raise fences the producer's present epoch. forced says that the client did not ask for the ending.
	raise, forced bool
}

// forcedAbort is the ending by a timeout, an operator, a recovery or a new producer.
var forcedAbort = decision{raise: true, forced: true}

// end decides the open transaction of an id, if it has one, and returns the id's next value without storing it. The
// ranges become due markers, and the pending offsets are committed or dropped.
func (d *draft) end(old *Transaction, how decision, at int64) *Transaction {
	t := *old
	epoch := t.Producer.Epoch
	if how.raise {
		epoch++
		t.Previous, t.Producer = old.Producer, d.after(old.Producer)
	}
	t.Open, t.Last = nil, Ending{Producer: old.Producer, Next: t.Producer, Commit: how.commit, Forced: how.forced}
	if old.Open != nil {
		d.decide(old, how.commit, epoch, at)
	}
	return &t
}

// after returns the producer that fences p: its next epoch, or a new producer id if the epochs are used up.
func (d *draft) after(p Producer) Producer {
	if p.Epoch < MaxProducerEpoch {
		return Producer{ID: p.ID, Epoch: p.Epoch + 1}
	}
	return d.newProducer()
}

func (d *draft) newProducer() Producer {
	d.s.nextProducerID++
	return Producer{ID: d.s.nextProducerID - 1}
}

// decide makes the markers of an open transaction due with the given epoch, and settles its pending offsets.
func (d *draft) decide(t *Transaction, commit bool, epoch int16, at int64) {
	for _, r := range t.Open.Ranges {
		marker := DueMarker{Range: r, ProducerID: t.Producer.ID, Number: t.Number, Epoch: epoch, Commit: commit,
			Index: d.index}
		earlier := d.s.DueMarkersOf(r, t.Producer.ID)
		d.s.txns.setMarkers(producerMarkers{r, t.Producer.ID, slices.Concat(earlier, []DueMarker{marker})})
		d.markers = withKey(d.markers, r)
	}
	for _, o := range slices.Collect(d.s.PendingOffsetsOf(t.ID)) {
		if d.dropPending(o); commit {
			d.commitPending(o, at)
		}
	}
}

// putTransaction stores a transactional id that was used at the given time.
func (d *draft) putTransaction(t *Transaction, at int64) {
	t.UsedAt, t.Index = max(t.UsedAt, at), d.index
	d.s.txns.set(t)
	d.transactions = withKey(d.transactions, t.ID)
}

// deleteTransaction removes an idle transactional id. Its due markers stay.
func (d *draft) deleteTransaction(t *Transaction) {
	d.s.txns.byID.Delete(t.ID)
	d.s.txns.unlist(t)
	d.transactions = withKey(d.transactions, t.ID)
}

// dropMarkers removes the due markers of a range that were decided at or before a Raft index.
func (d *draft) dropMarkers(r vtop.Range, through uint64) {
	var changed []producerMarkers
	d.s.txns.markers.Ascend(producerMarkers{id: r}, func(m producerMarkers) bool {
		if m.id == r && m.due[0].Index <= through {
			m.due = slices.DeleteFunc(slices.Clone(m.due), func(due DueMarker) bool { return due.Index <= through })
			changed = append(changed, m)
		}
		return m.id == r
	})
	for _, m := range changed {
		d.s.txns.setMarkers(m)
	}
}

// dropTransactionsOf removes a deleted topic from the open transactions. The rest of each can still commit.
func (d *draft) dropTransactionsOf(topic vtop.TopicID) {
	gone := func(r vtop.Range) bool { return r.Topic == topic }
	for _, old := range slices.Collect(d.s.OpenTransactions()) {
		if slices.ContainsFunc(old.Open.Ranges, gone) {
			t, open := *old, *old.Open
			open.Ranges, t.Open = slices.DeleteFunc(slices.Clone(open.Ranges), gone), &open
			d.putTransaction(&t, t.UsedAt)
		}
	}
	d.dropPendingOf(topic)
}

// dropPendingOf removes the pending offsets of a deleted topic.
func (d *draft) dropPendingOf(topic vtop.TopicID) {
	for _, o := range d.s.txns.pending.Items() {
		if o.Range.Topic == topic {
			d.dropPending(o)
		}
	}
}
