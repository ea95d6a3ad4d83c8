package fsm

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

func atSource(group string, o vtop.Offset) []SourceOffsets {
	return []SourceOffsets{{group, []GroupOffset{{Range: imported, Offset: o}}}}
}

func stageOffset(o vtop.Offset) *StageOffsets {
	return &StageOffsets{Import: "old", Groups: atSource("g", o)}
}

func moveGroup(w *world, o vtop.Offset) *MoveGroups {
	return &MoveGroups{Import: "old", Through: w.s.Index(), Groups: atSource("g", o), At: 1}
}

func finishImport(at RangeCutOver) *FinishImport {
	return &FinishImport{Import: "old", Topics: []TopicCutOver{{imported.Topic, []RangeCutOver{at}}},
		Groups: atSource("g", 9), At: 1}
}

// wantMove compares the owner of the group's offset, the staged one, and the committed one.
func (w *world) wantMove(owns bool, staged, committed vtop.Offset) {
	w.t.Helper()
	w.reload()
	got := [2]vtop.Offset{NoOffset, NoOffset}
	if o, ok := w.s.Moves().StagedAt("g", imported); ok {
		got[0] = o.Offset
	}
	if o, ok := w.s.Offset("g", imported); ok {
		got[1] = o.Offset
	}
	topic, _ := w.s.Topic(imported.Topic)
	if has := w.s.OwnsOffsets("g", topic); has != owns || got != [2]vtop.Offset{staged, committed} {
		w.t.Errorf("got %t and %v, want %t and [%d %d]", has, got, owns, staged, committed)
	}
}

func TestMoveGroups_ChangesTheOwnerOnce(t *testing.T) {
	w := importWorld(t)
	w.ok(stageOffset(1))
	w.wantMove(false, 1, NoOffset)
	for group, want := range map[string]int{"f": 0, "g": 1, "h": 0} {
		if got := slices.Collect(w.s.Moves().StagedTopics(group)); len(got) != want {
			t.Errorf("group %s has staged offsets for %v", group, got)
		}
	}
	w.ok(stageOffset(NoOffset))
	w.wantMove(false, NoOffset, NoOffset)
	late := moveGroup(w, 1)
	w.ok(moveGroup(w, 2))
	late.Replace = true
	w.ok(late)
	w.ok(stageOffset(1))
	w.wantMove(true, 2, 2)
	w.ok(moveGroup(w, 3))
	w.wantMove(true, 3, 2)
	again := moveGroup(w, 4)
	again.Replace = true
	w.ok(again)
	w.wantMove(true, 4, 4)
	back := moveGroup(w, 4)
	back.Back = true
	w.ok(back)
	w.wantMove(false, 4, NoOffset)
	w.ok(moveGroup(w, 4))
	w.ok(finishImport(RangeCutOver{}))
	w.wantMove(true, 9, 4)
	w.ok(&CancelImport{"old"})
	w.wantMove(true, NoOffset, 4)
}

func TestMoveGroups_DoesNotCoverLaterTopics(t *testing.T) {
	w := importWorld(t)
	undelete := &UndeleteTopic{ID: imported.Topic, Name: "orders",
		Deletion: w.ok(&DeleteTopic{ID: imported.Topic, Keep: true}).Index}
	w.ok(moveGroup(w, 2))
	w.ok(undelete)
	w.wantMove(false, NoOffset, NoOffset)

	w.ok(stageOffset(1))
	delayed := moveGroup(w, 2)
	w.ok(&CancelImport{"old"})
	w.refused(delayed, CodeConflict)
	w.ok(startImport())
	w.ok(importTopic(1))
	w.ok(delayed)
	w.wantMove(false, 1, NoOffset)
	w.ok(&DeleteTopic{ID: imported.Topic}) // the invariants find a staged offset that stays
}

func TestFinishImport_OpensOnlyWhatWasChecked(t *testing.T) {
	for name, change := range map[string]Command{"a new range": importTopic(1), "a cancellation": &CancelImport{"old"},
		"a stop":     updateCopy(RangeCopy{Version: 1, Stopped: "why"}),
		"a deletion": &DeleteTopic{ID: imported.Topic, Keep: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := importWorld(t)
			w.ok(change)
			w.refused(finishImport(RangeCutOver{}), CodeConflict)
		})
	}
	w := importWorld(t)
	w.refused(finishImport(RangeCutOver{3, 3}), CodeConflict)
	w.ok(finishImport(RangeCutOver{}))
	w.wantMove(true, 9, 9)
	if topic, _ := w.s.Topic(imported.Topic); topic.Source != nil || w.rng(imported).Lease.Holder != "" {
		t.Errorf("the topic is %+v, and its lease %+v", topic, w.rng(imported).Lease)
	}
	w.ok(&DeleteTopic{ID: imported.Topic})
	same, other := importTopic(0), importTopic(0)
	same.ID, other.ID, other.Source.Name = uuid(50), uuid(51), "other"
	w.refused(other, CodeConflict)
	w.ok(&StartImport{Import: startImport().Import, Resume: true})
	w.ok(other)
	w.refused(same, CodeConflict)
}

func TestFinishImport_WithoutAnImportNeedsAGap(t *testing.T) {
	w, cmd := importWorld(t), finishImport(RangeCutOver{})
	w.ok(&CancelImport{"old"})
	cmd.Import = ""
	w.refused(cmd, CodeConflict)
	cmd.Topics[0].Ranges[0].Next = 1 << 30
	w.ok(cmd)
	w.wantMove(true, NoOffset, 9)
}
