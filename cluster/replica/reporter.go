package replica

import (
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// reporter reports two things to the metadata: leases that this node releases, and replicas that may have lost data
// (its own and those of its followers). It proposes the reports in batches, and repeats them until they are applied or
// obsolete. It holds at most one release per range and one loss per replica (I13).
type reporter struct {
	*env
	wake wait.Signal

	mu       sync.Mutex
	releases map[vtop.Range]fsm.Release
	losses   map[vtop.ReplicaID]loss
}

type loss struct {
	replica fsm.LostReplica
	reason  lossReason
	// recovery is the range's lastRecovery when the loss was found. A later recovery has accepted the loss and cleared
	// the mark, which must not look like a report that is still due. The replica's node reports what is still wrong.
	recovery uint64
}

// lossReason groups the lost replicas that can be reported in one command.
type lossReason struct {
	node vtop.NodeName
	why  string
}

func newReporter(e *env) *reporter {
	return &reporter{env: e, wake: wait.NewSignal(), releases: make(map[vtop.Range]fsm.Release),
		losses: make(map[vtop.ReplicaID]loss)}
}

func (rp *reporter) release(r fsm.Release) {
	rp.mu.Lock()
	rp.releases[r.Range] = r
	rp.mu.Unlock()
	rp.wake.Send()
}

// lost reports that a replica on the given node may have lost records.
func (rp *reporter) lost(node vtop.NodeName, r fsm.LostReplica, why string) {
	rg, ok := rp.machine.State().Range(r.Range)
	if !ok {
		return
	}
	rp.mu.Lock()
	rp.losses[r.ReplicaID] = loss{r, lossReason{node, fsm.Clip(why)}, lastRecovery(rg)}
	rp.mu.Unlock()
	rp.wake.Send()
}

func (rp *reporter) run() {
	for rp.wake.Wait(rp.ctx) {
		pause := retry
		for rp.once() {
			if pause.Sleep(rp.ctx) != nil {
				return
			}
		}
	}
}

// once proposes all pending reports and returns true if any are still pending afterwards.
func (rp *reporter) once() bool {
	rp.prune()
	rp.mu.Lock()
	releases := slices.Collect(maps.Values(rp.releases))
	byReason := make(map[lossReason][]fsm.LostReplica)
	for _, l := range rp.losses {
		byReason[l.reason] = append(byReason[l.reason], l.replica)
	}
	rp.mu.Unlock()
	at := rp.cfg.Now().UnixMilli()
	for part := range slices.Chunk(releases, fsm.MaxItems) {
		rp.report(&fsm.ReleaseLeases{Items: part, At: at})
	}
	for reason, items := range byReason {
		node, ok := rp.machine.State().Node(reason.node)
		if !ok {
			continue // its replicas are gone, too
		}
		for part := range slices.Chunk(items, fsm.MaxItems) {
			rp.report(&fsm.MarkReplicasLost{
				Node: node.Name, Storage: node.Storage, Incarnation: node.Incarnation, Items: part, Reason: reason.why, At: at,
			})
		}
	}
	rp.prune()
	rp.mu.Lock()
	defer rp.mu.Unlock()
	return len(rp.releases)+len(rp.losses) > 0
}

func (rp *reporter) report(cmd fsm.Command) {
	if _, err := rp.propose(rp.ctx, cmd); err != nil && rp.ctx.Err() == nil {
		rp.log.Warn("cannot report released leases or lost replicas", "command", fsm.OpOf(cmd), "error", err)
	}
}

// prune drops the reports that are applied or obsolete.
func (rp *reporter) prune() {
	st := rp.machine.State()
	rp.mu.Lock()
	defer rp.mu.Unlock()
	for r, release := range rp.releases {
		rg, ok := st.Range(r)
		if !ok || rg.Lease.Epoch != release.Epoch || !rg.Lease.HeldBy(rp.self, rp.cfg.Incarnation()) {
			delete(rp.releases, r)
		}
	}
	for id, l := range rp.losses {
		if rg, ok := st.Range(l.replica.Range); ok && lastRecovery(rg) <= l.recovery {
			if rep, ok := rg.Replica(id); ok && rep.Lost == "" {
				continue
			}
		}
		delete(rp.losses, id)
	}
}
