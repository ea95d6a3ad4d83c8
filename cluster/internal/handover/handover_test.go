package handover

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// All times in this file are virtual.

func TestGate_RepeatedPausesLeaveMostTimeForWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		got := ""
		for range 13 {
			g.Pause()
			got += map[bool]string{true: "x", false: "."}[g.Paused()]
			time.Sleep(time.Second)
		}
		if want := "xx........xx."; got != want {
			t.Errorf("paused seconds: %s, want %s", got, want)
		}
	})
}

type leader struct {
	gate       Gate
	unfinished atomic.Bool
}

func (l *leader) Gate() *Gate    { return &l.gate }
func (l *leader) Finished() bool { return !l.unfinished.Load() }

func TestService_PauseWaitsWithinItsLimit(t *testing.T) {
	const soon = 100 * time.Millisecond
	stuck := func(l *leader) { l.unfinished.Store(true) }
	own := vtop.Lease{Holder: "n1", Epoch: 2}
	for _, tc := range []struct {
		name   string
		lease  vtop.Lease
		work   func(*leader)
		took   time.Duration
		paused bool
	}{
		{"an idle range", own, func(*leader) {}, 0, true},
		{"a batch on its way into the log", own, func(l *leader) {
			l.gate.Begin()
			time.AfterFunc(soon, l.gate.End)
		}, soon, true},
		{"a batch on its way to the followers", own, func(l *leader) {
			stuck(l)
			time.AfterFunc(soon, func() { l.unfinished.Store(false) })
		}, soon, true},
		{"a range without a majority", own, stuck, FinishLimit, true},
		{"a late call for an earlier epoch", vtop.Lease{Holder: "n1", Epoch: 1}, stuck, 0, false},
		{"another node gets no call below its level", vtop.Lease{Holder: "n2", Epoch: 2}, stuck, 0, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, began := new(leader), time.Now()
				s := Service{Self: "n1", State: fsm.NewState, Log: hclog.NewNullLogger(), // a call would panic
					Leading: func(_ vtop.Range, epoch vtop.Epoch) (Leadership, bool) { return l, epoch == own.Epoch }}
				tc.work(l)
				s.Pause(t.Context(), []*fsm.Range{{ID: vtop.Range{Topic: vtop.UUID{1}}, Lease: tc.lease}})
				if took := time.Since(began).Round(soon); took != tc.took || l.gate.Paused() != tc.paused {
					t.Errorf("took %s, paused %t; want %s, %t", took, l.gate.Paused(), tc.took, tc.paused)
				}
			})
		})
	}
}

func TestArrivals_WakeWaitersAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Arrivals
		for range 2 {
			before, next := a.Recent()
			a.Note()
			a.Note()
			<-next
			if after, _ := a.Recent(); before || !after {
				t.Errorf("recent before an arrival: %t, and after it: %t", before, after)
			}
			time.Sleep(arrivalTime)
		}
	})
}
