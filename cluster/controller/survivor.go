package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// keepSurvivors lets ranges continue that had two voters and lost one. One of two voters is not a majority. But
// every acknowledged record was on both voters, so the remaining one has all of them. It becomes the only voter,
// and then the range gets a second one again, because its target has two nodes.
func (h *targeter) keepSurvivors(ctx context.Context) {
	if h.state.Heal().Paused {
		return
	}
	for _, r := range h.ranges {
		kept, why := h.survivor(r)
		if why == "" {
			continue
		}
		h.c.targets.add(r.ID)
		end, err := h.logEnd(ctx, r, kept)
		if err == nil && end < max(r.Floor, r.SettleMark) {
			err = fmt.Errorf("its log ends at offset %d, but records up to %d may have been acknowledged", end,
				max(r.Floor, r.SettleMark))
		}
		if err == nil {
			_, err = h.c.command(ctx, &fsm.RecoverRange{
				Range: r.ID, Keep: kept.ID, Config: r.ConfigVersion, Epoch: r.LastEpoch, From: end, To: end,
				At: time.Now().UnixMilli(), Complete: feature.Enabled(feature.OffsetGaps, h.state.Cluster().Level),
				Reason: fsm.Clip(fmt.Sprintf("%s; %s has every acknowledged record, because both voters had to acknowledge it",
					why, kept.Node)),
			})
		}
		name := h.state.RangeName(r.ID)
		if err != nil {
			h.stuck[r.ID] = fmt.Sprintf("%s; the other voter, on %s, can't continue alone: %v", why, kept.Node, err)
			h.c.cfg.Log.Warn("range lost one of two voters and can't continue with the other", "range", name,
				"node", kept.Node, "error", err)
			continue
		}
		h.c.cfg.Log.Info("range lost one of two voters and continues with the other", "range", name, "node", kept.Node,
			"reason", why)
	}
}

// survivor returns the remaining one of two voters, and why the other one will not return. why is empty if both
// are available, or may return.
func (h *targeter) survivor(r *fsm.Range) (kept fsm.Replica, why string) {
	voters := r.Voters()
	if len(voters) != 2 {
		return kept, ""
	}
	for i, rep := range voters {
		other := voters[1-i]
		if !rep.CanVote() || !h.alive(rep.Node) {
			continue
		}
		if other.Lost != "" {
			return rep, fmt.Sprintf("the replica on %s is lost: %s", other.Node, other.Lost)
		}
		if gone := h.gone(other.Node); gone != "" {
			return rep, gone
		}
	}
	return kept, ""
}

// logEnd asks a replica for its log end.
func (h *targeter) logEnd(ctx context.Context, r *fsm.Range, rep fsm.Replica) (vtop.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, h.c.cfg.LogEndTimeout)
	defer cancel()
	ends, err := h.c.cfg.LogEnds(ctx, rep.Node, []Ask{{r.ID, rep.ID}})
	if err != nil {
		return 0, err
	}
	for _, e := range ends {
		if e.Range == r.ID {
			return r.ProvenEnd(e.End, e.LastEpoch), nil
		}
	}
	return 0, fmt.Errorf("%s did not report the log end of replica %d", rep.Node, rep.ID)
}
