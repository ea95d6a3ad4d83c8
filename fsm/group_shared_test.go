package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// sharing returns an item of group g in which the words of the subscriptions are the parts.
func (w *world) sharing(members ...GroupMember) GroupItem {
	item := GroupItem{Group: "g", PutMembers: members}
	w.s.ShareParts(&item, bytes.Fields)
	return item
}

// The invariants, which every command checks, include that the group has no unused part.
func TestShareParts_ReadersGetWhatWasStored(t *testing.T) {
	w, r := groupWorld(t), rand.New(rand.NewPCG(1, 0))
	w.s.cluster.Level = LevelMax
	want := map[string]string{"m1": "s", "m2": ""}
	for step := range 500 {
		var put []GroupMember
		var removed []string
		for n := range 4 {
			switch id := fmt.Sprint("m", n); r.IntN(5) {
			case 0:
				removed = append(removed, id)
				delete(want, id)
			case 1, 2:
				want[id] = []string{"", " ", "a", "b ", " a  a", "a b", "ab a\tc\n"}[r.IntN(7)]
				put = append(put, GroupMember{ID: id, Subscription: []byte(want[id])})
			}
		}
		item := w.sharing(put...)
		item.RemoveMembers = removed
		if w.ok(w.updateOf(item)); step%7 == 0 {
			w.reload()
		}
		got := map[string]string{}
		for m := range w.s.Members("g") {
			got[m.ID] = string(m.Subscription)
		}
		if !maps.Equal(got, want) {
			t.Fatalf("step %d: got %q, want %q", step, got, want)
		}
	}
}

func TestShareParts_APartIsSentOnceAndMustExist(t *testing.T) {
	w, m := groupWorld(t), GroupMember{ID: "m1", Subscription: []byte("topics")}
	w.needs(feature.SharedSubscriptions, w.updateOf(w.sharing(m)))
	again := w.sharing(m)
	if len(again.Parts) > 0 {
		t.Errorf("the member's next item has the parts %q", again.Parts)
	}
	w.ok(w.updateOf(GroupItem{Group: "g", RemoveMembers: []string{"m1"}}))
	w.refused(w.updateOf(again), CodeConflict)
	if again.Epoch, again.PutMembers[0].Parts[0].At = 1, 1; again.Check() == nil {
		t.Error("a position beyond the subscription was accepted")
	}
}
