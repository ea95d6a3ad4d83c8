package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
)

// someProgress has finished the offsets below 10, from 20 to 29 and from 80 to 89.
var someProgress = share.Progress{Start: 10, Runs: []share.Run{{First: 10, End: 12, Deliveries: 2},
	{First: 20, End: 30, Done: true}, {First: 80, End: 90, Done: true}}}

// shareWorld has 100 records in r0, and the share group q with someProgress.
func shareWorld(t *testing.T) *world {
	w := newWorld(t)
	w.s.cluster.Level = LevelMax
	w.grantSlot("q", "n1")
	w.ok(w.updateOf(GroupItem{Group: "q", Header: &GroupHeader{Kind: GroupShare}}))
	e := w.lead("n1", 0)
	w.report(100, 100)
	w.ok(&UpdateShares{[]ShareUpdate{{Group: "q", Range: r0, Epoch: e, Start: 10}}})
	w.ok(w.sharesOf(someProgress.Runs...))
	return w
}

func (w *world) sharesOf(runs ...share.Run) *UpdateShares {
	p, _ := w.s.Shares().Get("q", r0)
	return &UpdateShares{[]ShareUpdate{{Group: "q", Range: r0, Epoch: w.rng(r0).Lease.Epoch, ShareEpoch: p.Epoch,
		Runs: runs}}}
}

func (w *world) wantProgress(group string, r vtop.Range, want share.Progress) {
	w.t.Helper()
	w.reload()
	if got, ok := w.s.Shares().Get(group, r); !ok || !reflect.DeepEqual(got.Progress, want) {
		w.t.Errorf("the progress is %+v, want %+v", got, want)
	}
}

func TestUpdateShares_IsFenced(t *testing.T) {
	w := shareWorld(t)
	late, e := w.sharesOf(share.Run{First: 10, End: 20, Done: true}), w.rng(r0).Lease.Epoch
	begin := &UpdateShares{[]ShareUpdate{{Group: "q", Range: r0, Epoch: e, Start: 100}}}
	w.ok(begin) // a second first start changes nothing
	w.wantProgress("q", r0, someProgress)

	w.ok(w.updateOf(GroupItem{Group: "q", Delete: true}))
	w.refused(late, CodeStaleEpoch)
	w.refused(begin, CodeUnknownGroup)
	w.ok(w.updateOf(GroupItem{Group: "q", Header: &GroupHeader{Kind: GroupShare}}))
	begin.Items[0].Start = 0
	w.ok(begin)
	w.refused(late, CodeStaleEpoch)

	late = w.sharesOf(share.Run{First: 0, End: 20, Done: true})
	w.lead("n2", 100)
	w.refused(late, CodeStaleEpoch)
	w.wantProgress("q", r0, share.Progress{})
}

func TestShareGroups_NeedTheirLevel(t *testing.T) {
	w := newWorld(t)
	w.s.cluster.Level = Level(feature.ShareGroups.Level() - 1)
	w.grantSlot("q", "n1")
	w.refused(w.updateOf(GroupItem{Group: "q", Header: &GroupHeader{Kind: GroupShare}}), CodeLevel)
}

func TestCreateRanges_StartsShareGroupsAtZero(t *testing.T) {
	w := shareWorld(t)
	w.ok(&CreateRanges{Topic: r0.Topic, Expected: 2, Ranges: [][]vtop.NodeName{{"n1"}, {"n2"}}})
	w.wantProgress("q", rangeID(1, 2), share.Progress{})
	w.wantProgress("q", rangeID(1, 3), share.Progress{})
}

func TestImportTopic_StartsShareGroupsAtZeroInNewRanges(t *testing.T) {
	w := importWorld(t)
	w.s.cluster.Level = LevelMax
	move := moveGroup(w, 2)
	move.Groups[0].Offsets[0].Share = true
	w.ok(move)
	w.ok(importTopic(1))
	w.wantProgress("g", vtop.Range{Topic: imported.Topic, Index: 1}, share.Progress{})
}

func TestUpdateShares_TheFirstStartCoversAllRangesOfItsTopic(t *testing.T) {
	for latest, want := range map[bool]vtop.Offset{false: 0, true: 100} {
		w := shareWorld(t)
		w.grantSlot("new", "n1")
		w.ok(w.updateOf(GroupItem{Group: "new", Header: &GroupHeader{Kind: GroupShare}}))
		other := rangeID(1, 1)
		e := w.ok(&GrantLeases{Items: []Grant{{Range: other, Holder: "n1", Incarnation: 1}}}).Items[0].Epoch
		w.ok(&StartEpochs{Items: []EpochStart{{Range: other, Epoch: e}}})
		w.ok(&UpdateShares{[]ShareUpdate{{Group: "new", Range: other, Epoch: e, Latest: latest, At: 7}}})
		w.wantProgress("new", r0, share.Progress{Start: want})
		for _, start := range []vtop.Offset{101, 102} {
			w.ok(&UpdateShares{[]ShareUpdate{{Group: "new", Range: r0, Epoch: w.rng(r0).Lease.Epoch, Start: start}}})
			w.wantProgress("new", r0, share.Progress{Start: 101})
		}
	}
}

// newQueueWorld is shareWorld with the share group "new", which has no progress.
func newQueueWorld(t *testing.T) *world {
	w := shareWorld(t)
	w.grantSlot("new", "n1")
	w.ok(w.updateOf(GroupItem{Group: "new", Header: &GroupHeader{Kind: GroupShare}}))
	return w
}

func (w *world) beginOf(group string, offsets ...vtop.Offset) *BeginShares {
	return &BeginShares{Group: group, Topics: []TopicStart{{r0.Topic, offsets}}, Seen: w.s.Index()}
}

func TestBeginShares_NoLaterCommandMovesAStart(t *testing.T) {
	w := newQueueWorld(t)
	w.ok(w.beginOf("new", 120))
	w.ok(w.beginOf("new", 130, 5))
	w.ok(&UpdateShares{[]ShareUpdate{{Group: "new", Range: r0, Epoch: w.rng(r0).Lease.Epoch, Start: 140}}})
	w.wantProgress("new", r0, share.Progress{Start: 120})
	w.wantProgress("new", rangeID(1, 1), share.Progress{})

	w.ok(w.beginOf("q", 120))
	w.wantProgress("q", r0, someProgress)
	w.refused(w.beginOf("absent", 120), CodeUnknownGroup)
}

func TestBeginShares_DoesNotTrustTheOffsetOfAnEarlierLease(t *testing.T) {
	w := newQueueWorld(t)
	late := w.beginOf("new", 120)
	w.lead("n2", 100)
	w.ok(late)
	w.wantProgress("new", r0, share.Progress{Start: 100})
}

func TestBeginShares_NeedsItsLevelAndMemory(t *testing.T) {
	w := newQueueWorld(t)
	w.s.cluster.Level = Level(feature.FixedStarts.Level() - 1)
	w.refused(w.beginOf("new"), CodeLevel)
	w.s.cluster.Level, w.s.shares.bytes = LevelMax, MaxGroupState
	if _, outs := w.s.Apply(w.s.Index()+1, w.beginOf("new")); outs[0].Refusal == nil || outs[0].Refusal.Code != CodeLimit {
		t.Errorf("got %+v at the memory limit, want CodeLimit", outs[0])
	}
}

func TestCreateTopic_StartsItsSubscribersAtZero(t *testing.T) {
	subscription := []byte("\x0a\x05other\x0a\x04jobs")
	for name, tc := range map[string]struct {
		kind         GroupKind
		level        Level
		topic        string
		inPart, want bool
	}{
		"a subscriber":         {GroupShare, LevelMax, "jobs", false, true},
		"with a shared list":   {GroupShare, LevelMax, "jobs", true, true},
		"another name":         {GroupShare, LevelMax, "job", false, false},
		"a consumer group":     {GroupConsumer, LevelMax, "jobs", false, false},
		"at the earlier level": {GroupShare, Level(feature.FixedStarts.Level() - 1), "jobs", false, false},
	} {
		w := newWorld(t)
		w.s.cluster.Level = tc.level
		w.grantSlot("q", "n1")
		item := GroupItem{Group: "q", Header: &GroupHeader{Kind: tc.kind},
			PutMembers: []GroupMember{{ID: "m", Subscription: subscription}}}
		if tc.inPart {
			w.s.ShareParts(&item, func(all []byte) [][]byte { return [][]byte{all} })
		}
		w.ok(w.updateOf(item))
		w.ok(&CreateTopic{ID: uuid(9), Name: tc.topic, Ranges: [][]vtop.NodeName{{"n1"}, {"n2"}}})
		if _, got := w.s.shares.Get("q", rangeID(9, 1)); got != tc.want {
			t.Errorf("%s: the group has begun: %t, want %t", name, got, tc.want)
		}
	}
}

func TestShares_SurviveTheSweepAndAnUndelete(t *testing.T) {
	w := shareWorld(t)
	undelete := w.hide()
	w.refused(w.updateOf(GroupItem{Group: "q", Delete: true, Unused: true}), CodeConflict)
	w.ok(undelete)
	w.wantProgress("q", r0, someProgress)
	if w.ok(&DeleteTopic{ID: r0.Topic}); len(slices.Collect(w.s.shares.Of("q"))) > 0 {
		t.Error("the progress has outlived its topic")
	}
	w.refused(w.updateOf(GroupItem{Group: "q", Delete: true, Unused: true}), CodeConflict) // it awaits the topic
	if w.ok(w.updateOf(GroupItem{Group: "q", Delete: true})); w.s.GroupBytes() != 0 {
		t.Errorf("no group is left, but they take %d bytes", w.s.GroupBytes())
	}
}

func TestShares_ForgetOffsetsThatAreUsedAgain(t *testing.T) {
	for end, want := range map[vtop.Offset]share.Progress{5: {Start: 5}, 25: someProgress.Below(25), 95: someProgress} {
		for name, lose := range map[string]func(w *world){
			"vtopd recover": func(w *world) { w.recoverFrom("n3", end) },
			"range recover": func(w *world) {
				r := w.rng(r0)
				kept, _ := r.VoterOn("n3")
				w.ok(&RecoverRange{Range: r0, Keep: kept.ID, Config: r.ConfigVersion, Epoch: r.LastEpoch, From: end, To: 100,
					Reason: "lost"})
			},
		} {
			t.Run(name, func(t *testing.T) {
				w := shareWorld(t)
				lose(w)
				w.lead("n3", end)
				w.wantProgress("q", r0, want)
			})
		}
	}
}

func TestMoveLogStart_CountsWhatAShareGroupHasNotFinished(t *testing.T) {
	w := shareWorld(t)
	late := w.sharesOf(share.Run{First: 10, End: 50, Done: true})
	move := &MoveLogStart{Range: r0, Epoch: w.rng(r0).Lease.Epoch, Start: 25, At: 1}
	w.ok(move)
	w.wantProgress("q", r0, share.Progress{Start: 30, Runs: someProgress.Runs[2:]})
	w.ok(late) // a deletion does not fence the leader
	move.Start, move.Empty = 100, &EmptyOffsets{[]EmptyCount{{From: 90, Count: 4}}}
	w.ok(move)
	w.wantProgress("q", r0, share.Progress{Start: 100})
	if got, want := w.group("q").UnreadTotals, []UnreadTotal{{"lines", 10 + 30 + 6}}; !slices.Equal(got, want) {
		t.Errorf("unread: got %v, want %v", got, want)
	}
}

func TestTierSegments_LeavesTheProgressOfShareGroups(t *testing.T) {
	w := tieredWorld(t)
	w.s.cluster.Level = LevelMax
	w.grantSlot("q", "n1")
	w.ok(w.updateOf(GroupItem{Group: "q", Header: &GroupHeader{Kind: GroupShare}}))
	r := w.rng(tierRange)
	if r.LogStart == r.Start() {
		t.Fatalf("nothing is tiered: %+v", r)
	}
	w.ok(&UpdateShares{[]ShareUpdate{{Group: "q", Range: tierRange, Epoch: r.Lease.Epoch, Start: r.Start()}}})
	w.wantProgress("q", tierRange, share.Progress{Start: r.Start()})
}

func TestFinishRestore_BringsTheProgressOfShareGroups(t *testing.T) {
	w := backupWorld(t)
	w.s.cluster.Level = LevelMax
	load := loadRestore()
	load.Part.Shares = []ShareProgress{{Group: "q", Range: restored, Progress: someProgress},
		{Group: "g", Range: restored, Progress: someProgress}}
	w.ok(beginRestore())
	w.ok(load)
	w.ok(finishRestore())
	w.wantProgress("q", restored, someProgress)
	w.wantProgress("g", restored, someProgress)
	if q, g := w.group("q").Kind, w.group("g").Kind; q != GroupShare || g != GroupClassic {
		t.Errorf("the kinds are %s and %s, want share for a new group, and classic for the one with offsets", q, g)
	}
}

func TestMoveGroups_HandsOverTheStartOfAShareGroup(t *testing.T) {
	w := importWorld(t)
	w.s.cluster.Level = LevelMax
	move := func(start vtop.Offset) *MoveGroups {
		cmd := moveGroup(w, start)
		cmd.Groups[0].Offsets[0].Share = true
		return cmd
	}
	w.ok(move(2))
	w.ok(move(3))
	w.wantProgress("g", imported, share.Progress{Start: 2})
	w.wantMove(true, 3, NoOffset)
	back := move(3)
	back.Back = true
	w.ok(back)
	topic, _ := w.s.Topic(imported.Topic)
	if w.s.OwnsOffsets("g", topic) || w.s.Shares().Has("g") {
		t.Error("the group has kept its progress after it was moved back")
	}
}

func TestUpdateShares_AtTheMemoryLimitOnlyAcknowledgementsSucceed(t *testing.T) {
	w := shareWorld(t)
	w.grantSlot("other", "n1")
	w.ok(w.updateOf(GroupItem{Group: "other", Header: &GroupHeader{Kind: GroupShare}}))
	ack := w.sharesOf(share.Run{First: 95, End: 96, Done: true})
	w.s.shares.bytes += MaxGroupState
	_, outs := w.s.Apply(w.s.Index()+1, ack,
		&UpdateShares{[]ShareUpdate{{Group: "other", Range: r0, Epoch: ack.Items[0].Epoch}}},
		&CreateRanges{Topic: r0.Topic, Expected: 2, Ranges: [][]vtop.NodeName{{"n1"}}})
	if begin := outs[1].Items[0].Refusal; outs[0].Items[0].Refusal != nil || begin == nil || begin.Code != CodeLimit ||
		outs[2].Refusal == nil {
		t.Errorf("got %+v, want only the acknowledgement to succeed", outs)
	}
}

func TestUpdateGroups_ResetsShares(t *testing.T) {
	w := shareWorld(t)
	late := w.sharesOf(share.Run{First: 10, End: 50, Done: true})
	reset := func(to vtop.Offset) *UpdateGroups {
		return w.updateOf(GroupItem{Group: "q", Starts: []ShareStart{{r0, to}}})
	}
	w.ok(w.updateOf(GroupItem{Group: "q", PutMembers: []GroupMember{{ID: "m"}}}))
	w.refused(reset(5), CodeConflict)
	w.ok(w.updateOf(GroupItem{Group: "q", RemoveMembers: []string{"m"}}))
	w.ok(reset(5))
	w.refused(late, CodeStaleEpoch)
	w.wantProgress("q", r0, share.Progress{Start: 5})
	w.ok(reset(NoShareStart))
	w.reload()
	if p, has := w.s.Shares().Get("q", r0); has {
		t.Errorf("the progress is still %+v", p)
	}
}

func TestDeadLettersAndResets_NeedTheirLevel(t *testing.T) {
	w := shareWorld(t)
	w.s.cluster.Level = Level(feature.DeadLetters.Level() - 1)
	w.refused(w.sharesOf(share.Run{First: 10, End: 11, Deliveries: 1, Letter: share.Rejected}), CodeLevel)
	w.refused(w.updateOf(GroupItem{Group: "q", Starts: []ShareStart{{r0, 5}}}), CodeLevel)
}
