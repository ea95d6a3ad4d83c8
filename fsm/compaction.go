package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm/fsmpb"
)

// Limits of one CompactSegments (I13).
const (
	MaxCompactionInputs = 2048
	MaxCompactionMarks  = 64
)

// Compaction is the compaction state of a range.
type Compaction struct {
	// Rounds is the number of the last round that has ended, with or without a result.
	Rounds uint64
	// End is the end of the newest segment that compaction wrote. All records from there on are as they were appended.
	End vtop.Offset
	// SavedBytes is the size of all inputs so far, minus the size of their outputs.
	SavedBytes int64
	Progress   CompactionProgress
	// Last is the last round that replaced segments. A replica that missed only this round can still compute it.
	Last CompactionRound
	// Recovered is true from a recovery of the metadata until a round replaces segments. Until then, replicas may restore
	// the results of lost rounds with AdoptSegment.
	Recovered bool
}

// CompactionProgress is the result of all complete passes over a range. The next pass is planned from it.
type CompactionProgress struct {
	// Clean is the offset below which each key has at most one record.
	Clean vtop.Offset
	// Unreadable is the end of the last batch whose records could not be decoded, or 0.
	Unreadable vtop.Offset
	Marks      []CompactionMark
}

// CompactionMark says that the range has been clean below End since At, in Unix milliseconds.
type CompactionMark struct {
	End vtop.Offset
	At  int64
}

// CompactionRound has the parameters, inputs and outputs of one run of the compaction function.
type CompactionRound struct {
	// Keys are counted in [From, To). Tombstones below Horizon are removed.
	From, To, Horizon vtop.Offset
	// Steps are in order of their offsets.
	Steps []CompactionStep
}

// CompactionStep replaces the adjacent segments in [Base, End) by one segment with the same bounds.
type CompactionStep struct {
	Base, End vtop.Offset
	// Inputs are the roots of the replaced segments, in order.
	Inputs [][32]byte
	// Root and Bytes describe the output.
	Root  [32]byte
	Bytes int64
}

func putCompaction(c Compaction) *fsmpb.Compaction {
	if c.Rounds == 0 && c.End == 0 && !c.Recovered {
		return nil
	}
	return &fsmpb.Compaction{Rounds: c.Rounds, End: int64(c.End), SavedBytes: c.SavedBytes,
		Progress: putCompactionProgress(c.Progress), Last: putCompactionRound(c.Last), Recovered: c.Recovered}
}

func (r *reader) compaction(p *fsmpb.Compaction) Compaction {
	return Compaction{Rounds: p.GetRounds(), End: vtop.Offset(p.GetEnd()), SavedBytes: p.GetSavedBytes(),
		Progress: compactionProgress(p.GetProgress()), Last: r.compactionRound(p.GetLast()), Recovered: p.GetRecovered()}
}

func putCompactionProgress(c CompactionProgress) *fsmpb.CompactionProgress {
	return &fsmpb.CompactionProgress{Clean: int64(c.Clean), Unreadable: int64(c.Unreadable),
		Marks: mapSlice(c.Marks, func(m CompactionMark) *fsmpb.CompactionProgress_Mark {
			return &fsmpb.CompactionProgress_Mark{End: int64(m.End), At: m.At}
		})}
}

func compactionProgress(p *fsmpb.CompactionProgress) CompactionProgress {
	return CompactionProgress{Clean: vtop.Offset(p.GetClean()), Unreadable: vtop.Offset(p.GetUnreadable()),
		Marks: mapSlice(p.GetMarks(), func(m *fsmpb.CompactionProgress_Mark) CompactionMark {
			return CompactionMark{End: vtop.Offset(m.GetEnd()), At: m.GetAt()}
		})}
}

func putCompactionRound(c CompactionRound) *fsmpb.CompactionRound {
	return &fsmpb.CompactionRound{From: int64(c.From), To: int64(c.To), Horizon: int64(c.Horizon),
		Steps: mapSlice(c.Steps, func(s CompactionStep) *fsmpb.CompactionRound_Step {
			return &fsmpb.CompactionRound_Step{Base: int64(s.Base), End: int64(s.End), Root: s.Root[:], Bytes: s.Bytes,
				Inputs: mapSlice(s.Inputs, func(root [32]byte) []byte { return root[:] })}
		})}
}

func (r *reader) compactionRound(p *fsmpb.CompactionRound) CompactionRound {
	return CompactionRound{
		From: vtop.Offset(p.GetFrom()), To: vtop.Offset(p.GetTo()), Horizon: vtop.Offset(p.GetHorizon()),
		Steps: mapSlice(p.GetSteps(), func(s *fsmpb.CompactionRound_Step) CompactionStep {
			return CompactionStep{Base: vtop.Offset(s.GetBase()), End: vtop.Offset(s.GetEnd()), Root: r.root(s.GetRoot()),
				Bytes: s.GetBytes(), Inputs: mapSlice(s.GetInputs(), r.root)}
		})}
}
