// Package remains describes the part of a replica's log from which a range can continue, also if the replica is lost.
package remains

import (
	"strings"

	"github.com/vtop-log/vtop"
)

// JournalLost begins the reason of a replica that was lost together with its node's write journal. All releases with a
// write journal use these words.
const JournalLost = "the write journal was lost"

// Ask is what the metadata says about a replica.
type Ask struct {
	Range   vtop.Range
	Replica vtop.ReplicaID
	// Lost is the reason why the replica counts as lost, or empty.
	Lost                   string
	LogStart, CatalogueEnd vtop.Offset
	Epochs                 vtop.EpochTable
}

// Valid reports whether the records of an epoch in [from, to) belong to the range's history (I8).
func (a Ask) Valid(epoch vtop.Epoch, from, to vtop.Offset) bool {
	_, diverges := a.Epochs.Cut([]vtop.EpochRun{{Epoch: epoch, Start: from}}, to)
	return !diverges
}

// Superseded reports whether a later epoch has replaced an epoch at an offset. Such records were never committed.
func (a Ask) Superseded(epoch vtop.Epoch, at vtop.Offset) bool {
	owner, known := a.Epochs.At(at)
	return known && owner > epoch
}

// OnlyJournalLost reports whether nothing puts the replica's own files in doubt.
func (a Ask) OnlyJournalLost() bool { return strings.Contains(a.Lost, JournalLost) }

// Prefix is the valid beginning of a replica's log. It ends before the first record that is missing, damaged or
// divergent. A damaged sealed segment does not end it if valid records follow.
type Prefix struct {
	End vtop.Offset
	// LastEpoch is the epoch of the last record, or vtop.NoEpoch.
	LastEpoch vtop.Epoch
	// Reached is above all records that the replica is known to have had, and at least End.
	Reached vtop.Offset
	// Synced is the offset below which the replica is known to have synced its records. It is at most Reached.
	Synced vtop.Offset
	// Bounded is true if it is proven that the replica has acknowledged nothing above both Reached and the catalogue.
	Bounded bool
	// HasMore is true if the replica's files, or those that were set aside from the write journal, have data after End
	// that may have been committed.
	HasMore bool
	// Holes are the sealed segments below End that are known to be damaged or missing.
	Holes []Span
	// ForgetsProducers is true if the saved state of the producers is gone, and the records cannot replace it.
	ForgetsProducers bool
}

// Span is the offsets in [From, To).
type Span struct{ From, To vtop.Offset }
