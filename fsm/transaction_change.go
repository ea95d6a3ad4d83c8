package fsm

import "github.com/vtop-log/vtop"

// TransactionAction is the kind of a TransactionChange. Numbers are only appended, never reused.
type TransactionAction uint8

const (
	// TransactionInit gives a client the id (InitProducerId). It aborts an open transaction and raises the epoch; a new id
	// starts at epoch 0. A client that had the id before names its Producer, and is refused if another one has it now.
	TransactionInit TransactionAction = iota + 1
	// TransactionAdd adds Ranges and GroupSlots, and opens a transaction if none is open.
	TransactionAdd
	// TransactionCommit and TransactionAbort are the client's EndTxn. A repeat gets the same result.
	TransactionCommit
	TransactionAbort
	// TransactionForceAbort aborts transaction Number of Producer and raises the epoch, after a timeout. It is
	// refused with CodeConflict if that transaction is not open.
	TransactionForceAbort
	// TransactionExpire removes an idle id. It is refused with CodeConflict if the id has changed after Index.
	TransactionExpire
)

// TransactionChange is what a coordinator asks for one transactional id, as an item of UpdateGroups. The item's result
// has the producer with which the client continues.
//
//	refused   CodeUnknownProducer; CodeProducerFenced; CodeTransactionState; CodeUnknownRange; CodeConflict; CodeLimit
type TransactionChange struct {
	Action TransactionAction `cbor:"1,keyasint,omitempty"`
	Writer `cbor:"2,keyasint,omitempty"`
	// TimeoutMS is for TransactionInit.
	TimeoutMS int32 `cbor:"3,keyasint,omitempty"`
	// Ranges and GroupSlots (see OpenTransaction) are for TransactionAdd.
	Ranges     []vtop.Range `cbor:"4,keyasint,omitempty"`
	GroupSlots uint64       `cbor:"5,keyasint,omitempty"`
	// Number is the id's Number as the coordinator saw it. Unless it is Implicit, an ending is refused with CodeConflict
	// if another transaction is open: one epoch covers many transactions, so nothing else identifies the right one.
	Number uint64 `cbor:"6,keyasint,omitempty"`
	// Index is for TransactionExpire: the id's Index as the coordinator saw it.
	Index uint64 `cbor:"7,keyasint,omitempty"`
}

func (s *shape) transactionChange(c *TransactionChange) {
	s.transactionalID(c.ID)
	s.must(c.Action >= TransactionInit && c.Action <= TransactionExpire, "unknown action %d", c.Action)
	s.must(c.Action != TransactionInit || c.TimeoutMS > 0, "timeout of %d ms: must be 1 or more", c.TimeoutMS)
	s.transactionRanges(c.Ranges)
}

func (c *TransactionChange) apply(d *draft, at int64) (Producer, *Refusal) {
	switch c.Action {
	case TransactionInit:
		return c.init(d, at)
	case TransactionAdd:
		return c.Producer, d.extend(c.Writer, c.Ranges, c.GroupSlots, at)
	case TransactionCommit, TransactionAbort:
		return c.end(d, at)
	case TransactionForceAbort:
		return c.forceAbort(d, at)
	}
	return Producer{}, c.expire(d)
}

func (c *TransactionChange) init(d *draft, at int64) (Producer, *Refusal) {
	var t *Transaction
	switch old, known := d.s.Transaction(c.ID); {
	case !known:
		if refusal := d.roomForID(c.ID); refusal != nil {
			return Producer{}, refusal
		}
		t = &Transaction{ID: c.ID, Producer: d.newProducer()}
	case c.Producer == Producer{}, c.Producer == old.Producer:
		t = d.end(old, forcedAbort, at)
		t.Previous, t.Last = c.Producer, Ending{} // the last ending would give a fenced client the new epoch
	case c.Producer == old.Previous: // a repeat, or the client has missed a timeout
		return old.Producer, nil
	default:
		return Producer{}, old.fences(c.Producer)
	}
	t.TimeoutMS = c.TimeoutMS
	d.putTransaction(t, at)
	return t.Producer, nil
}

// roomForID removes the id that has been idle longest, if the limit is reached.
func (d *draft) roomForID(id string) *Refusal {
	if d.s.txns.byID.Len() < MaxTransactionalIDs {
		return nil
	}
	var oldest *Transaction
	for oldest = range d.s.IdleTransactions() {
		break
	}
	if oldest == nil {
		return refusef(CodeLimit, "cannot create transactional id %q: %d ids have an open transaction, at most %d", id,
			d.s.txns.open.Len(), MaxTransactionalIDs)
	}
	d.deleteTransaction(oldest)
	return nil
}

func (c *TransactionChange) end(d *draft, at int64) (Producer, *Refusal) {
	commit := c.Action == TransactionCommit
	t, known := d.s.Transaction(c.ID)
	// In the second generation, an abort with the present epoch is never a repeat: a write may be on its way.
	abortsNothing := known && t.Open == nil && c.Implicit && !commit && c.Producer == t.Producer
	if known && !abortsNothing && t.Last != (Ending{}) && t.Last.Producer == c.Producer {
		return t.repeatEnding(commit)
	}
	t, refusal := d.s.txns.writing(c.ID, c.Producer)
	switch {
	case refusal != nil:
		return Producer{}, refusal
	case !c.Implicit && t.Last.Next == c.Producer && t.Last.Commit == commit: // as in Kafka, a repeat
		return t.Producer, nil
	case t.Open == nil && !abortsNothing:
		return Producer{}, refusef(CodeTransactionState, "transactional id %q has no open transaction", c.ID)
	case !c.Implicit && c.Number != t.Number:
		return Producer{}, refusef(CodeConflict, "the ending is for transaction %d of %q, but %d is open", c.Number, c.ID,
			t.Number)
	case !c.Implicit && t.Open.Implicit && t.Open.SharesEpoch: // a late copy from before the client changed generations
		return Producer{}, refusef(CodeConflict, "the ending is for an earlier transaction of %q: transaction %d needs "+
			"EndTxn 5 or later", c.ID, t.Number)
	}
	t = d.end(t, decision{commit: commit, raise: c.Implicit || t.Open.Implicit}, at)
	d.putTransaction(t, at)
	return t.Producer, nil
}

// repeatEnding answers the producer of the last transaction, which asks to end it again.
func (t *Transaction) repeatEnding(commit bool) (Producer, *Refusal) {
	switch {
	case commit == t.Last.Commit:
		return t.Last.Next, nil
	case t.Last.Forced:
		return Producer{}, t.fences(t.Last.Producer)
	case commit:
		return Producer{}, refusef(CodeTransactionState, "cannot commit the transaction of %q: it was aborted", t.ID)
	}
	return Producer{}, refusef(CodeTransactionState, "cannot abort the transaction of %q: it was committed", t.ID)
}

func (c *TransactionChange) forceAbort(d *draft, at int64) (Producer, *Refusal) {
	t, open := d.s.txns.open.Get(c.ID)
	if !open || t.Producer != c.Producer || t.Number != c.Number {
		return Producer{}, refusef(CodeConflict, "transaction %d of %q has already ended", c.Number, c.ID)
	}
	t = d.end(t, forcedAbort, at)
	d.putTransaction(t, at)
	return t.Producer, nil
}

func (c *TransactionChange) expire(d *draft) *Refusal {
	t, known := d.s.Transaction(c.ID)
	if !known {
		return nil
	}
	if t.Open != nil || t.Index != c.Index {
		return refusef(CodeConflict, "transactional id %q does not expire: it is in use again", c.ID)
	}
	d.deleteTransaction(t)
	return nil
}
