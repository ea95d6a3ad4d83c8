package harness

import (
	"testing"
	"time"
)

func TestLimit_DoesNotAdvanceDuringStalls(t *testing.T) {
	l := NewLimit(-time.Minute)
	if !l.Over() {
		t.Fatal("a limit in the past has not expired")
	}
	stalls().add(time.Hour)
	if l.Over() {
		t.Error("the limit expired although the machine stalled for an hour")
	}
	if Stalled() < time.Hour {
		t.Error("the stall is not reported")
	}
	if later := NewLimit(-time.Minute); !later.Over() {
		t.Error("an earlier stall extends a new limit")
	}
}
