package main

import (
	"io"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestStatus_DoesNotCountUnknownRangesAsUnavailable(t *testing.T) {
	s := &adminapi.Status{ClusterID: "7f0c", Node: "n1", Ready: true, Health: "unavailable",
		Counts: adminapi.Counts{Ranges: 6, RangesServing: 2, RangesUnavailable: 4, RangesUnknown: 4}}
	if err := statusError(s); err == nil || err.Error() != "node n1 does not know the state of 4 of 6 ranges" {
		t.Errorf("got %v", err)
	}
	if got := totalsText(s, false); !strings.Contains(got, "0 unavailable, 4 unknown\n") {
		t.Errorf("got %s", got)
	}
}

func TestBalanceStatus_SaysWhyAndUntilWhenMovesWait(t *testing.T) {
	for want, waiting := range map[string]adminapi.BalanceWait{
		"the next move starts in about 21 s: n4 is new\n": {Reason: "n4 is new", LeftMS: 20500},
		"the planned moves wait: n3 is down\n":            {Reason: "n3 is down", LeftMS: adminapi.Unknown},
	} {
		var got strings.Builder
		drawBalance(&got, &adminapi.BalanceStatus{Moves: make([]adminapi.BalanceMove, 1), Waiting: &waiting})
		if !strings.Contains(got.String(), want) {
			t.Errorf("no %q in:\n%s", want, &got)
		}
	}
}

func TestBalance_IsNotBalancedWhileFullDisksStopRanges(t *testing.T) {
	for _, draw := range []func(io.Writer, *adminapi.BalanceStatus){drawBalance, drawMoves} {
		var got strings.Builder
		draw(&got, &adminapi.BalanceStatus{StoppedRanges: 6})
		if !strings.HasPrefix(got.String(), "full disks stop 6 ranges") || strings.Contains(got.String(), "balanced") {
			t.Errorf("got:\n%s", &got)
		}
	}
}
