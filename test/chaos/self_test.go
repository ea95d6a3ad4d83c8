//go:build cluster

package chaos

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// These tests show that the checks of this package can fail.
func TestHealthyLeases_RejectsUnhealthyRanges(t *testing.T) {
	good := func() harness.Lease {
		l := harness.Lease{Topic: "t", State: "serving", Floor: 9, HighWatermark: 9, LogEnd: 9}
		for _, state := range []string{"leading", "following", "following"} {
			l.Replicas = append(l.Replicas, harness.Replica{Role: "voter", State: state, LogEnd: 9})
		}
		return l
	}
	if err := healthyLeases([]harness.Lease{good()}); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(l *harness.Lease){
		"two replicas":   func(l *harness.Lease) { l.Replicas = l.Replicas[:2] },
		"a learner":      func(l *harness.Lease) { l.Replicas[1].Role = "learner" },
		"a lost replica": func(l *harness.Lease) { l.Replicas[2].State = "lost" },
		"one behind":     func(l *harness.Lease) { l.Replicas[2].LogEnd = 8 },
		"no floor":       func(l *harness.Lease) { l.Floor = 8 },
		"not served":     func(l *harness.Lease) { l.State = "promoting" },
	} {
		l := good()
		if spoil(&l); healthyLeases([]harness.Lease{l}) == nil {
			t.Errorf("%s: accepted as healthy", name)
		}
	}
}

func TestDeposed_AfterTheNextGrant(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	grants := []grant{{3, at(30)}, {2, at(20)}, {1, at(10)}}
	for i, c := range []struct {
		epoch   int32
		asked   int64
		deposed bool
	}{{1, 15, false}, {1, 20, true}, {1, 35, true}, {2, 25, false}, {2, 31, true}, {3, 99, false}} {
		if got := deposed(end{epoch: c.epoch, asked: at(c.asked)}, grants); got != c.deposed {
			t.Errorf("case %d: %v", i, got)
		}
	}
}

func TestJustGranted_LastsOneLeaseTime(t *testing.T) {
	granted := time.UnixMilli(1000)
	last := leaseTime + grantSlack
	for _, c := range []struct {
		after, stalled time.Duration
		want           bool
	}{{-1, 0, false}, {0, 0, true}, {leaseTime, 0, true}, {last, 0, false}, {last, time.Second, true},
		{last + time.Second, time.Second, false}} {
		if got := justGranted([]grant{{2, granted}}, granted.Add(c.after), c.stalled); got != c.want {
			t.Errorf("%s after the grant, with a stall of %s: got %v", c.after, c.stalled, got)
		}
	}
}

func TestUnstepped_CorrectsASteppedClock(t *testing.T) {
	for _, by := range []time.Duration{6 * time.Hour, -12 * time.Hour} {
		w := &world{began: time.Now().Add(-time.Hour)}
		w.noteStep(100 * 24 * time.Hour)
		w.noteStep(by)
		for _, ago := range []time.Duration{0, time.Minute, time.Hour} {
			moment := time.Now().Add(-ago)
			for _, stamp := range []time.Time{moment, moment.Add(by)} {
				if got := w.unstepped(stamp); !got.Equal(moment) {
					t.Errorf("clock stepped by %s: %s is corrected to %s, want %s", by, stamp, got, moment)
				}
			}
		}
	}
}
