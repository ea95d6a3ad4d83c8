package raftnode

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// slowStore takes a fixed time for each write, and counts them.
type slowStore struct {
	*raft.InmemStore
	delay  time.Duration
	writes int
}

func (s *slowStore) StoreLogs(entries []*raft.Log) error {
	time.Sleep(s.delay)
	return s.InmemStore.StoreLogs(entries)
}

func (s *slowStore) SetUint64(key []byte, val uint64) error {
	s.writes++
	return s.InmemStore.SetUint64(key, val)
}

// A proposal arrives 300 ms after a write has begun. A decision takes 50 ms.
func TestSlowLeader_HoldsProposalsUntilItsDecision(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		write, released time.Duration
		leads           bool
	}{{100 * ms, 300 * ms, true}, {400 * ms, 400 * ms, true}, {1000 * ms, 1050 * ms, true}, {1000 * ms, 300 * ms, false}} {
		synctest.Test(t, func(t *testing.T) {
			l := &slowLeader{LogStore: &slowStore{InmemStore: raft.NewInmemStore(), delay: tc.write},
				leads: func() bool { return tc.leads }, decide: func(uint64, time.Duration) { time.Sleep(50 * ms) }}
			began, stored := time.Now(), make(chan error)
			go func() { stored <- l.StoreLogs([]*raft.Log{{Index: 1}}) }()
			time.Sleep(300 * ms)
			if err := l.hold.await(context.Background()); err != nil || time.Since(began) != tc.released {
				t.Errorf("%+v: released after %s (%v)", tc, time.Since(began), err)
			}
			if err := <-stored; err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAppendTimes_RememberASlowAppendForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a appendTimes
		a.add("n2", 1, time.Second)
		time.Sleep(steadyFor)
		a.add("n2", 2, time.Millisecond)
		if stored, slowest := a.of("n2"); stored != 2 || slowest != time.Second {
			t.Errorf("stored %d, slowest %s, want 2 and 1s", stored, slowest)
		}
		time.Sleep(steadyFor)
		if _, slowest := a.of("n2"); slowest != time.Millisecond {
			t.Errorf("slowest %s, want 1ms", slowest)
		}
	})
}

func TestAppendTimes_Successor(t *testing.T) {
	const quick, slow, limit = time.Millisecond, time.Second, 200 * time.Millisecond
	for name, tc := range map[string]struct {
		stored [2]uint64
		took   [2]time.Duration
		want   raft.ServerID
	}{
		"both are quick":            {[2]uint64{5, 5}, [2]time.Duration{quick, quick}, "n2"},
		"one was slow a moment ago": {[2]uint64{5, 5}, [2]time.Duration{slow, quick}, "n3"},
		"both were":                 {[2]uint64{5, 5}, [2]time.Duration{slow, slow}, ""},
		"one lacks the entry":       {[2]uint64{5, 4}, [2]time.Duration{quick, quick}, ""},
	} {
		var a appendTimes
		others := []raft.Server{{ID: "n2"}, {ID: "n3"}}
		for i, s := range others {
			a.add(s.ID, tc.stored[i], tc.took[i])
		}
		if next, ok := a.successor(others, 5, limit); ok != (tc.want != "") || ok && next.ID != tc.want {
			t.Errorf("%s: got %q, %v, want %q", name, next.ID, ok, tc.want)
		}
	}
}

func TestStableStore_StoresATermOnce(t *testing.T) {
	inner := &slowStore{InmemStore: raft.NewInmemStore()}
	s := &stableStore{StableStore: inner, log: hclog.NewNullLogger()}
	for _, term := range []uint64{0, 3, 3, 4, 4} {
		if err := s.SetUint64([]byte("CurrentTerm"), term); err != nil {
			t.Fatal(err)
		}
	}
	if term, _ := inner.GetUint64([]byte("CurrentTerm")); term != 4 || inner.writes != 3 {
		t.Errorf("term %d after %d writes, want 4 after 3", term, inner.writes)
	}
}
