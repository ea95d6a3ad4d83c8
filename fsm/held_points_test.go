package fsm

import (
	"slices"
	"testing"
)

func (w *world) wantHeld(ids ...uint64) {
	w.t.Helper()
	var got []uint64
	for _, h := range w.s.Backups().Held {
		got = append(got, h.ID)
	}
	if !slices.Equal(got, ids) {
		w.t.Errorf("the points %v are held, want %v", got, ids)
	}
}

// heldWorld has the complete points 20 and 21, the partial ones 22 and 23, and the open one 24.
func heldWorld(t *testing.T) *world {
	w := tieredWorld(t)
	w.takePoint(21, 0)
	w.takePoint(22, 1)
	w.takePoint(23, 1)
	w.ok(&BeginPoint{ID: 24, After: 23})
	w.ok(&UpdatePoints{Expire: []uint64{9}}) // of backupWorld
	return w
}

func TestRecoverRange_HoldsTheLastPoints(t *testing.T) {
	w := heldWorld(t)
	r := w.rng(tierRange)
	w.ok(&RecoverRange{Range: tierRange, Empty: "n1", Config: r.ConfigVersion, Epoch: r.LastEpoch, To: 14, Reason: "lost",
		At: 700})
	w.wantHeld(21, 23, 24)
	w.ok(&EndPoint{Point: w.s.Backups().Open})
	w.ok(&DeleteTopic{ID: tierRange.Topic})
	w.ok(&UpdatePoints{Expire: []uint64{21}, Hold: []HeldPoint{{ID: 23, Since: 600}, {ID: 99, Since: 600}}})
	if w.wantHeld(23, 24); w.s.Backups().Held[0].Since != 700 {
		t.Errorf("an earlier loss has shortened a hold: %+v", w.s.Backups().Held)
	}
}

// The lost entries may have finished the open point, which then has the only copy of their records.
func TestRecover_HoldsTheLastPointsAndForgetsTheOpenOne(t *testing.T) {
	w := heldWorld(t)
	w.recoverFrom("n1", 14)
	w.wantHeld(21, 23)
	if b := w.s.Backups(); b.Open.ID != 0 || slices.Contains(b.Abandoned, 24) || slices.Contains(b.Expired, 24) {
		t.Errorf("a sweep would delete the open point: %+v", b)
	}
}

func TestUpdatePoints_ANewStoreIsUnseen(t *testing.T) {
	w := tieredWorld(t)
	w.ok(&UpdatePoints{Forget: []uint64{20}})
	if len(w.s.Backups().Unseen(w.rng(tierRange), LevelMax)) != 3 {
		t.Errorf("the views are %+v", w.s.Backups().Views)
	}
}

// The store has lost the last complete point, and a range is unavailable. The one before it may have the only copy.
func TestUpdatePoints_AnEarlierPointBecomesTheLastCompleteOne(t *testing.T) {
	w := heldWorld(t)
	w.ok(&UpdatePoints{Forget: []uint64{21}, Claim: []Point{{ID: 30, Index: 1, At: 1 << 50}}})
	if got := w.s.Backups().Complete.ID; got != 20 {
		t.Errorf("the last complete point is %d, want 20", got)
	}
}
