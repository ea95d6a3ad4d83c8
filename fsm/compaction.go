package fsm

import "github.com/vtop-log/vtop"

// Limits of one CompactSegments (I13).
const (
	MaxCompactionInputs = 2048
	MaxCompactionMarks  = 64
)

// Compaction is the compaction state of a range.
type Compaction struct {
	// Rounds is the number of the last round that has ended, with or without a result.
	Rounds uint64 `cbor:"1,keyasint,omitempty"`
	// End is the end of the newest segment that compaction wrote. All records from there on are as they were appended.
	End vtop.Offset `cbor:"2,keyasint,omitempty"`
	// SavedBytes is the size of all inputs so far, minus the size of their outputs.
	SavedBytes int64              `cbor:"3,keyasint,omitempty"`
	Progress   CompactionProgress `cbor:"4,keyasint,omitempty"`
	// Last is the last round that replaced segments. A replica that missed only this round can still compute it.
	Last CompactionRound `cbor:"5,keyasint,omitempty"`
	// Recovered is true from a recovery of the metadata until a round replaces segments. Until then, replicas may restore
	// the results of lost rounds with AdoptSegment.
	Recovered bool `cbor:"6,keyasint,omitempty"`
}

// CompactionProgress is the result of all complete passes over a range. The next pass is planned from it.
type CompactionProgress struct {
	// Clean is the offset below which each key has at most one record.
	Clean vtop.Offset `cbor:"1,keyasint,omitempty"`
	// Unreadable is the end of the last batch whose records could not be decoded, or 0.
	Unreadable vtop.Offset      `cbor:"2,keyasint,omitempty"`
	Marks      []CompactionMark `cbor:"3,keyasint,omitempty"`
}

// CompactionMark says that the range has been clean below End since At, in Unix milliseconds.
type CompactionMark struct {
	End vtop.Offset `cbor:"1,keyasint,omitempty"`
	At  int64       `cbor:"2,keyasint,omitempty"`
}

// CompactionRound has the parameters, inputs and outputs of one run of the compaction function.
type CompactionRound struct {
	// Keys are counted in [From, To). Tombstones below Horizon are removed.
	From    vtop.Offset `cbor:"1,keyasint,omitempty"`
	To      vtop.Offset `cbor:"2,keyasint,omitempty"`
	Horizon vtop.Offset `cbor:"3,keyasint,omitempty"`
	// Steps are in order of their offsets.
	Steps []CompactionStep `cbor:"4,keyasint,omitempty"`
}

// CompactionStep replaces the adjacent segments in [Base, End) by one segment with the same bounds.
type CompactionStep struct {
	Base vtop.Offset `cbor:"1,keyasint,omitempty"`
	End  vtop.Offset `cbor:"2,keyasint,omitempty"`
	// Inputs are the roots of the replaced segments, in order.
	Inputs [][32]byte `cbor:"3,keyasint,omitempty"`
	// Root and Bytes describe the output.
	Root  [32]byte `cbor:"4,keyasint,omitempty"`
	Bytes int64    `cbor:"5,keyasint,omitempty"`
}
