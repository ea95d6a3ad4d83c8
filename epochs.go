package vtop

import "fmt"

// EpochStart is one entry of an epoch table: the leader of Epoch appended its first record at offset Start.
type EpochStart struct {
	Epoch Epoch  `cbor:"1,keyasint,omitempty"`
	Start Offset `cbor:"2,keyasint,omitempty"`
}

// EpochTable is the history of a range in the state machine: every epoch that has served and still owns offsets.
// Epochs and starts both rise strictly. An entry owns the offsets from its own start to the start of the next entry;
// the last entry owns all offsets above its start.
//
// It decides which records are valid (I8): a record of epoch e at offset o is valid if, and only if, e owns o. It
// replaces Raft's no-op entry and log matching; docs/internals/protocol.md proves this. The idea is that of Kafka's
// leader epoch cache (KIP-101, KIP-279), but here the nodes agree on one table, instead of each replica keeping its
// own.
//
// A table is never changed: With and Trim return a new one.
type EpochTable []EpochStart

// With returns the table after epoch has started at offset start. It removes all entries that start at or above start.
// Such entries exist because a later leader may not have seen the last records of an earlier one, and then starts at a
// lower offset. So an epoch ends at the *lowest* start of any later epoch. The new epoch must be higher than the last
// one.
func (t EpochTable) With(epoch Epoch, start Offset) (EpochTable, error) {
	if n := len(t); n > 0 && epoch <= t[n-1].Epoch {
		return nil, fmt.Errorf("cannot add epoch %d at offset %d: the epoch table already ends with epoch %d", epoch, start,
			t[n-1].Epoch)
	}
	keep := len(t)
	for keep > 0 && t[keep-1].Start >= start {
		keep--
	}
	out := make(EpochTable, 0, keep+1)
	out = append(out, t[:keep]...)
	return append(out, EpochStart{epoch, start}), nil
}

// Trim returns the table without the entries that end at or below logStart. The entry that owns logStart stays, also
// if it starts below it.
func (t EpochTable) Trim(logStart Offset) EpochTable {
	drop := 0
	for drop+1 < len(t) && t[drop+1].Start <= logStart {
		drop++
	}
	if drop == 0 {
		return t
	}
	return append(EpochTable(nil), t[drop:]...)
}

// Last returns the newest entry; ok is false if no epoch has ever started.
func (t EpochTable) Last() (last EpochStart, ok bool) {
	if len(t) == 0 {
		return EpochStart{}, false
	}
	return t[len(t)-1], true
}

// Span returns the offsets [start, end) that epoch owns. bounded is false for the newest epoch, which has no end yet.
// ok is false if the epoch is not in the table.
func (t EpochTable) Span(epoch Epoch) (start, end Offset, bounded, ok bool) {
	for i, e := range t {
		if e.Epoch != epoch {
			continue
		}
		if i+1 < len(t) {
			return e.Start, t[i+1].Start, true, true
		}
		return e.Start, 0, false, true
	}
	return 0, 0, false, false
}

// At returns the epoch that owns offset o; ok is false below the first entry.
func (t EpochTable) At(o Offset) (epoch Epoch, ok bool) {
	for i := len(t) - 1; i >= 0; i-- {
		if t[i].Start <= o {
			return t[i].Epoch, true
		}
	}
	return NoEpoch, false
}

// End answers a consumer that asks where an epoch ended, in a log that spans logStart to logEnd. The result has the
// largest epoch in the table that is at most epoch, and the start of the next entry, or logEnd for the last entry.
//
// An epoch below the first entry had no records, or they were deleted. As in Kafka, it keeps its number and ends where
// the remaining records begin. Both values are -1 only for a negative epoch or an empty table: a consumer that
// receives -1 gives up its position.
func (t EpochTable) End(epoch Epoch, logStart, logEnd Offset) EpochOffset {
	if epoch < 0 || len(t) == 0 {
		return EpochOffset{Epoch: -1, Offset: -1}
	}
	end := logEnd
	for i := len(t) - 1; i >= 0; i-- {
		if t[i].Epoch <= epoch {
			return EpochOffset{Epoch: t[i].Epoch, Offset: end}
		}
		end = max(t[i].Start, logStart)
	}
	return EpochOffset{Epoch: epoch, Offset: end}
}

// EpochRun is a part of a local log in which all records have the same epoch: from Start up to the next run or the log
// end. If Epoch is NoEpoch, the records are missing on this replica, so their epochs are not known: this is a hole
// until a repair fills it.
type EpochRun struct {
	Epoch Epoch
	Start Offset
}

// Cut compares a local log, given as its runs and its end, with the table. It returns the lowest offset at which the
// table proves that the log diverges; ok is false if nothing has to be cut. Records below the first entry of the table
// are never cut, because nothing is known about them (I8). Two duties of the caller: its state must have every epoch
// of the log, started or superseded; and if the cut is below the committed floor, it must quarantine the replica
// instead.
func (t EpochTable) Cut(runs []EpochRun, end Offset) (cut Offset, ok bool) {
	if len(t) == 0 {
		return 0, false
	}
	for i, run := range runs {
		from, to := max(run.Start, t[0].Start), end
		if i+1 < len(runs) {
			to = runs[i+1].Start
		}
		if from >= to || run.Epoch == NoEpoch { // records of unknown epoch prove nothing
			continue
		}
		start, spanEnd, bounded, known := t.Span(run.Epoch)
		switch {
		case !known || from < start || (bounded && from >= spanEnd):
			return from, true
		case bounded && to > spanEnd:
			return spanEnd, true
		}
	}
	return 0, false
}
