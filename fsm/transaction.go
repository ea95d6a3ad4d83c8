package fsm

import (
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// The objects of transactions. One Raft entry decides a transaction and commits its offsets. It turns the transaction's
// ranges into due markers, and the leader of each range writes its own marker. Like everything in a State, the objects
// are immutable once it is published, including their slices.

// Limits of transactions (I13). A change that exceeds one is refused with CodeLimit. An ending never is.
const (
	// MaxTransactionalIDs is the number of ids that are kept. A new one replaces the id that has been idle longest.
	MaxTransactionalIDs = 200_000
	// MaxTransactionalID is the longest transactional id in bytes.
	MaxTransactionalID = 1024
	// MaxTransactionRanges limits the ranges of one transaction.
	MaxTransactionRanges = 10_000
	// MaxUnmarkedRanges limits the ranges of all open transactions and all due markers together.
	MaxUnmarkedRanges = 1_000_000
	// MaxProducerEpoch is the highest epoch that a producer gets. The one above it is reserved for its last marker.
	MaxProducerEpoch = math.MaxInt16 - 1
)

// TransactionSlot returns the coordinator slot of a transactional id.
func TransactionSlot(id string) Slot { return GroupSlot(id) }

// Producer is a producer id with one of its epochs. The zero value is no producer: ids begin at 1.
type Producer struct {
	ID    int64 `cbor:"1,keyasint,omitempty"`
	Epoch int16 `cbor:"2,keyasint,omitempty"`
}

// Transaction is a transactional id with its producer, and its open or last transaction.
type Transaction struct {
	ID string `cbor:"1,keyasint,omitempty"`
	// Producer is the only one that may write. All earlier ones are fenced.
	Producer Producer `cbor:"2,keyasint,omitempty"`
	// Previous is what the same client had before the epoch last rose. With it, a client that has missed the change may
	// ask for Producer (KIP-360). It is zero if another client has taken the id.
	Previous  Producer `cbor:"3,keyasint,omitempty"`
	TimeoutMS int32    `cbor:"4,keyasint,omitempty"`
	// Number counts the transactions of the id, including the open one.
	Number uint64 `cbor:"5,keyasint,omitempty"`
	// Open is nil between transactions.
	Open *OpenTransaction `cbor:"6,keyasint,omitempty"`
	// Last is zero while a transaction is open, and before the first ending after InitProducerId.
	Last Ending `cbor:"7,keyasint,omitempty"`
	// UsedAt is the time of the last change in Unix milliseconds, from which the id expires. Index is its Raft index.
	UsedAt int64  `cbor:"8,keyasint,omitempty"`
	Index  uint64 `cbor:"9,keyasint,omitempty"`
}

// KafkaState returns Kafka's name for the state of an id. Its other states last only until the markers are written,
// which no request waits for in vtop.
func (t *Transaction) KafkaState() string {
	switch {
	case t.Open != nil:
		return "Ongoing"
	case t.Last == Ending{}:
		return "Empty"
	case t.Last.Commit:
		return "CompleteCommit"
	}
	return "CompleteAbort"
}

// OpenTransaction is a transaction that has not been decided. State.PendingOffsetsOf returns its offsets.
type OpenTransaction struct {
	// Ranges are in order.
	Ranges []vtop.Range `cbor:"1,keyasint,omitempty"`
	// GroupSlots has the bit 1<<slot for each slot whose groups the transaction may commit offsets for.
	GroupSlots uint64 `cbor:"2,keyasint,omitempty"`
	// Implicit says that the client has only written to the transaction, and never asked to add anything (KIP-890). Such a
	// client's late write would open the next transaction, so every ending raises the epoch.
	Implicit bool `cbor:"3,keyasint,omitempty"`
	// Index is the Raft index of the opening. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"4,keyasint,omitempty"`
	At    int64  `cbor:"5,keyasint,omitempty"`
	// SharesEpoch says that an earlier transaction had the same producer epoch. For an implicit transaction, that is the
	// case once, when its client changes from the first generation to the second.
	SharesEpoch bool `cbor:"6,keyasint,omitempty"`
}

// Has reports whether a range is part of the transaction.
func (o *OpenTransaction) Has(r vtop.Range) bool {
	_, found := slices.BinarySearchFunc(o.Ranges, r, vtop.Range.Compare)
	return found
}

// HasSlot reports whether the transaction may commit offsets for the groups of a slot.
func (o *OpenTransaction) HasSlot(slot Slot) bool { return o.GroupSlots&(1<<slot) != 0 }

// Ending is the decision about a transaction. A client that repeats its request gets the same answer from it.
type Ending struct {
	// Producer wrote the transaction. Next continues after it, and is the same unless the ending raised the epoch.
	Producer Producer `cbor:"1,keyasint,omitempty"`
	Next     Producer `cbor:"2,keyasint,omitempty"`
	Commit   bool     `cbor:"3,keyasint,omitempty"`
	// Forced says that the client did not ask for it: the cause was a timeout, an operator or a recovery.
	Forced bool `cbor:"4,keyasint,omitempty"`
}

// DueMarker is a marker that a range's log must get, and that the floor is not known to cover yet.
type DueMarker struct {
	Range      vtop.Range `cbor:"1,keyasint,omitempty"`
	ProducerID int64      `cbor:"2,keyasint,omitempty"`
	// Number is that of the transaction, from 1. It rises with each transaction of a producer id.
	Number uint64 `cbor:"3,keyasint,omitempty"`
	// Epoch is the producer epoch to write into the marker: that of the transaction's batches, or one more if the ending
	// raised it.
	Epoch  int16 `cbor:"4,keyasint,omitempty"`
	Commit bool  `cbor:"5,keyasint,omitempty"`
	// Index is the Raft index of the decision: see FloorReport.Marked.
	Index uint64 `cbor:"6,keyasint,omitempty"`
}

// MarkerNumber returns a transaction's number as a marker stores it, in Kafka's field for the coordinator epoch.
func MarkerNumber(number uint64) int32 { return int32(number & math.MaxInt32) }

// PendingOffset is an offset that becomes a group's committed offset if an open transaction commits.
type PendingOffset struct {
	// Transaction is the transactional id.
	Transaction string `cbor:"1,keyasint,omitempty"`
	Group       string `cbor:"2,keyasint,omitempty"`
	GroupOffset `cbor:"3,keyasint,omitempty"`
	// Order rises among the pending offsets of one group and range. The offset that was sent last wins, in whichever
	// order the transactions commit.
	Order uint64 `cbor:"4,keyasint,omitempty"`
}

// AbortSpansBelow returns the offset below which a span that is still open in the range's log must be aborted, whatever
// the state says about its producer. It is 0 unless a recovery has lowered the floor. Markers that were no longer due
// may have been lost then, and the producer's next marker would decide such a span, too.
func (r *Range) AbortSpansBelow() vtop.Offset {
	for _, lost := range slices.Backward(r.LostOffsets) {
		if lost.Floor > lost.From {
			return lost.From
		}
	}
	return 0
}
