package replica

import (
	"fmt"

	"github.com/vtop-log/vtop"
)

// RefuseWaiting fails all waiting batches with vtop.ErrNotLeader. A node calls it when its disk hangs: it cannot
// acknowledge anything and is about to lose its leases. Clients then find the next leader without waiting for their own
// timeouts. The batches stay in the log and their outcome is unknown; the retry of an idempotent producer is
// deduplicated.
func (e *Engine) RefuseWaiting(why string) {
	for ld := range e.activeLeaderships {
		ld.mu.Lock()
		waiting := ld.one.all(ld.all.all(nil))
		ld.mu.Unlock()
		for _, w := range waiting {
			w.fail(fmt.Errorf("%w: range %s offset %d: %s", vtop.ErrNotLeader, ld.r, w.base, why))
		}
	}
}
