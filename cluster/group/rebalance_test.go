package group

import "testing"

func TestClassic_AwaitsTheMembersThatOweAStep(t *testing.T) {
	w := newClassicWorld(t)
	ids := w.stable(2)
	want := func(step string, member string) {
		t.Helper()
		if got := w.g.awaited(); len(got) != 1 || got[0].Member != member || got[0].Step != step ||
			!got[0].Deadline.After(w.now) {
			t.Fatalf("awaited %+v, want %s to %s", got, member, step)
		}
	}
	if got := w.g.awaited(); len(got) != 0 {
		t.Fatalf("a stable group awaits %+v", got)
	}
	w.join(nil)
	w.join(func(r *Join) { r.MemberID = ids[0] })
	want("join again", ids[1])
	w.join(func(r *Join) { r.MemberID = ids[1] })
	want("send the assignments", w.g.leader)
}
