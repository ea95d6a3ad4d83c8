package fsm

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// gapWorld has 200 records in r0, of which group g has read 10. Its recoveries are at the time 7, so a gap ends at 7000.
func gapWorld(t *testing.T) *world {
	w := groupWorld(t)
	w.s.cluster.Level = Level(feature.OffsetGaps.Level())
	w.lead("n1", 0)
	w.report(200, 200)
	return w
}

func (w *world) wantGaps(id vtop.Range, offsets ...vtop.Offset) {
	w.t.Helper()
	var got []vtop.Offset
	r, _ := mustLoad(w.t, save(w.t, w.s)).Range(id)
	for _, g := range r.AllGaps() {
		got = append(got, g.From, g.To)
	}
	if !slices.Equal(got, offsets) {
		w.t.Errorf("the gaps are %v, want %v", r.AllGaps(), offsets)
	}
}

func TestRecoverRange_TheNextEpochSaysWhereTheGapBegins(t *testing.T) {
	w := gapWorld(t)
	w.ok(w.recoverOf("n3", 100, 200))
	w.wantGaps(r0, 7000, 7000)
	w.lead("n3", 120) // the log is longer than was measured
	w.wantGaps(r0, 120, 7000)
	w.lead("n3", 7000)
	w.report(7050, 7050)
	w.ok(w.recoverOf("n3", 7010, 7050)) // the clock is behind
	w.lead("n3", 7010)
	w.wantGaps(r0, 120, 7000, 7010, 7050+gap.Fallback)
}

func TestRecoverRange_LeavesNoGapBelowItsLevel(t *testing.T) {
	w := gapWorld(t)
	w.s.cluster.Level--
	w.ok(w.recoverOf("n3", 100, 200))
	w.lead("n3", 100)
	w.wantGaps(r0)
}

func TestRecoverRange_LeavesNoGapAfterACompleteReplica(t *testing.T) {
	w := gapWorld(t)
	cmd := w.recoverOf("n3", 200, 200)
	cmd.Complete = true
	w.ok(cmd)
	w.lead("n3", 200)
	w.wantGaps(r0)
}

func TestRecoverRange_WhatEmptyGivesUpIsAGap(t *testing.T) {
	w := gapWorld(t)
	cmd := w.recoverOf("n3", 0, 200)
	cmd.Keep, cmd.Empty = 0, "n5"
	w.ok(cmd)
	w.lead("n5", 200)
	w.wantGaps(r0, 0, 200, 200, 7000)
	if unread := w.group("g").UnreadTotals; !slices.Equal(unread, []UnreadTotal{{"lines", 190}}) {
		t.Errorf("never read: %v", unread)
	}
}

// The disk may be older than the metadata that was lost, even if it seems to have a majority of a range.
func TestRecover_EveryRangeGetsAGap(t *testing.T) {
	for _, others := range [][]vtop.NodeName{nil, {"n2"}} {
		w := gapWorld(t)
		w.recoverFrom("n3", 200, others...)
		w.wantGaps(r0, 7000, 7000)
	}
}

func TestMoveLogStart_AGapIsNoLoss(t *testing.T) {
	w := gapWorld(t)
	w.ok(w.recoverOf("n3", 200, 200))
	e := w.lead("n3", 200)
	w.report(7010, 7010)
	w.ok(&MoveLogStart{Range: r0, Epoch: e, Start: 7000})
	w.wantGaps(r0, 200, 7000)
	w.ok(&MoveLogStart{Range: r0, Epoch: e, Start: 7005})
	w.wantGaps(r0)
	if unread := w.group("g").UnreadTotals; !slices.Equal(unread, []UnreadTotal{{"lines", 195}}) {
		t.Errorf("never read: %v", unread)
	}
}

func TestFinishRestore_AnImportedTopicGetsNoGap(t *testing.T) {
	for source, want := range map[*TopicSource][]vtop.Offset{
		nil: {9_000_000, 9_000_000}, {"old", "kafka", "back", uuid(4), nil}: nil,
	} {
		w, begin, load := gapWorld(t), beginRestore(), loadRestore()
		begin.Topics[0].Gap, load.Part.Topics[0].Source = true, source
		w.ok(begin)
		w.ok(load)
		w.ok(finishRestore())
		w.wantGaps(restored, want...)
	}
}
