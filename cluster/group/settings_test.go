package group

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

func TestSettings_TakeEffectOnEveryCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		one, two := w.start("n1"), w.start("n2")
		w.grant("g", "n1")
		first, _ := w.consumerBeat(one, join("m", "t"))
		change := &fsm.AlterGroupConfig{Group: "g", Set: map[string]string{settingSession: "7000", settingHeartbeat: "900"}}
		if err := two.AlterSettings(t.Context(), change, false); err != nil {
			t.Fatal(err)
		}
		if a, err := w.consumerBeat(one, alive("m", first.Epoch)); err != nil || a.Interval != 900*time.Millisecond {
			t.Fatalf("heartbeat: %+v, %v", a, err)
		}

		// Case: the session is shorter than the lease time, and the quorum has not answered for that long.
		w.set(func() { w.clock = w.machine.Leases().Deadline() - one.cfg.LeaseTime + 7*time.Second })
		if _, err := w.consumerBeat(one, alive("m", first.Epoch)); !errors.Is(err, ErrNotAvailable) {
			t.Errorf("heartbeat to an isolated coordinator: %v", err)
		}

		w.grant("g", "n2")
		for _, want := range []int{1, 0} {
			time.Sleep(6 * time.Second)
			if g, _ := w.machine.State().Group("g"); g.Members != want {
				t.Errorf("the group has %d members, want %d", g.Members, want)
			}
		}
	})
}
