package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

const day = 24 * time.Hour

// A cluster takes a point every five minutes for ten days, and thins them after each.
func TestExpired_ThinsByAge(t *testing.T) {
	var b fsm.Backups
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for id := range uint64(10 * 288) {
		now = now.Add(5 * time.Minute)
		b.Last = fsm.Point{ID: id + 1, At: now.UnixMilli()}
		b.Points = append(b.Points, b.Last)
		for _, gone := range expired(b, nil, now, 7*day) {
			b.Points = slices.DeleteFunc(b.Points, func(p fsm.Point) bool { return p.ID == gone })
		}
	}
	if oldest := now.Sub(time.UnixMilli(b.Points[0].At)); oldest > 7*day || oldest < 6*day || len(b.Points) > 24+48+7 {
		t.Errorf("%d points are kept, and the oldest has the age %s", len(b.Points), oldest)
	}
	for i, p := range b.Points[1:] {
		age, gap := now.Sub(time.UnixMilli(b.Points[i].At)), time.Duration(p.At-b.Points[i].At)*time.Millisecond
		if gap > day || age <= 2*day && gap > time.Hour || age <= 2*time.Hour && gap > 5*time.Minute {
			t.Errorf("a gap of %s follows the point with the age %s", gap, age)
		}
	}
}

// One range has been unavailable for eight days.
func TestExpired_KeepsTheLastCompletePointAndThinsPartialOnes(t *testing.T) {
	at := func(age time.Duration) int64 { return (100*day - age).Milliseconds() }
	points := []fsm.Point{{ID: 1, At: at(9 * day)}, {ID: 2, At: at(8 * day)}, {ID: 3, At: at(4 * day), Stale: 1},
		{ID: 4, At: at(4*day - time.Hour), Stale: 1}, {ID: 5, At: at(4*day - 2*time.Hour), Stale: 1}}
	b := fsm.Backups{Points: points, Complete: points[1], Last: points[4]}
	if gone := expired(b, nil, time.UnixMilli(at(0)), 7*day); !slices.Equal(gone, []uint64{1, 4}) {
		t.Errorf("the points %v expire, want 1 and 4", gone)
	}
}

// The cluster was down for ten days before it was recovered, so the hold counts from then.
func TestExpired_AHeldPointStaysForAllOfKeepAfterTheLoss(t *testing.T) {
	at := func(days time.Duration) int64 { return (days * day).Milliseconds() }
	points := []fsm.Point{{ID: 1, At: at(100)}, {ID: 2, At: at(100) + 1}, {ID: 3, At: at(110)}}
	b, holds := fsm.Backups{Points: points, Complete: points[2], Last: points[2]}, Holds{2: {ID: 2, Since: at(110)}}
	for now, want := range map[int64][]uint64{at(117) - 1: {1}, at(117): {1, 2}} {
		if gone := expired(b, holds, time.UnixMilli(now), 7*day); !slices.Equal(gone, want) {
			t.Errorf("at %d, the points %v expire, want %v", now, gone, want)
		}
	}
}
