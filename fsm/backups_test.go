package fsm

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop/internal/base/limits"
)

func backupWorld(t *testing.T) *world {
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		w.ok(cmd)
	}
	return w
}

func (w *world) takePoint(id uint64, stale int32) {
	w.ok(&BeginPoint{ID: id, After: w.s.Backups().Last.ID})
	end := &EndPoint{Point: w.s.Backups().Open, Views: new(StoreViews)}
	end.Point.Stale = stale
	for n := range w.s.Nodes() {
		end.Views.Nodes = append(end.Views.Nodes, StoreView{Node: n.Name})
	}
	w.ok(end)
}

// A sweep may delete every object that only an abandoned point refers to, so such a point must never be finished.
func TestEndPoint_OnlyTheLastBegunPoint(t *testing.T) {
	w := backupWorld(t)
	w.takePoint(2, 0)
	w.ok(&BeginPoint{ID: 3, After: 2})
	overtaken := w.s.Backups().Open
	w.ok(&BeginPoint{ID: 4, After: 2})
	for _, late := range []Command{&EndPoint{Point: overtaken}, &BeginPoint{ID: 3, After: 2}, &BeginPoint{ID: 5}} {
		if _, out := w.s.Apply(w.s.Index()+1, late); out[0].Refusal == nil {
			t.Errorf("%+v was accepted", late)
		}
	}
	w.ok(&ReportPoint{ID: 3, ReleaseCompaction: true})
	w.ok(&EndPoint{Point: overtaken, Abandon: true})
	if b := w.s.Backups(); b.Open.ID != 4 || !b.HoldsCompaction {
		t.Errorf("late commands of point 3 have changed point 4: %+v", b)
	}
}

// A store that refuses deletions must not end the backups.
func TestEndPoint_ContinuesAtTheLimit(t *testing.T) {
	w, claim := backupWorld(t), new(UpdatePoints)
	for id := range uint64(limits.Points - len(w.s.Backups().Points)) {
		claim.Claim = append(claim.Claim, Point{ID: 100 + id, Index: 1})
	}
	w.ok(claim)
	w.takePoint(2, 0)
	w.takePoint(3, 1)
	if b := w.s.Backups(); len(b.Points) != limits.Points || b.Last.ID != 3 || b.Complete.ID != 2 {
		t.Errorf("%d points; the last is %d, and the last complete one %d", len(b.Points), b.Last.ID, b.Complete.ID)
	}
	var saved bytes.Buffer
	if err := w.s.Save(&saved); err != nil {
		t.Fatal(err)
	}
	if loaded, err := Load(&saved); err != nil || !reflect.DeepEqual(loaded.Backups(), w.s.Backups()) {
		t.Errorf("a snapshot has other backups: %v", err)
	}
}

// The store may have the first point, and has failed since. The cluster must not take that point for a copy's.
func TestBeginPoint_RemembersOldAbandonedPoints(t *testing.T) {
	w := backupWorld(t)
	for id := range uint64(2 * maxAbandonedPoints) {
		w.ok(&BeginPoint{ID: 100 + id})
	}
	if b := w.s.Backups(); !slices.Contains(b.Expired, 100) {
		t.Errorf("the point is forgotten: %+v", b)
	}
}
