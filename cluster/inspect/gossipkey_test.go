package inspect

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
)

// No node starts a step before all nodes have finished the previous one, no matter which step fails.
func TestRotateKey_StopsWhereANodeIsMissing(t *testing.T) {
	steps := []string{"", "add", "use", "retire"}
	for at, missing := range steps {
		var mu sync.Mutex
		taken := map[vtop.NodeName]string{}
		r := rotateKey(t.Context(), []vtop.NodeName{"n3", "n1", "n2"},
			func(_ context.Context, name vtop.NodeName, step string) error {
				mu.Lock()
				defer mu.Unlock()
				if name == "n2" && step == missing {
					return errors.New("no answer")
				}
				taken[name] = step
				return nil
			})
		if r.Done != (missing == "") {
			t.Errorf("n2 does not take %q: done %v", missing, r.Done)
		}
		reached := "retire"
		if at > 0 {
			reached = steps[at]
		}
		if taken["n1"] != reached || taken["n3"] != reached || r.Nodes[0].Node != "n1" || r.Nodes[0].Step != reached {
			t.Errorf("n2 does not take %q: others took %v, result %+v", missing, taken, r.Nodes)
		}
		if at > 0 && (r.Nodes[1].Step != steps[at-1] || r.Nodes[1].Reason == "") {
			t.Errorf("n2 does not take %q: result %+v", missing, r.Nodes[1])
		}
	}
}
