package meta

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/fsm"
)

// Two of three voters are removed at the same time. Each removal alone leaves a majority, but both together don't.
func TestPropose_ConcurrentRemovalsKeepTheMajority(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c"}
	w := newCluster(t, names...)
	leader := w.leader()
	names = slices.DeleteFunc(names, func(name string) bool { return w.box(name) == leader })
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { _, errs[i] = leader.meta.Propose(t.Context(), &fsm.RemoveNode{Name: w.box(name).name}) })
	}
	wg.Wait()
	removed := slices.Index(errs, nil)
	if removed < 0 || !errors.Is(errs[1-removed], &fsm.Refusal{Code: fsm.CodeNoMajority}) {
		t.Fatalf("the removals of %v returned %v, want one success and one refusal", names, errs)
	}
	if _, err := leader.meta.Propose(t.Context(), &fsm.RemoveNode{Name: w.box(names[removed]).name}); err != nil {
		t.Errorf("the repeat of a removal: %v", err)
	}
}
