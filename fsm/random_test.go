package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

// Every invariant holds after every command, and so do the rules between states.
func TestState_InvariantsHoldUnderRandomCommands(t *testing.T) {
	taken := map[Op]int{}
	rapid.Check(t, func(t *rapid.T) {
		choose := func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "n") }
		s, h := NewState(), newHistory()
		for range rapid.IntRange(20, 120).Draw(t, "commands") {
			walk(t.Fatalf, &s, h, randomCommand(s, choose), taken)
		}
	})
}

// The same with a plain random source: longer runs, cheaper choices, and each command is accepted at least once.
func TestState_InvariantsHoldOnLongWalks(t *testing.T) {
	taken := map[Op]int{}
	walks, steps := sweeptest.Size(t, 10, 60), 600
	if testing.Short() {
		walks = 10
	}
	for seed := range walks {
		rng := rand.New(rand.NewPCG(uint64(seed), 1))
		s, h := NewState(), newHistory()
		for i := range steps {
			fail := func(format string, args ...any) {
				t.Helper()
				t.Fatalf("seed %d, step %d: %s", seed, i, fmt.Sprintf(format, args...))
			}
			if i%100 == 99 {
				s = allowingAdoption(s)
			}
			walk(fail, &s, h, randomCommand(s, rng.IntN), taken)
		}
	}
	for op := range commands {
		reachable := op != OpOf(&SetFeatureLevel{}) && commands[op].since == feature.Base // the walks stay at level 1
		if reachable && taken[op] == 0 {
			t.Errorf("%s was never accepted: the walk does not reach it", op)
		}
	}
}

func walk(fail func(string, ...any), s **State, h *history, cmd Command, taken map[Op]int) {
	next, outs := (*s).Apply((*s).Index()+1, cmd)
	if err := next.Check(); err != nil {
		fail("after %+v: %v", cmd, err)
	}
	if err := h.step(*s, next, outs[0]); err != nil {
		fail("after %+v: %v", cmd, err)
	}
	if err := checkRouting(*s, next); err != nil {
		fail("after %+v: %v", cmd, err)
	}
	if outs[0].Refusal == nil && (len(outs[0].Items) == 0 || outs[0].Items[0].Refusal == nil) {
		taken[OpOf(cmd)]++
	}
	*s = next
}

// checkRouting checks that an index has risen for every change of the routing.
func checkRouting(before, after *State) error {
	if after.RoutingIndex() > before.RoutingIndex() {
		return nil
	}
	was, is := routingOf(before), routingOf(after)
	for _, topics := range []map[vtop.TopicID][]any{was, is} { // a topic may be in only one of them
		for id := range topics {
			if after.TopicRoutingIndex(id) <= before.TopicRoutingIndex(id) && !reflect.DeepEqual(was[id], is[id]) {
				return fmt.Errorf("the routing of topic %s has changed, but no index has risen", id)
			}
		}
	}
	return nil
}

// routingOf lists everything that the routing indexes cover, by topic. The nodes are listed under the zero id.
func routingOf(s *State) map[vtop.TopicID][]any {
	out := map[vtop.TopicID][]any{{}: {slices.Collect(s.Nodes())}}
	for c := range s.Coordinators() {
		out[OffsetsTopic.ID] = append(out[OffsetsTopic.ID], c.Holder, c.Incarnation, c.Epoch)
	}
	for r := range s.Ranges() {
		out[r.ID.Topic] = append(out[r.ID.Topic], r.ID, r.Lease, r.LastEpoch, r.Replicas, r.Target)
	}
	return out
}

func TestLoad_SetsTheRoutingIndex(t *testing.T) {
	_, s := randomLog(t, 1, 100)
	back := mustLoad(t, save(t, s))
	if back.RoutingIndex() != s.Index() {
		t.Errorf("routing index %d, want %d", back.RoutingIndex(), s.Index())
	}
}

// randomLog returns a log of encoded commands and the resulting state.
func randomLog(t *testing.T, seed uint64, n int) (log [][]byte, end *State) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 2))
	s := NewState()
	for len(log) < n {
		cmd := randomCommand(s, rng.IntN)
		b, err := Encode(cmd)
		if err != nil {
			continue
		}
		log = append(log, b)
		s, _ = s.Apply(uint64(len(log)), cmd)
	}
	return log, s
}

// The same log gives the same state, whatever the batches and the number of processors, and also with a snapshot and a
// restore in between.
func TestState_Deterministic(t *testing.T) {
	for seed := range uint64(8) {
		log, end := randomLog(t, seed, 400)
		want := end.Hash()
		rng := rand.New(rand.NewPCG(seed, 3))
		for _, procs := range []int{1, 4} {
			before := runtime.GOMAXPROCS(procs)
			m := New(Options{})
			for at := 0; at < len(log); {
				n := min(1+rng.IntN(40), len(log)-at)
				applyRaw(m, at, log[at:at+n])
				at += n
				if rng.IntN(4) == 0 {
					m = restarted(t, m)
				}
			}
			runtime.GOMAXPROCS(before)
			if m.State().Hash() != want {
				t.Fatalf("seed %d: another state hash with other batches", seed)
			}
			if err := m.State().Check(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
	}
}
