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
	// mendFirst and mendLast bound the pause between two attempts to repair the holes of one replica.
	mendFirst, mendLast = 10 * time.Second, 10 * time.Minute
	// StateDamaged is the state of a replica with holes. LogEnds also reports it to other nodes.
	StateDamaged = "damaged"
)

// holeFiller requests repairs for this node's replicas that have holes: sealed segments that are damaged or missing.
type holeFiller struct {
	*env
	found wait.Signal  // the store found a hole
	mu    iolock.Mutex // allows one round at a time
}

// Damaged is told by the store what it found damaged or gone; it does not block. A hole is mended, a lost replica
// handed in.
func (e *Engine) Damaged(d storage.Damage) {
	if !d.Hole {
		e.slow.add(d.Range)
		return
	}
	e.holes.found.Send()
}

// run looks at the holes of this node's replicas when one was found, and with every round of the duties.
func (h *holeFiller) run() {
	for {
		select {
		case <-h.found:
			h.mend(h.ctx)
		case <-h.ctx.Done():
			return
		}
	}
}

// mend goes through the replicas of this node that have holes (I9): where this node leads and another voter is whole,
// the lease goes there; and a repair job is asked for that fetches the missing segments alone.
func (h *holeFiller) mend(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.caughtUp() {
		return
	}
	for _, s := range h.slots.all() {
		log := s.opened()
		if log == nil || ctx.Err() != nil {
			continue
		}
		info := log.Info()
		if info.State != storage.StateHoles {
			s.mended = mending{}
			continue
		}
		st := h.machine.State()
		rg, mine, ok := h.mine(st, s.r)
		if !ok || !mine.CanVote() || log.ReplicaID() != mine.ID || time.Now().Before(s.mended.due) {
			continue
		}
		if ld := s.leading.Load(); ld != nil {
			h.handOver(ctx, rg, ld, info.Reason)
		}
		h.askMending(ctx, st, rg, info.Reason)
		s.mended.due = time.Now().Add(wait.Pause(s.mended.tries, mendFirst, mendLast))
		s.mended.tries++
	}
}

// mending counts the attempts to have one replica mended. It belongs to Engine.mend.
type mending struct {
	tries int
	due   time.Time
}

// askMending asks for a repair job that fills this node's holes, unless there is one.
func (h *holeFiller) askMending(ctx context.Context, st *fsm.State, rg *fsm.Range, why string) {
	if _, ok := st.ActiveRepair(rg.ID, h.self); ok || st.Heal().Paused {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dutyTime)
	defer cancel()
	out, err := h.cfg.Propose(ctx, &fsm.FillHoles{
		Items:    []fsm.NodeRange{{Range: rg.ID, Node: h.self}},
		Transfer: fsm.Transfer{Origin: fsm.OriginHeal, Reason: fsm.Clip(why), MaxRate: h.cfg.RepairRate},
		At:       h.cfg.Now().UnixMilli(),
	})
	if err == nil {
		err = out.Err()
	}
	if err == nil && len(out.Items) == 1 {
		err = out.Items[0].Err()
	}
	if err != nil {
		h.log.Warn("damaged segments are not mended yet", "range", st.RangeName(rg.ID), "error", err)
		return
	}
	h.log.Info("damaged segments are to be fetched again", "range", st.RangeName(rg.ID), "repair", out.Items[0].Repair)
}

// handOver gives the lease back if another voter that follows says of itself that it is whole.
func (h *holeFiller) handOver(ctx context.Context, rg *fsm.Range, ld *leadership, why string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	live := ld.live(false)
	for _, rep := range rg.Voters() {
		if rep.ID == ld.self || !rep.CanVote() || !live[rep.ID] || !h.saysWhole(ctx, rg.ID, rep) {
			continue
		}
		ld.slot.giveUp(ld.epoch, fmt.Errorf("%w: replica %d on %q is whole: %s", vtop.ErrDamaged, rep.ID, rep.Node, why))
		return
	}
}

func (h *holeFiller) saysWhole(ctx context.Context, r vtop.Range, rep fsm.Replica) bool {
	resp, err := h.cfg.Network.LogEnds(ctx, rep.Node, &peerpb.LogEndsRequest{
		Items: []*peerpb.LogEndsItem{{Range: transport.RangeTo(r), ReplicaId: uint64(rep.ID)}},
	})
	if err != nil || len(resp.GetResults()) != 1 {
		return false
	}
	m := resp.GetResults()[0]
	return m.GetCode() == peerpb.Code_CODE_UNSPECIFIED && m.GetState() != StateDamaged
}
