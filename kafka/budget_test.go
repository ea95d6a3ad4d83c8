package kafka

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// budgetWorld records in which order claims are granted and recalled.
type budgetWorld struct {
	*budget
	ctx    context.Context
	events []string
}

func inBudgetWorld(t *testing.T, test func(w *budgetWorld)) {
	synctest.Test(t, func(t *testing.T) { test(&budgetWorld{budget: newBudget(80), ctx: t.Context()}) })
}

func (w *budgetWorld) ask(name string, take, need int64, rank standing) *claim {
	c := &claim{budget: w.budget}
	go func() {
		if c.acquirePart(w.ctx, take, need, rank) == nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.events = append(w.events, name)
		}
	}()
	synctest.Wait()
	return c
}

func (w *budgetWorld) want(t *testing.T, after time.Duration, events ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.events, events) {
		t.Errorf("events %q, want %q", w.events, events)
	}
	w.events = nil
}

func TestBudget_FastAndSlowClientsTakeTurns(t *testing.T) {
	inBudgetWorld(t, func(w *budgetWorld) {
		all := w.ask("all", 80, 80, knownFast)
		for range 10 {
			w.ask("slow", 10, 10, knownSlow)
		}
		w.want(t, time.Minute, "all")
		for range 10 {
			w.ask("fast", 10, 10, knownFast)
		}
		for _, next := range []string{"fast", "slow", "fast", "slow"} {
			all.resize(all.bytes - 10)
			w.want(t, 0, next)
		}
	})
}

func TestBudget_PartialClaimsCanFinish(t *testing.T) {
	inBudgetWorld(t, func(w *budgetWorld) {
		first := w.ask("first", 30, 60, unproven)
		w.ask("second", 30, 60, unproven) // with 30 each, neither could get the rest
		w.ask("small", 10, 10, unproven)
		w.want(t, 0, "first", "small")
		mustSucceed(t, first.acquire(w.ctx, 30, unproven))
		first.release()
		w.want(t, 0, "second")
	})
}

func TestBudget_RecallsOnlyWhatIsNeededFromSlowClients(t *testing.T) {
	inBudgetWorld(t, func(w *budgetWorld) {
		for _, name := range []string{"a", "b", "c", "d"} {
			w.ask(name, 20, 20, unproven).expose(func() { w.events = append(w.events, "recall "+name) })
		}
		w.want(t, 0, "a", "b", "c", "d")
		w.ask("waits", 10, 10, unproven)
		w.want(t, w.patience/2)
		w.want(t, w.patience, "recall c", "recall d")
		w.want(t, maxSpared, "recall a", "recall b")
	})
}

func TestBudget_RecallsNothingWhileNoClaimWaits(t *testing.T) {
	inBudgetWorld(t, func(w *budgetWorld) {
		w.ask("a", 80, 80, unproven).expose(func() { w.events = append(w.events, "recall") })
		w.want(t, time.Hour, "a")
	})
}

func TestBudget_ReportsALongWaitAndWhoHoldsTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{requests: newBudget(100), work: newBudget(100), responses: newFetchBudget(100)}
		slow := &claim{budget: s.responses, client: "slow"}
		slow.resize(100)
		slow.expose(func() {})
		waiting := &claim{budget: s.responses, client: "waiting"}
		go waiting.acquire(t.Context(), 1, unproven)
		var got []int
		for _, step := range []func(){func() { time.Sleep(time.Second) }, func() { time.Sleep(2 * time.Second) },
			slow.release, func() { time.Sleep(time.Minute) }} {
			step()
			synctest.Wait()
			waits := s.MemoryWaits()
			if got = append(got, len(waits)); len(waits) > 0 &&
				(waits[0].Client != "waiting" || waits[0].Holder != "slow" || !waits[0].Responses) {
				t.Errorf("got %+v", waits[0])
			}
		}
		if !slices.Equal(got, []int{0, 1, 1, 0}) {
			t.Errorf("waits after 1 s, after 3 s, just after the end, and a minute later: %v", got)
		}
	})
}

func TestBudget_DoesNotBlameAClientForItsWait(t *testing.T) {
	inBudgetWorld(t, func(w *budgetWorld) {
		exposed := func(name string, n int64) *claim {
			c := w.ask(name, n, n, unproven)
			c.expose(func() { w.events = append(w.events, "recall "+name) })
			return c
		}
		exposed("spared", 40)
		stopped, healthy := exposed("stopped", 30), exposed("healthy", 10)
		go healthy.acquire(w.ctx, 10, unproven)
		w.want(t, 2*w.patience, "spared", "stopped", "healthy", "recall stopped")
		stopped.release()
		w.ask("waits", 30, 30, unproven)
		w.want(t, w.patience/2)
		w.want(t, w.patience, "recall healthy")
	})
}
