package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// ImportMove says which groups and topics of an import have left its source. Section 22 of docs/internals/protocol.md
// has the rules.
type ImportMove struct {
	Import string `cbor:"1,keyasint,omitempty"`
	// Groups has a Raft index for each moved group. The move covers the topics that had joined the import by then.
	Groups map[string]uint64 `cbor:"2,keyasint,omitempty"`
	// Opened has the topics after their cut-over, by name. An entry outlives its topic, which is not copied again.
	Opened map[string]OpenedTopic `cbor:"3,keyasint,omitempty"`
	// Ignored lists the groups that may stay at the source, sorted.
	Ignored []string `cbor:"4,keyasint,omitempty"`
	// FinishedAt is when the last topic was opened, in Unix milliseconds, or 0. The import then only watches the source.
	FinishedAt int64        `cbor:"5,keyasint,omitempty"`
	Report     SourceReport `cbor:"6,keyasint,omitempty"`
}

// OpenedTopic has the ids of a topic in this cluster and at the source.
type OpenedTopic struct {
	ID       vtop.TopicID `cbor:"1,keyasint,omitempty"`
	SourceID vtop.TopicID `cbor:"2,keyasint,omitempty"`
}

// SourceReport is what an operator must still learn when the source is gone.
type SourceReport struct {
	// StagedAt is a time at which the staged offsets were those of the source, in Unix milliseconds, or 0. Except names
	// the groups for which that may not hold.
	StagedAt int64  `cbor:"1,keyasint,omitempty"`
	Except   string `cbor:"2,keyasint,omitempty"`
	// Behind describes the clients that have used the source after their move.
	Behind []SourceFinding `cbor:"3,keyasint,omitempty"`
	// Uncopied names the selected topics of which the copy lacked some or all ranges.
	Uncopied string `cbor:"4,keyasint,omitempty"`
}

// SourceFinding is one item of SourceReport.Behind, for display only.
type SourceFinding struct {
	Subject string `cbor:"1,keyasint,omitempty"`
	Message string `cbor:"2,keyasint,omitempty"`
	Hint    string `cbor:"3,keyasint,omitempty"`
}

// RangeCutOver separates the source's offsets from this cluster's.
type RangeCutOver struct {
	// Copied is the offset below which the copy was complete. No client writes below Next, which is higher if the source
	// may have had more records.
	Copied vtop.Offset `cbor:"1,keyasint,omitempty"`
	Next   vtop.Offset `cbor:"2,keyasint,omitempty"`
}

// Covers reports whether a group has moved for a closed topic of the import.
func (m ImportMove) Covers(group string, t *Topic) bool {
	through, moved := m.Groups[group]
	return moved && t.ImportIndex <= through
}

// moveTable is the part of a State for the moves of imports. Its results are shared: do not write to them.
type moveTable struct {
	byImport treeMap[string, *ImportMove]
	// staged has the offsets of the source, by topic, group and range. They don't change after their move.
	staged      tree[*RestoredOffset]
	stagedBytes int64
}

const (
	// maxStagedBytes allows about a million offsets (I13).
	maxStagedBytes = 256 << 20
	maxFindings    = 100

	recordImportMove, recordStagedOffset = 26, 27
)

var moveDomain = domain{
	create: func(s *State) {
		s.moves = moveTable{byImport: newTreeMap[string, *ImportMove](), staged: newTree(func(a, b *RestoredOffset) bool {
			return cmp.Or(compareUUID(a.Range.Topic, b.Range.Topic), cmp.Compare(a.Group, b.Group),
				cmp.Compare(a.Range.Index, b.Range.Index)) < 0
		})}
	},
	fork: func(from, to *State) {
		to.moves = moveTable{from.moves.byImport.Copy(), from.moves.staged.Copy(), from.moves.stagedBytes}
	},
	check: checkMoves,
	records: []recordKind{
		newRecordKind(recordImportMove, func(s *State) iter.Seq[*ImportMove] { return values(s.moves.byImport) },
			loadImportMove),
		newRecordKind(recordStagedOffset, func(s *State) iter.Seq[*RestoredOffset] { return all(s.moves.staged) },
			loadStagedOffset),
	},
}

// Moves returns the moves of all imports.
func (s *State) Moves() *moveTable { return &s.moves }

// Of returns the move of an import. It is empty if nothing has moved, or if the import does not exist.
func (m *moveTable) Of(name string) ImportMove {
	if found, ok := m.byImport.Get(name); ok {
		return *found
	}
	return ImportMove{Import: name}
}

// Staged iterates over the source's offsets for a topic, by group and range.
func (m *moveTable) Staged(topic vtop.TopicID) iter.Seq[*RestoredOffset] {
	return func(yield func(*RestoredOffset) bool) {
		m.staged.Ascend(offsetKey("", vtop.Range{Topic: topic}), func(o *RestoredOffset) bool {
			return o.Range.Topic == topic && yield(o)
		})
	}
}

// StagedTopics iterates over the topics for which a group has an offset at the source. It skips the other groups.
func (m *moveTable) StagedTopics(group string) iter.Seq[vtop.TopicID] {
	return func(yield func(vtop.TopicID) bool) {
		lastGroup := strings.Repeat("\xff", MaxGroupName+1)
		for o := m.seek("", vtop.TopicID{}); o != nil; o = m.seek(lastGroup, o.Range.Topic) {
			own := m.seek(group, o.Range.Topic)
			if own != nil && own.Group == group && own.Range.Topic == o.Range.Topic && !yield(o.Range.Topic) {
				return
			}
		}
	}
}

// seek returns the first staged offset from a group of a topic on, or nil.
func (m *moveTable) seek(group string, topic vtop.TopicID) (found *RestoredOffset) {
	m.staged.Ascend(offsetKey(group, vtop.Range{Topic: topic}), func(o *RestoredOffset) bool {
		found = o
		return false
	})
	return found
}

// StagedAt finds the source's offset of a group for a range.
func (m *moveTable) StagedAt(group string, r vtop.Range) (*RestoredOffset, bool) {
	return m.staged.Get(offsetKey(group, r))
}

// OwnsOffsets reports whether a group's offsets for a topic are those of this cluster, and not those of the source. An
// offset that is committed here proves an earlier move, which a cancellation or a restore has forgotten.
func (s *State) OwnsOffsets(group string, t *Topic) (owns bool) {
	if t.Source == nil || s.moves.Of(t.ImportName()).Covers(group, t) ||
		s.shares.hasTopic(group, t.ID) {
		return true
	}
	first := &groupOffset{Group: group, GroupOffset: GroupOffset{Range: vtop.Range{Topic: t.ID}}}
	s.groups.offsets.Ascend(first, func(o *groupOffset) bool {
		owns = o.Group == group && o.Range.Topic == t.ID
		return false
	})
	return owns
}

func offsetKey(group string, r vtop.Range) *RestoredOffset {
	return &RestoredOffset{group, GroupOffset{Range: r}}
}

func stagedBytes(o *RestoredOffset) int64 { return o.bytes() + int64(len(o.Group)) }

func (m *moveTable) stage(o *RestoredOffset) (replaced bool) {
	old, replaced := m.staged.Set(o)
	if m.stagedBytes += stagedBytes(o); replaced {
		m.stagedBytes -= stagedBytes(old)
	}
	return replaced
}

func (m *moveTable) unstage(key *RestoredOffset) {
	if old, ok := m.staged.Delete(key); ok {
		m.stagedBytes -= stagedBytes(old)
	}
}

func (m *moveTable) unstageTopic(topic vtop.TopicID) {
	for _, o := range slices.Collect(m.Staged(topic)) {
		m.unstage(o)
	}
}

// forget removes a move. Closed topics keep their staged offsets, for a forced cut-over.
func (m *moveTable) forget(name string) {
	for _, t := range m.Of(name).Opened { // the map order does not matter: the topics are independent
		m.unstageTopic(t.ID)
	}
	m.byImport.Delete(name)
}

// joinImport keeps the earlier moves of groups from covering a topic, because they lacked its offsets.
func joinImport(d *draft, t *Topic) {
	if t.Source != nil && feature.Enabled(feature.ImportMoves, d.s.cluster.Level) {
		t.ImportIndex = d.index
	}
}

func loadImportMove(s *State, m *ImportMove) error {
	if _, twice := s.moves.byImport.Set(m.Import, m); twice {
		return fmt.Errorf("duplicate move of import %q", m.Import)
	}
	return nil
}

func loadStagedOffset(s *State, o *RestoredOffset) error {
	if s.moves.stage(o) {
		return fmt.Errorf("duplicate staged offset of group %q for range %s", o.Group, o.Range)
	}
	return nil
}

func checkMoves(s *State) error {
	for m := range values(s.moves.byImport) {
		if _, ok := s.Import(m.Import); !ok {
			return fmt.Errorf("import %q has a move, but does not exist", m.Import)
		}
	}
	var bytes int64
	for o := range all(s.moves.staged) {
		if _, ok := s.Range(o.Range); !ok {
			return fmt.Errorf("group %q has a staged offset for unknown range %s", o.Group, o.Range)
		}
		bytes += stagedBytes(o)
	}
	if bytes != s.moves.stagedBytes {
		return fmt.Errorf("I13: the staged offsets take %d bytes, but the counter is %d", bytes, s.moves.stagedBytes)
	}
	return nil
}
