package replica

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// The leader reports its lagging followers with the floor, so that every node can list the replicas that are in sync.
// Only tools read that list: acknowledgements and promotions never depend on it.

// connectTicks is the number of duty intervals for which a new flow keeps its follower's earlier standing. Otherwise
// every new lease would shorten the list until its followers have answered.
const connectTicks = 3

// lagging returns the voters that are not up to date, in order of their ids. The caller must not hold a peer's lock.
func (l *leadership) lagging(rg *fsm.Range) (ids []vtop.ReplicaID) {
	for _, f := range *l.flows.Load() {
		if rep, _ := rg.Replica(f.replica); rep.CanVote() && f.lags(rg) {
			ids = append(ids, f.replica)
		}
	}
	slices.Sort(ids)
	return ids
}

func (f *flow) lags(rg *fsm.Range) bool {
	f.peer.mu.Lock()
	defer f.peer.mu.Unlock()
	return !f.upToDateLocked() && (f.grace == 0 || slices.Contains(rg.Lagging, f.replica))
}

// countDownLocked is called once per duty interval. It ends the grace of a new flow.
func (f *flow) countDownLocked() {
	if f.grace = max(f.grace-1, 0); f.upToDateLocked() {
		f.grace = 0
	}
}
