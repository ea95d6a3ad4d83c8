package fsm

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
)

func TestCreateTopic_StartsTheGroupsOfItsPredecessorAtZero(t *testing.T) {
	for name, tc := range map[string]struct {
		remove func(*world)
		want   bool
	}{
		"deleted": {func(w *world) { w.ok(&DeleteTopic{ID: r0.Topic}) }, true},
		"hidden":  {func(w *world) { w.hide() }, true},
		"at the earlier level": {func(w *world) {
			w.s.cluster.Level = Level(feature.AwaitedTopics.Level() - 1)
			w.ok(&DeleteTopic{ID: r0.Topic})
		}, false},
		"after the group was deleted": {func(w *world) {
			w.ok(&DeleteTopic{ID: r0.Topic})
			w.ok(w.updateOf(GroupItem{Group: "q", Delete: true}))
			w.ok(w.updateOf(GroupItem{Group: "q", Header: &GroupHeader{Kind: GroupShare}}))
		}, false},
		"undeleted, and given up by the group": {func(w *world) {
			undelete := w.hide()
			undelete.Name = "lines"
			w.ok(undelete)
			w.ok(w.updateOf(GroupItem{Group: "q", Starts: []ShareStart{{r0, NoShareStart}, {rangeID(1, 1), NoShareStart}}}))
			w.ok(&DeleteTopic{ID: r0.Topic})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newQueueWorld(t)
			tc.remove(w)
			w.reload()
			w.ok(&CreateTopic{ID: uuid(9), Name: "lines", Ranges: [][]vtop.NodeName{{"n1"}, {"n2"}, {"n3"}}})
			if _, got := w.s.shares.Get("q", rangeID(9, 2)); got != tc.want || w.s.shares.Has("new") {
				t.Errorf("the reader has begun: %t, want %t; the other group: %t", got, tc.want, w.s.shares.Has("new"))
			}
			if names := w.s.shares.Awaited("q"); len(names) > 0 {
				t.Errorf("the group still awaits %q", names)
			}
		})
	}
}

func TestUpdateShares_ListsWhatWasGivenUp(t *testing.T) {
	w := shareWorld(t)
	want := func(losses ...share.Loss) {
		t.Helper()
		w.reload()
		if p, _ := w.s.shares.Get("q", r0); !slices.Equal(p.GivenUp, losses) {
			t.Errorf("got %v, want %v", p.GivenUp, losses)
		}
	}
	report := w.sharesOf(share.Run{First: 10, End: 60, Done: true})
	report.Items[0].GivenUp = share.Losses{{First: 10, End: 40, Cause: share.AtLimit}}
	w.s.cluster.Level = Level(feature.GivenUpRecords.Level() - 1)
	w.refused(report, CodeLevel)
	w.s.cluster.Level = LevelMax
	w.ok(report)
	w.ok(report)
	last := share.Loss{First: 30, End: 40, Cause: share.AtLimit}
	want(share.Loss{First: 10, End: 20, Cause: share.AtLimit}, last)

	w.ok(&MoveLogStart{Range: r0, Epoch: w.rng(r0).Lease.Epoch, Start: 25, At: 1})
	w.ok(report)
	want(last)
	if unread := w.group("q").Unread; len(unread) > 0 {
		t.Errorf("finished records count as unread: %v", unread)
	}
	w.lead("n2", 100)
	want(last)
	w.ok(w.updateOf(GroupItem{Group: "q", Starts: []ShareStart{{r0, 60}}}))
	want()
}
