package resend

import (
	"math"
	"testing"
)

func TestAcknowledged_PrecedesOnlyTheNextBatch(t *testing.T) {
	var a Acknowledged
	s := Stream{Topic: "orders", ID: 7}
	a.Note(s, math.MaxInt32-1, 3)
	a.Note(s, math.MaxInt32-2, 1) // a late duplicate
	for sequence, want := range map[int32]bool{math.MaxInt32 - 1: false, 0: false, 1: true, 2: false} {
		if a.Precedes(s, sequence) != want {
			t.Errorf("sequence %d: got %t", sequence, !want)
		}
	}
	if s.Epoch++; a.Precedes(s, 1) || a.Precedes(s, 0) {
		t.Error("another epoch counts as acknowledged")
	}
}

func TestAcknowledged_IsLimited(t *testing.T) {
	var a Acknowledged
	for id := range int64(maxProducers + 10) {
		a.Note(Stream{ID: id}, 0, 1)
	}
	if len(a.next) != maxProducers {
		t.Errorf("got %d entries, want %d", len(a.next), maxProducers)
	}
}
