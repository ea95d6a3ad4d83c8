package group

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

// TestCoordinator_BatchesCommits: a thousand consumers that commit every five seconds cause only a few entries, even
// when their commits create the groups. A single consumer that commits after each record does not have to wait.
func TestCoordinator_BatchesCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.start("n1")
		const groups = 500
		for i := range groups {
			if id := fmt.Sprint("g", i); !w.machine.State().CoordinatorOf(id).HeldBy("n1", 1) {
				w.grant(id, "n1")
			}
		}
		time.Sleep(time.Minute)
		w.set(func() { w.entries = 0 })
		start := time.Now()
		for i := range 100 {
			if err := w.commit(c, w.commitOf("g0", vtop.Offset(i))); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("a lone consumer waited %s for others", took)
		}
		time.Sleep(time.Minute)
		w.set(func() { w.entries = 0 })
		for round := range 4 {
			for i := range groups {
				go func() {
					if err := w.commit(c, w.commitOf(fmt.Sprint("g", i), vtop.Offset(round))); err != nil {
						t.Errorf("commit: %v", err)
					}
				}()
				time.Sleep(5 * time.Second / groups)
			}
		}
		time.Sleep(time.Second)
		var entries int
		w.set(func() { entries = w.entries })
		if entries > 25*20 {
			t.Errorf("%d entries for %d commits within 20 s", entries, 4*groups)
		}
	})
}

// TestCoordinator_OffsetsExpire (J6): offsets expire only in groups without members, and by the time that the
// cluster agrees on.
func TestCoordinator_OffsetsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.retention = time.Hour
		c := w.start("n1")
		ids := []string{"alive", "left", "simple", "old and new"}
		for _, id := range ids {
			if !w.machine.State().CoordinatorOf(id).HeldBy("n1", 1) {
				w.grant(id, "n1")
			}
		}
		alive, left := w.member(c, "alive"), w.member(c, "left")
		for _, id := range ids {
			r := w.commitOf(id, 1)
			switch id {
			case "alive":
				r.Claim = alive
			case "left":
				r.Claim = left
			}
			if err := w.commit(c, r); err != nil {
				t.Fatal(err)
			}
		}
		lives := func(d time.Duration, also ...Claim) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(3 * time.Second) {
				if err := c.Heartbeat(t.Context(), "alive", alive); err != nil {
					t.Fatalf("heartbeat: %v", err)
				}
				for _, claim := range also {
					if err := c.Heartbeat(t.Context(), "left", claim); err != nil {
						t.Fatalf("heartbeat: %v", err)
					}
				}
			}
		}
		lives(50*time.Minute, left)
		if out, err := c.Leave(t.Context(), "left", []Leaver{{MemberID: left.MemberID}}); err != nil || out[0] != nil {
			t.Fatalf("leave: %v, %v", out, err)
		}
		r := w.commitOf("old and new", 2)
		r.Offsets[0].Range.Index = 1
		if err := w.commit(c, r); err != nil {
			t.Fatal(err)
		}
		lives(20 * time.Minute)
		st := w.machine.State()
		var have []string
		for g := range st.Groups() {
			have = append(have, fmt.Sprintf("%s %d", g.ID, g.Offsets))
		}
		slices.Sort(have)
		if want := []string{"alive 1", "left 1", "old and new 1"}; !slices.Equal(have, want) {
			t.Errorf("after an hour and ten minutes: %v, want %v", have, want)
		}
		lives(time.Hour)
		if n := w.machine.State().GroupCount(); n != 1 || w.offset("alive", 0) != 1 {
			t.Errorf("after two hours: %d groups, offset %d", n, w.offset("alive", 0))
		}
		if s := c.Stats(); s.Expired != 4 || s.Groups != 1 {
			t.Errorf("stats %+v", s)
		}
	})
}

// No coordinator runs for as long as the time between two sweeps, and each needs some seconds to trust its clock.
func TestCoordinator_OffsetsExpireAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.retention = time.Hour
		var c *Coordinator
		for turn := range 181 {
			name, started := vtop.NodeName(fmt.Sprint("n", turn%3+1)), time.Now()
			w.expiry = func() (wallclock.Reading, error) {
				if time.Since(started) < 5*time.Second {
					return wallclock.Reading{}, wallclock.ErrNotCompared
				}
				return wallclock.Reading{Now: time.Now()}, nil
			}
			c = w.start(name)
			if w.grant("idle", name); turn == 0 {
				if err := w.commit(c, w.commitOf("idle", 1)); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(20 * time.Second)
			c.Close()
			if kept := w.offset("idle", 0) == 1; kept != (turn < 180) {
				t.Fatalf("after %d seconds, the offset is kept: %t", 20*(turn+1), kept)
			}
		}
	})
}

func TestCoordinator_ShortRetentionIsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.retention = time.Minute
		c := w.start("n1")
		w.grant("idle", "n1")
		if err := w.commit(c, w.commitOf("idle", 1)); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(67 * time.Second); w.offset("idle", 0) != -1 {
			t.Error("the offset is a tenth of its retention overdue")
		}
	})
}

// TestCoordinator_OffsetsStayWhileTheClockIsInDoubt: a wrong clock would make the offsets of idle groups look
// old.
func TestCoordinator_OffsetsStayWhileTheClockIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.retention = time.Hour
		var doubt atomic.Bool
		doubt.Store(true)
		w.expiry = func() (wallclock.Reading, error) {
			if doubt.Load() {
				return wallclock.Reading{}, wallclock.ErrNotCompared
			}
			return wallclock.Reading{Now: time.Now()}, nil
		}
		c := w.start("n1")
		w.grant("idle", "n1")
		if err := w.commit(c, w.commitOf("idle", 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Hour)
		if n := w.machine.State().GroupCount(); n != 1 {
			t.Errorf("%d groups, though the clock is in doubt; want 1", n)
		}
		doubt.Store(false)
		time.Sleep(time.Hour)
		if n := w.machine.State().GroupCount(); n != 0 {
			t.Errorf("%d groups an hour after the clock was confirmed, want 0", n)
		}
	})
}

// TestCoordinator_RefusedUpdateIsForgotten: if the state machine refuses a change, the coordinator does not keep
// it in memory either.
func TestCoordinator_RefusedUpdateIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.start("n1")
		w.grant("g", "n1")
		claim := w.member(c, "g")
		w.set(func() {
			w.before = func(fsm.Command) error { w.before = nil; return &fsm.Refusal{Code: fsm.CodeLimit, Message: "test"} }
		})
		if j := c.Join(t.Context(), joinRequest("g", claim.MemberID)); !errors.Is(j.Err, ErrGroupFull) {
			t.Fatalf("join: %+v", j)
		}
		if err := c.Heartbeat(t.Context(), "g", claim); err != nil {
			t.Errorf("the member of before: %v", err)
		}
		if st, _ := w.machine.State().Group("g"); st.Epoch != claim.Generation {
			t.Errorf("stored %+v", st)
		}
	})
}

// The deletion would follow the commit, which is acknowledged.
func TestSweep_KeepsAGroupWhoseCommitIsQueued(t *testing.T) {
	w := newWorld(t, 1)
	c := w.start("n1")
	w.grant("g", "n1")
	if err := w.commit(c, w.commitOf("g", 1)); err != nil {
		t.Fatal(err)
	}
	w.set(func() {
		w.before = func(fsm.Command) error {
			w.before = nil
			w.mu.Unlock()
			defer w.mu.Lock()
			c.sweepGroup("g", time.Now().Add(1000*time.Hour))
			return nil
		}
	})
	if err := w.commit(c, w.commitOf("g", 5)); err != nil {
		t.Fatal(err)
	}
	w.grant("other", "n1")
	if err := w.commit(c, w.commitOf("other", 1)); err != nil { // follows all that the sweep has queued
		t.Fatal(err)
	}
	if got := w.offset("g", 0); got != 5 {
		t.Errorf("offset %d, want 5", got)
	}
}
