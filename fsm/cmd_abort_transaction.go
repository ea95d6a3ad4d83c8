package fsm

// AbortTransaction aborts one open transaction for an operator. It needs no coordinator, because it names the
// transaction: in whichever order it and the client's ending are applied, the first one decides.
//
//	op            41, since level 3
//	proposed by   any node
//	precondition  transaction Number of Producer is open
//	effect        as for a timeout: the transaction is aborted in all its ranges, and the producer's epoch rises
//	refused       CodeConflict
//	a repeat      succeeds and changes nothing, until the id is used again. Then it is refused
type AbortTransaction struct {
	// ID is the transactional id.
	ID       string   `cbor:"1,keyasint,omitempty"`
	Producer Producer `cbor:"2,keyasint,omitempty"`
	Number   uint64   `cbor:"3,keyasint,omitempty"`
	// At is the time in Unix milliseconds by the proposer's clock.
	At int64 `cbor:"4,keyasint,omitempty"`
}

func (c *AbortTransaction) check(s *shape) { s.transactionalID(c.ID) }

func (c *AbortTransaction) apply(d *draft) Outcome {
	t, known := d.s.Transaction(c.ID)
	if known && t.Number == c.Number && t.Last.Producer == c.Producer && t.Last.Forced && !t.Last.Commit {
		return Outcome{}
	}
	change := TransactionChange{Writer: Writer{ID: c.ID, Producer: c.Producer}, Number: c.Number}
	_, refusal := change.forceAbort(d, c.At)
	return Outcome{Refusal: refusal}
}
