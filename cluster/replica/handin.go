package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// handIn reports to the metadata the leases that this node gives back, and the replicas that may have forgotten
// records: its own, and those that follow it. It gathers reports, proposes them in batches, and repeats them until the
// applied state shows them or makes them pointless. It holds at most one lease per range, and one entry per replica
// (I13).
type handIn struct {
	*env
	wake wait.Signal

	mu       sync.Mutex
	releases map[vtop.Range]fsm.Release
	losses   map[vtop.ReplicaID]loss
}

type loss struct {
	replica fsm.LostReplica
	reason  lossReason
}

// lossReason is what replicas share that are reported together.
type lossReason struct {
	node vtop.NodeName
	why  string
}

func newHandIn(e *env) *handIn {
	return &handIn{env: e, wake: wait.NewSignal(), releases: make(map[vtop.Range]fsm.Release),
		losses: make(map[vtop.ReplicaID]loss)}
}

func (h *handIn) release(r fsm.Release) {
	h.mu.Lock()
	h.releases[r.Range] = r
	h.mu.Unlock()
	h.wake.Send()
}

// lost reports that a replica on some node may have forgotten records.
func (h *handIn) lost(node vtop.NodeName, r fsm.LostReplica, why string) {
	h.mu.Lock()
	h.losses[r.ReplicaID] = loss{r, lossReason{node, fsm.Clip(why)}}
	h.mu.Unlock()
	h.wake.Send()
}

func (h *handIn) run() {
	for {
		select {
		case <-h.wake:
		case <-h.ctx.Done():
			return
		}
		pause := retry
		for h.once() {
			if pause.Sleep(h.ctx) != nil {
				return
			}
		}
	}
}

// once proposes what is there and reports whether something is left.
func (h *handIn) once() bool {
	h.prune()
	h.mu.Lock()
	releases := make([]fsm.Release, 0, len(h.releases))
	for _, r := range h.releases {
		releases = append(releases, r)
	}
	byReason := make(map[lossReason][]fsm.LostReplica)
	for _, l := range h.losses {
		byReason[l.reason] = append(byReason[l.reason], l.replica)
	}
	h.mu.Unlock()
	at := h.cfg.Now().UnixMilli()
	for part := range slices.Chunk(releases, fsm.MaxItems) {
		h.propose(&fsm.ReleaseLeases{Items: part, At: at})
	}
	for reason, items := range byReason {
		node, ok := h.machine.State().Node(reason.node)
		if !ok {
			continue // its replicas are gone, too
		}
		for part := range slices.Chunk(items, fsm.MaxItems) {
			h.propose(&fsm.MarkReplicasLost{
				Node: node.Name, Storage: node.Storage, Incarnation: node.Incarnation, Items: part, Reason: reason.why, At: at,
			})
		}
	}
	h.prune()
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.releases)+len(h.losses) > 0
}

func (h *handIn) propose(cmd fsm.Command) {
	ctx, cancel := context.WithTimeout(h.ctx, 5*time.Second)
	defer cancel()
	out, err := h.cfg.Propose(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	if err != nil && h.ctx.Err() == nil {
		h.log.Warn("handing in", "command", cmd.Op(), "error", err)
	}
}

// prune drops what the applied state shows already, or what it has overtaken.
func (h *handIn) prune() {
	st := h.machine.State()
	h.mu.Lock()
	defer h.mu.Unlock()
	for r, release := range h.releases {
		rg, ok := st.Range(r)
		if !ok || rg.Lease.Epoch != release.Epoch || !rg.Lease.HeldBy(h.self, h.cfg.Incarnation()) {
			delete(h.releases, r)
		}
	}
	for id, l := range h.losses {
		if rg, ok := st.Range(l.replica.Range); ok {
			if rep, ok := rg.Replica(id); ok && rep.Lost == "" {
				continue
			}
		}
		delete(h.losses, id)
	}
}
