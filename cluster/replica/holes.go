package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// fillPauseMin and fillPauseMax bound the pause between two attempts to repair the holes of one replica.
	fillPauseMin, fillPauseMax = 10 * time.Second, 10 * time.Minute
	// StateDamaged is the state of a replica with holes. LogEnds also reports it to other nodes.
	StateDamaged = "damaged"
)

// holeFiller requests repairs for this node's replicas that have holes: sealed segments that are damaged or missing.
type holeFiller struct {
	*env
	found wait.Signal  // the store found a hole
	mu    iolock.Mutex // allows one round at a time
}

// Damaged is called by the store when it finds damaged or missing files. The engine then requests a repair for a hole,
// or reports a lost replica. Damaged does not block.
func (e *Engine) Damaged(d storage.Damage) {
	if !d.Hole {
		e.slow.add(d.Range)
		return
	}
	if s := e.slots.get(d.Range, false); s != nil {
		s.touch()
	}
	e.holes.found.Send()
}

// run calls fill whenever the store finds a hole. Every round of the duties calls fill too.
func (h *holeFiller) run() {
	for h.found.Wait(h.ctx) {
		h.fill(h.ctx, h.agenda.slots())
	}
}

// fill requests a repair job for each of the replicas that has holes (I9). The job fetches only the missing
// segments. If this node leads the range and another voter is healthy, fill also releases the lease.
func (h *holeFiller) fill(ctx context.Context, slots []*slot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.caughtUp() {
		return
	}
	for _, s := range slots {
		log := s.opened()
		if log == nil || ctx.Err() != nil {
			continue
		}
		info := log.Info()
		if info.State != storage.StateHoles {
			s.filling = wait.Retry{}
			continue
		}
		st := h.machine.State()
		rg, mine, ok := h.mine(st, s.r)
		if !ok || !mine.CanVote() || log.ReplicaID() != mine.ID || s.filling.Left() > 0 {
			continue
		}
		if ld := s.leading.Load(); ld != nil {
			h.yieldLease(ctx, rg, ld, info.Reason)
		}
		h.requestRepair(ctx, st, rg, info.Reason)
		s.filling.Failed(fillPauseMin, fillPauseMax) // every attempt counts as failed until the holes are gone
	}
}

// requestRepair requests a repair job that fills this node's holes, unless one is active or healing is paused.
func (h *holeFiller) requestRepair(ctx context.Context, st *fsm.State, rg *fsm.Range, why string) {
	if _, ok := st.ActiveRepair(rg.ID, h.self); ok || st.Heal().Paused {
		return
	}
	out, err := h.propose(ctx, &fsm.FillHoles{
		Items:    []fsm.NodeRange{{Range: rg.ID, Node: h.self}},
		Transfer: fsm.Transfer{Origin: fsm.OriginHeal, Reason: fsm.Clip(why), MaxRate: h.cfg.RepairRate},
		At:       h.cfg.Now().UnixMilli(),
	})
	if err == nil && len(out.Items) == 1 {
		err = out.Items[0].Err()
	}
	if err != nil {
		h.log.Warn("cannot request the repair of damaged segments", "range", st.RangeName(rg.ID), "error", err)
		return
	}
	h.log.Info("requested the repair of damaged segments", "range", st.RangeName(rg.ID), "repair", out.Items[0].Repair)
}

// yieldLease releases the lease if another voter follows and reports that it is healthy.
func (h *holeFiller) yieldLease(ctx context.Context, rg *fsm.Range, ld *leadership, why string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	live := ld.live(false)
	for _, rep := range rg.Voters() {
		if rep.ID == ld.self || !rep.CanVote() || !live[rep.ID] || !h.reportsHealthy(ctx, rg.ID, rep) {
			continue
		}
		ld.slot.giveUp(ld.epoch,
			fmt.Errorf("%w: replica %d on %q is healthy and can lead instead: %s", vtop.ErrDamaged, rep.ID, rep.Node, why))
		return
	}
}

func (h *holeFiller) reportsHealthy(ctx context.Context, r vtop.Range, rep fsm.Replica) bool {
	resp, err := transport.LogEnds.Call(ctx, h.cfg.Network, rep.Node, &peerpb.LogEndsRequest{
		Items: []*peerpb.LogEndsItem{{Range: transport.RangeTo(r), ReplicaId: uint64(rep.ID)}},
	})
	if err != nil || len(resp.GetResults()) != 1 {
		return false
	}
	m := resp.GetResults()[0]
	return m.GetCode() == peerpb.Code_CODE_UNSPECIFIED && m.GetState() != StateDamaged
}
