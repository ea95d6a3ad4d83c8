package fsm

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// unreadWorld has 1000 records in r0, of which group g has read 10. It returns a function that deletes records.
func unreadWorld(t *testing.T) (*world, func(start vtop.Offset, retention bool) *MoveLogStart) {
	w := groupWorld(t)
	e := w.lead("n1", 0)
	w.ok(w.segmentOf(0, 1000))
	return w, func(start vtop.Offset, retention bool) *MoveLogStart {
		return &MoveLogStart{Range: r0, Epoch: e, Start: start, Retention: retention, At: int64(start)}
	}
}

func TestMoveLogStart_NotesWhatAGroupHasNotRead(t *testing.T) {
	w, move := unreadWorld(t)
	w.s.cluster.Level = Level(feature.UnreadRecords.Level())
	commit := func(offset vtop.Offset) {
		w.ok(w.updateOf(GroupItem{Group: "g", PutOffsets: []GroupOffset{{Range: r0, Offset: offset}}}))
	}
	w.ok(move(10, true)) // all of them were read
	w.ok(move(20, true))
	w.ok(move(30, true))
	w.ok(move(30, true)) // a repeat
	w.ok(move(35, false))
	commit(50)
	w.ok(move(60, false))
	commit(-1)
	w.ok(move(70, true)) // the group has no position
	w.ok(w.updateOf(GroupItem{Group: "g", Header: &GroupHeader{Kind: GroupConsumer, Epoch: 9}}))
	w.ok(&DeleteTopic{ID: r0.Topic})
	loaded := mustLoad(t, save(t, w.s))
	g, _ := loaded.Group("g")
	want := []UnreadSpan{{"lines", 0, 10, 30, true, 20, 30, 0, false}, {"lines", 0, 30, 35, false, 35, 35, 0, false},
		{"lines", 0, 50, 60, false, 60, 60, 0, false}}
	if !slices.Equal(g.Unread, want) || !slices.Equal(g.UnreadTotals, []UnreadTotal{{"lines", 35}}) {
		t.Errorf("got %+v and %+v, want %+v", g.Unread, g.UnreadTotals, want)
	}
}

func TestMoveLogStart_KeepsTheNewestSpansAndCountsAll(t *testing.T) {
	w, move := unreadWorld(t)
	w.s.cluster.Level = Level(feature.UnreadRecords.Level())
	for i := range vtop.Offset(2 * MaxUnreadSpans) {
		w.ok(move(11+i, i%2 == 0))
	}
	g := w.group("g")
	if len(g.Unread) != MaxUnreadSpans || g.Unread[0].From != 10+MaxUnreadSpans ||
		g.UnreadTotals[0].Records != 2*MaxUnreadSpans {
		t.Errorf("%d spans from %+v, totals %+v", len(g.Unread), g.Unread[0], g.UnreadTotals)
	}
}

func TestMoveLogStart_NotesNothingBelowItsLevel(t *testing.T) {
	w, move := unreadWorld(t)
	w.s.cluster.Level = Level(feature.UnreadRecords.Level() - 1)
	cmd := move(20, true)
	w.refused(cmd, CodeLevel)
	cmd.At = 0
	if w.ok(cmd); w.group("g").Unread != nil || w.group("g").UnreadTotals != nil {
		t.Errorf("the group is %+v", w.group("g"))
	}
}

func TestMoveLogStart_EmptyOffsetsAreNoLoss(t *testing.T) {
	w, move := unreadWorld(t)
	with := func(start vtop.Offset, counts ...EmptyCount) *MoveLogStart {
		cmd := move(start, true)
		cmd.Empty = &EmptyOffsets{counts}
		return cmd
	}
	w.s.cluster.Level = Level(feature.EmptyOffsets.Level() - 1)
	w.refused(with(12, EmptyCount{10, 2}), CodeLevel)
	w.s.cluster.Level++
	for _, counts := range [][]EmptyCount{nil, {{10, 3}}, {{10, 0}}, {{-1, 1}}, {{11, 1}, {10, 2}}} {
		if _, err := Encode(with(12, counts...)); err == nil {
			t.Errorf("the counts %v are accepted", counts)
		}
	}
	w.ok(with(12, EmptyCount{9, 3})) // the group has committed after the count
	w.ok(with(14, EmptyCount{12, 2}))
	w.ok(with(20, EmptyCount{14, 3}, EmptyCount{19, 1}))
	w.ok(with(30, EmptyCount{29, 1})) // the count has not reached the group's offset
	g, want := w.group("g"), []UnreadSpan{{"lines", 0, 14, 30, true, 20, 30, 4, false}}
	if !slices.Equal(g.Unread, want) || !slices.Equal(g.UnreadTotals, []UnreadTotal{{"lines", 12}}) {
		t.Errorf("got %+v and %+v, want %+v", g.Unread, g.UnreadTotals, want)
	}
}

// A recovery gives up records that a consumer group or a share group has not read.
func TestRecoverRange_NotesWhatGroupsHaveNotRead(t *testing.T) {
	span := func(from, empty int64) []UnreadSpan {
		return []UnreadSpan{{Topic: "lines", From: vtop.Offset(from), To: 100, Recovery: true, FirstAt: 7, LastAt: 7,
			Empty: empty}}
	}
	for name, c := range map[string]struct {
		level          Level
		keep           vtop.Offset // 0 for an empty replica
		consumer, jobs []UnreadSpan
	}{
		"empty":                     {LevelMax, 0, span(40, 0), span(10, 20)},
		"from before the offset":    {LevelMax, 25, span(40, 0), span(30, 10)},
		"from after the offset":     {LevelMax, 85, span(85, 0), span(90, 0)},
		"without a loss":            {LevelMax, 100, nil, nil},
		"below the feature's level": {Level(feature.UnreadInRecoveries.Level() - 1), 0, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := shareWorld(t)
			for group, offset := range map[string]vtop.Offset{"behind": 40, "done": 100, "no position": -1} {
				w.grantSlot(group, "n1")
				w.ok(w.updateOf(GroupItem{Group: group, Header: &GroupHeader{Kind: GroupConsumer},
					PutOffsets: []GroupOffset{{Range: r0, Offset: offset}}}))
			}
			w.s.cluster.Level = c.level
			r := w.rng(r0)
			cmd := &RecoverRange{Range: r0, Empty: "n3", Config: r.ConfigVersion, Epoch: r.LastEpoch, To: 100, Reason: "lost",
				At: 7}
			if kept, _ := r.VoterOn("n3"); c.keep > 0 {
				cmd.Empty, cmd.Keep, cmd.From = "", kept.ID, c.keep
			}
			w.ok(cmd)
			w.reload()
			for group, want := range map[string][]UnreadSpan{"behind": c.consumer, "q": c.jobs,
				"done": nil, "no position": nil} {
				if got := w.group(group).Unread; !slices.Equal(got, want) {
					t.Errorf("group %s: got %+v, want %+v", group, got, want)
				}
			}
		})
	}
}
