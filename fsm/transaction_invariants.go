package fsm

import (
	"fmt"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// check checks that no two ids share a producer id, that open transactions, due markers and pending offsets
// refer to things that exist, and that the indexes and counters are right.
func (tables *transactionTables) check(s *State) error {
	if tables.byID.Len()+tables.markers.Len() > 0 && !feature.Enabled(feature.Transactions, s.cluster.Level) {
		return fmt.Errorf("transactions exist at feature level %d", s.cluster.Level)
	}
	owners, unmarked := make(map[int64]*Transaction, tables.byID.Len()), 0
	for t := range s.Transactions() {
		if err := t.check(s); err != nil {
			return fmt.Errorf("transactional id %q: %w", t.ID, err)
		}
		if other := owners[t.Producer.ID]; other != nil {
			return fmt.Errorf("transactional ids %q and %q have the same producer id %d", other.ID, t.ID, t.Producer.ID)
		}
		if owners[t.Producer.ID] = t; t.Open != nil {
			unmarked += len(t.Open.Ranges)
		}
	}
	for m := range all(tables.markers) {
		if err := m.check(s, owners[m.producer]); err != nil {
			return fmt.Errorf("due markers of producer %d on range %s: %w", m.producer, m.id, err)
		}
		unmarked += len(m.due)
	}
	if ids := tables.byID.Len(); tables.open.Len()+tables.idle.Len() != ids || ids > MaxTransactionalIDs {
		return fmt.Errorf("I13: %d transactional ids, of which %d are listed as open and %d as idle", ids,
			tables.open.Len(), tables.idle.Len())
	}
	if tables.unmarked != unmarked || unmarked > MaxUnmarkedRanges {
		return fmt.Errorf("I13: %d ranges wait for a marker, but the counter is %d", unmarked, tables.unmarked)
	}
	return tables.checkPending(s)
}

func (t *Transaction) check(s *State) error {
	p := t.Producer
	if t.ID == "" || p.ID < 1 || p.ID >= s.nextProducerID || p.Epoch < 0 || p.Epoch > MaxProducerEpoch ||
		t.Previous == p || t.TimeoutMS <= 0 {
		return fmt.Errorf("invalid producer %+v after %+v, or timeout of %d ms", p, t.Previous, t.TimeoutMS)
	}
	if t.Open == nil {
		if listed, _ := s.txns.idle.Get(t); listed != t {
			return fmt.Errorf("differs from the one in the index of idle ids")
		}
		return nil
	}
	if listed, _ := s.txns.open.Get(t.ID); listed != t {
		return fmt.Errorf("differs from the one in the index of open transactions")
	}
	if t.Number == 0 || t.Last != (Ending{}) || len(t.Open.Ranges) > MaxTransactionRanges {
		return fmt.Errorf("open transaction %d has %d ranges and the ending %+v", t.Number, len(t.Open.Ranges), t.Last)
	}
	for i, r := range t.Open.Ranges {
		if _, ok := s.Range(r); !ok || i > 0 && t.Open.Ranges[i-1].Compare(r) >= 0 {
			return fmt.Errorf("range %s is unknown or out of order", r)
		}
	}
	return nil
}

// check checks the markers of one producer. owner is nil if no transactional id has that producer id any more.
func (m producerMarkers) check(s *State, owner *Transaction) error {
	if _, ok := s.Range(m.id); !ok || len(m.due) == 0 || m.producer < 1 || m.producer >= s.nextProducerID {
		return fmt.Errorf("the range or the producer id is unknown, or the list of %d markers is empty", len(m.due))
	}
	var last DueMarker
	for _, due := range m.due {
		if due.Range != m.id || due.ProducerID != m.producer || due.Number <= last.Number || due.Epoch < last.Epoch ||
			due.Index < last.Index || due.Index > s.index {
			return fmt.Errorf("%+v cannot follow %+v", due, last)
		}
		last = due
	}
	if owner != nil && (last.Epoch > owner.Producer.Epoch || last.Number > owner.Number ||
		last.Number == owner.Number && owner.Open != nil) {
		return fmt.Errorf("T1: %+v is due, but %q has not ended that transaction", last, owner.ID)
	}
	return nil
}

func (tables *transactionTables) checkPending(s *State) error {
	for o := range all(tables.pending) {
		t, open := tables.open.Get(o.Transaction)
		_, exists := s.Group(o.Group)
		stored := s.readable(o.Range) || s.setsAside(o.Range)
		if !open || !exists || !t.Open.HasSlot(GroupSlot(o.Group)) || !stored || o.LeaderEpoch < 0 ||
			len(o.Metadata) > MaxOffsetMetadata {
			return fmt.Errorf("invalid pending offset %+v; transaction is open: %t, group exists: %t", *o, open, exists)
		}
		if twin, _ := tables.pendingByGroup.Get(o); twin != o {
			return fmt.Errorf("pending offset %+v differs from the one in the index by group", *o)
		}
	}
	if n, listed := tables.pending.Len(), tables.pendingByGroup.Len(); n != listed {
		return fmt.Errorf("%d offsets are pending, but %d are in the index by group", n, listed)
	}
	return nil
}
