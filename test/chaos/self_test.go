//go:build cluster

package chaos

import (
	"testing"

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
