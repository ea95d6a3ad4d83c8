package group

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

func TestAssignShared_CoversAllRangesAndMembers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topics := []assignTopic{{vtop.TopicID{1}, rapid.Int32Range(1, 6).Draw(t, "a")},
			{vtop.TopicID{2}, rapid.Int32Range(1, 6).Draw(t, "b")}}
		choices := [][]assignTopic{topics, topics, topics[:1], nil}[:rapid.IntRange(1, 4).Draw(t, "choices")]
		var members []assignMember
		for i := range rapid.IntRange(1, 20).Draw(t, "members") {
			members = append(members, assignMember{key: fmt.Sprintf("%02d", i),
				topics: rapid.SampledFrom(choices).Draw(t, "topics")})
			load, moved := map[vtop.Range]int{}, 0
			for at, got := range assignShared(members) {
				m := &members[at]
				if (len(got) == 0) != (len(m.topics) == 0) || slices.ContainsFunc(got,
					func(r vtop.Range) bool { return !m.subscribes(r.Topic) }) {
					t.Fatalf("member %d has %v of %v", at, got, m.topics)
				}
				moved, m.owned = moved+len(m.owned.minus(got)), got
				for _, r := range got {
					load[r]++
				}
			}
			if free := assignFree(members[i].topics, load); len(free) > 0 {
				t.Fatalf("no member has %v", free)
			}
			if loads := slices.Collect(maps.Values(load)); len(choices) == 1 &&
				(slices.Max(loads) > slices.Min(loads)+1 || i >= len(load) && moved > 0) {
				t.Fatalf("with %d equal members, the ranges have %v, and %d have moved", i+1, load, moved)
			}
		}
	})
}

func (w *world) shareBeat(c *Coordinator, member string, epoch int32) (ConsumerAnswer, error) {
	return c.ShareHeartbeat(w.t.Context(), ConsumerHeartbeat{Group: "q", MemberID: member, Epoch: epoch,
		Topics: []string{"t"}})
}

func TestShareHeartbeat_MembersOutliveTheirCoordinator(t *testing.T) {
	w := newWorldAt(t, 2, fsm.LevelMax)
	first, next := w.start("n1"), w.start("n2")
	w.grant("q", "n1")
	answers := map[string]ConsumerAnswer{}
	for range 2 { // the second round gives the early members their final ranges
		for i := range 12 {
			id := fmt.Sprint("m", i)
			a, err := w.shareBeat(first, id, answers[id].Epoch)
			if answers[id] = a; err != nil || len(a.Assigned) == 0 {
				t.Fatalf("%s: got %+v, %v", id, a, err)
			}
		}
	}
	w.grant("q", "n2")
	for id, before := range answers {
		if a, err := w.shareBeat(next, id, before.Epoch); err != nil || a.Epoch != before.Epoch ||
			!slices.Equal(a.Assigned, before.Assigned) {
			t.Errorf("%s had %+v, and gets %+v, %v", id, before, a, err)
		}
	}
	if listed, _ := next.List(); !slices.Equal(listed, []Listed{{"q", "share", "Stable", fsm.GroupShare}}) {
		t.Errorf("the list has %+v", listed)
	}
}

func TestSweep_KeepsAShareGroupWithProgress(t *testing.T) {
	w := newWorldAt(t, 1, fsm.LevelMax)
	c, r := w.start("n1"), vtop.Range{Topic: w.topic}
	w.grant("q", "n1")
	_, joined := w.shareBeat(c, "m", 0)
	_, left := w.shareBeat(c, "m", -1)
	w.must(&fsm.GrantLeases{Items: []fsm.Grant{{Range: r, Holder: "n1", Incarnation: 1}}})
	w.must(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: r, Epoch: 1}}})
	w.set(func() { // the leader stores the first start while the deletion is on its way
		w.before = func(fsm.Command) error {
			w.before = nil
			w.applyLocked(&fsm.UpdateShares{Items: []fsm.ShareUpdate{{Group: "q", Range: r, Epoch: 1}}})
			return nil
		}
	})
	w.grant("other", "n1")
	for range 2 {
		c.sweepGroup("q", time.Now().Add(1000*time.Hour))
		if err := errors.Join(joined, left, w.commit(c, w.commitOf("other", 1))); err != nil { // follows the sweep's item
			t.Fatal(err)
		}
		if !w.machine.State().Shares().Has("q") {
			t.Fatal("the sweep has deleted the progress")
		}
	}
	if err := w.commit(c, w.commitOf("q", 1)); !errors.Is(err, ErrGroupNotFound) {
		t.Errorf("a commit to the share group: got %v", err)
	}
	if err := c.Delete(t.Context(), "q"); err != nil || w.machine.State().Shares().Has("q") {
		t.Errorf("delete: %v, and the progress is left: %t", err, w.machine.State().Shares().Has("q"))
	}
}
