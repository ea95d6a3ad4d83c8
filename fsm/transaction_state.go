package fsm

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/vtop-log/vtop"
)

// transactionTables is the part of a State for transactions.
type transactionTables struct {
	byID treeMap[string, *Transaction]
	// Each id is also in one of these two. idle is ordered by the time of the last use.
	open treeMap[string, *Transaction]
	idle tree[*Transaction]
	// markers is ordered by range and producer id.
	markers tree[producerMarkers]
	// pending is ordered by transactional id, group and range. pendingByGroup has the same offsets by group, range and
	// transactional id.
	pending, pendingByGroup tree[*PendingOffset]
	// unmarked counts the ranges of open transactions and the due markers, at most MaxUnmarkedRanges.
	unmarked int
}

// producerMarkers has the due markers of one producer on one range, by number. It is never empty.
type producerMarkers struct {
	id       vtop.Range
	producer int64
	due      []DueMarker
}

const recordTransaction, recordDueMarker, recordPendingOffset = 17, 18, 19

var transactionDomain = domain{
	create: func(s *State) { s.txns = newTransactionTables() },
	fork:   func(from, to *State) { to.txns = from.txns.fork() },
	check:  func(s *State) error { return s.txns.check(s) },
	records: []recordKind{
		newRecordKind(recordTransaction, (*State).Transactions,
			func(s *State, t *Transaction) error { return s.txns.load(t) }),
		newRecordKind(recordDueMarker, func(s *State) iter.Seq[*DueMarker] { return pointers(s.txns.allDueMarkers) },
			(*State).loadDueMarker),
		newRecordKind(recordPendingOffset, func(s *State) iter.Seq[*PendingOffset] { return all(s.txns.pending) },
			(*State).loadPendingOffset),
	},
}

func newTransactionTables() transactionTables {
	return transactionTables{
		byID: newTreeMap[string, *Transaction](),
		open: newTreeMap[string, *Transaction](),
		idle: newTree(func(a, b *Transaction) bool { return a.UsedAt < b.UsedAt || a.UsedAt == b.UsedAt && a.ID < b.ID }),
		markers: newTree(func(a, b producerMarkers) bool {
			return cmp.Or(a.id.Compare(b.id), cmp.Compare(a.producer, b.producer)) < 0
		}),
		pending: newTree(func(a, b *PendingOffset) bool {
			return cmp.Or(cmp.Compare(a.Transaction, b.Transaction), cmp.Compare(a.Group, b.Group), a.Range.Compare(b.Range)) < 0
		}),
		pendingByGroup: newTree(func(a, b *PendingOffset) bool {
			return cmp.Or(cmp.Compare(a.Group, b.Group), a.Range.Compare(b.Range), cmp.Compare(a.Transaction, b.Transaction)) < 0
		}),
	}
}

func (t *transactionTables) fork() transactionTables {
	return transactionTables{
		byID: t.byID.Copy(), open: t.open.Copy(), idle: t.idle.Copy(), markers: t.markers.Copy(),
		pending: t.pending.Copy(), pendingByGroup: t.pendingByGroup.Copy(), unmarked: t.unmarked,
	}
}

// Transaction finds a transactional id. It does not allocate.
func (s *State) Transaction(id string) (*Transaction, bool) { return s.txns.byID.Get(id) }

// InTransaction reports whether a transactional id has an open transaction with this producer and range. Only then may
// the range's leader append the producer's batch. It does not allocate.
func (s *State) InTransaction(id string, p Producer, r vtop.Range) bool {
	t, ok := s.txns.open.Get(id)
	return ok && t.Producer == p && t.Open.Has(r)
}

// Transactions iterates over all transactional ids in order.
func (s *State) Transactions() iter.Seq[*Transaction] { return values(s.txns.byID) }

// OpenTransactions iterates over the ids with an open transaction, in order.
func (s *State) OpenTransactions() iter.Seq[*Transaction] { return values(s.txns.open) }

// OpenTransactionsOn iterates over the ids whose open transaction has a range, in order. It visits all open ones.
func (s *State) OpenTransactionsOn(r vtop.Range) iter.Seq[*Transaction] {
	return func(yield func(*Transaction) bool) {
		s.txns.open.Scan(func(_ string, t *Transaction) bool { return !t.Open.Has(r) || yield(t) })
	}
}

// IdleTransactions iterates over the ids without an open transaction. The one that has been idle longest is first.
func (s *State) IdleTransactions() iter.Seq[*Transaction] { return all(s.txns.idle) }

// TransactionCount returns the number of transactional ids, and how many of them have an open transaction.
func (s *State) TransactionCount() (ids, open int) { return s.txns.byID.Len(), s.txns.open.Len() }

// DueMarkers iterates over the due markers of a range, by producer id and number.
func (s *State) DueMarkers(r vtop.Range) iter.Seq[DueMarker] {
	return func(yield func(DueMarker) bool) {
		s.txns.markers.Ascend(producerMarkers{id: r}, func(m producerMarkers) bool { return m.id == r && m.each(yield) })
	}
}

// DueMarkersOf returns the due markers of one producer on a range, by number. It does not allocate. The slice is
// shared: do not write to it.
func (s *State) DueMarkersOf(r vtop.Range, producerID int64) []DueMarker {
	m, _ := s.txns.markers.Get(producerMarkers{id: r, producer: producerID})
	return m.due
}

func (t *transactionTables) allDueMarkers(yield func(DueMarker) bool) {
	t.markers.Scan(func(m producerMarkers) bool { return m.each(yield) })
}

func (m producerMarkers) each(yield func(DueMarker) bool) bool {
	for _, marker := range m.due {
		if !yield(marker) {
			return false
		}
	}
	return true
}

// PendingOffsetsOf iterates over the pending offsets of a transactional id, by group and range.
func (s *State) PendingOffsetsOf(id string) iter.Seq[*PendingOffset] {
	return func(yield func(*PendingOffset) bool) {
		s.txns.pending.Ascend(&PendingOffset{Transaction: id}, func(o *PendingOffset) bool {
			return o.Transaction == id && yield(o)
		})
	}
}

// PendingOffsets iterates over the pending offsets of a group, by range and transactional id.
func (s *State) PendingOffsets(group string) iter.Seq[*PendingOffset] {
	return func(yield func(*PendingOffset) bool) {
		s.txns.pendingByGroup.Ascend(&PendingOffset{Group: group}, func(o *PendingOffset) bool {
			return o.Group == group && yield(o)
		})
	}
}

// HasPendingOffsets reports whether an open transaction has an offset for the group.
func (s *State) HasPendingOffsets(group string) bool {
	for range s.PendingOffsets(group) {
		return true
	}
	return false
}

// OffsetPending reports whether an open transaction may still change a group's committed offset of a range.
func (s *State) OffsetPending(group string, r vtop.Range) bool {
	return len(s.txns.pendingAt(group, r)) > 0
}

// pendingAt returns the pending offsets of all transactions for one group and range.
func (t *transactionTables) pendingAt(group string, r vtop.Range) []*PendingOffset {
	if t.pending.Len() == 0 {
		return nil
	}
	var found []*PendingOffset
	first := &PendingOffset{Group: group, GroupOffset: GroupOffset{Range: r}}
	t.pendingByGroup.Ascend(first, func(o *PendingOffset) bool {
		if o.Group != group || o.Range != r {
			return false
		}
		found = append(found, o)
		return true
	})
	return found
}

// set adds or replaces a transactional id, and reports whether it existed.
func (t *transactionTables) set(txn *Transaction) bool {
	old, existed := t.byID.Set(txn.ID, txn)
	if existed {
		t.unlist(old)
	}
	if txn.Open == nil {
		t.idle.Set(txn)
	} else {
		t.open.Set(txn.ID, txn)
		t.unmarked += len(txn.Open.Ranges)
	}
	return existed
}

// unlist removes a transactional id from the indexes.
func (t *transactionTables) unlist(txn *Transaction) {
	if txn.Open == nil {
		t.idle.Delete(txn)
	} else {
		t.open.Delete(txn.ID)
		t.unmarked -= len(txn.Open.Ranges)
	}
}

// setMarkers replaces the due markers of a producer on a range.
func (t *transactionTables) setMarkers(m producerMarkers) {
	var old producerMarkers
	if len(m.due) == 0 {
		old, _ = t.markers.Delete(m)
	} else {
		old, _ = t.markers.Set(m)
	}
	t.unmarked += len(m.due) - len(old.due)
}

// setPending adds or replaces a pending offset, and reports whether it existed.
func (s *State) setPending(o *PendingOffset) bool {
	old, existed := s.txns.pending.Set(o)
	s.txns.pendingByGroup.Set(o)
	if s.groups.bytes += o.bytes(); existed {
		s.groups.bytes -= old.bytes()
	}
	return existed
}

func (t *transactionTables) load(txn *Transaction) error {
	if t.set(txn) {
		return fmt.Errorf("duplicate transactional id %q", txn.ID)
	}
	return nil
}

// loadDueMarker appends in place, because the state is not published yet.
func (s *State) loadDueMarker(m *DueMarker) error {
	s.txns.setMarkers(producerMarkers{m.Range, m.ProducerID, append(s.DueMarkersOf(m.Range, m.ProducerID), *m)})
	return nil
}

func (s *State) loadPendingOffset(o *PendingOffset) error {
	t, known := s.Transaction(o.Transaction)
	g, exists := s.Group(o.Group)
	if !known || !exists {
		return fmt.Errorf("pending offset of transactional id %q for group %q: one of them is unknown", o.Transaction,
			o.Group)
	}
	o.Transaction, o.Group = t.ID, g.ID // share the names, as the state that was saved did
	if s.setPending(o) {
		return fmt.Errorf("duplicate pending offset of transactional id %q for group %q, range %s", t.ID, g.ID, o.Range)
	}
	return nil
}
