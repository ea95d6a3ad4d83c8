package fsm

import "github.com/vtop-log/vtop"

// AddRanges adds ranges to transactions whose clients don't ask for that themselves (KIP-890).
//
//	op            40, since level 3
//	proposed by   the leader of the ranges, before it appends a producer's first batch of a transaction
//	precondition  per item: Producer is that of the transactional id, and all ranges exist
//	effect        per item: opens a transaction if none is open, and adds the ranges that it does not have yet
//	refused       per item: CodeUnknownProducer; CodeProducerFenced; CodeUnknownRange; CodeLimit
//	a repeat      changes nothing and succeeds while the transaction is open. Its ending raises the epoch, so a late copy
//	              is refused, and does not open the next one
type AddRanges struct {
	Items []RangeAddition `cbor:"1,keyasint,omitempty"`
	// At is the time in Unix milliseconds by the proposer's clock. The timeout does not count from it.
	At int64 `cbor:"2,keyasint,omitempty"`
}

// RangeAddition is one item of AddRanges.
type RangeAddition struct {
	// ID is the transactional id.
	ID       string       `cbor:"1,keyasint,omitempty"`
	Producer Producer     `cbor:"2,keyasint,omitempty"`
	Ranges   []vtop.Range `cbor:"3,keyasint,omitempty"`
}

func (c *AddRanges) check(s *shape) {
	s.items(len(c.Items))
	for _, a := range c.Items {
		s.transactionalID(a.ID)
		s.must(len(a.Ranges) > 0, "the item of transactional id %q has no ranges", a.ID)
		s.transactionRanges(a.Ranges)
	}
}

func (c *AddRanges) apply(d *draft) Outcome {
	return eachItem(c.Items, func(a RangeAddition) Item {
		return Item{Refusal: d.extend(Writer{ID: a.ID, Producer: a.Producer, Implicit: true}, a.Ranges, 0, c.At)}
	})
}
