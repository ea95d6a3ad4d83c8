package repair

import (
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
)

// budgets holds one budget for this node and one for each source, which all transfers share. A budget is removed when
// its last user releases it, so that the next transfer starts at the initial rate.
type budgets struct {
	mu sync.Mutex
	of map[vtop.NodeName]*sharedBudget
}

type sharedBudget struct {
	*budget.Budget
	users int
}

// acquire returns the budget of a node. Call release when it is no longer used.
func (b *budgets) acquire(node vtop.NodeName) *budget.Budget {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.of[node] == nil {
		b.of[node] = &sharedBudget{Budget: budget.New()}
	}
	b.of[node].users++
	return b.of[node].Budget
}

// release ends one use of a node's budget, and reports whether it was the last.
func (b *budgets) release(node vtop.NodeName) (last bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.of[node].users--
	if last = b.of[node].users == 0; last {
		delete(b.of, node)
	}
	return last
}

// useOwnBudget returns the budget of this node. When its last user calls end, the buffers are freed too.
func (r *Runner) useOwnBudget() (own *budget.Budget, end func()) {
	return r.budgets.acquire(r.cfg.Self), func() {
		if r.budgets.release(r.cfg.Self) {
			r.buffers.drop()
		}
	}
}
