package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// cancel ends repairs that are not needed any more. The node that was to be replaced returns to the target.
func (h *targeter) cancel(ctx context.Context) {
	jobs := map[string][]*fsm.RepairJob{}
	for job := range h.state.Repairs() {
		if !job.Active() || job.Holes {
			continue
		}
		if why := h.whyUnneeded(job); why != "" {
			jobs[why] = append(jobs[why], job)
		}
	}
	for why, list := range jobs {
		list = list[:min(len(list), fsm.MaxItems)]
		cmd := &fsm.CancelRepairs{Reason: why, At: time.Now().UnixMilli()}
		for _, job := range list {
			cmd.IDs = append(cmd.IDs, job.ID)
		}
		if _, err := h.c.command(ctx, cmd); err != nil {
			h.c.cfg.Log.Warn("failed to cancel repairs", "reason", why, "repairs", len(list), "error", err)
			continue
		}
		for _, job := range list {
			if job.Origin != fsm.OriginOperator {
				h.running--
			}
		}
		h.c.cfg.Log.Info("repairs cancelled", "reason", why, "repairs", len(list))
	}
}

// whyUnneeded returns the reason to end a repair, or "". If a node returns before it was replaced, it keeps its
// place in the target, and the leader sends it what it missed.
func (h *targeter) whyUnneeded(job *fsm.RepairJob) string {
	if why := h.noSource(job); why != "" {
		return why
	}
	if job.Origin == fsm.OriginBalance && h.staysFull(job.Destination) && !h.copied(job) {
		return fmt.Sprintf("the disk of %s is full", job.Destination)
	}
	r, ok := h.state.Range(job.Range)
	if !ok || job.Replace == job.Destination || job.Step > fsm.RepairCatchingUp {
		return ""
	}
	if _, votes := r.VoterOn(job.Replace); !votes || !h.fit(job.Replace) {
		return ""
	}
	switch job.Origin {
	case fsm.OriginDrain:
		return fmt.Sprintf("%s is no longer draining", job.Replace)
	case fsm.OriginHeal:
		return fmt.Sprintf("%s is back", job.Replace)
	}
	return ""
}

// noSource returns a reason if all the nodes are gone from which a repair may copy. While healing is paused, the
// repair continues to wait, because nodes may be down for maintenance.
func (h *targeter) noSource(job *fsm.RepairJob) string {
	if job.Step > fsm.RepairTransferring || len(job.Sources) == 0 || h.state.Heal().Paused {
		return ""
	}
	var gone string
	for _, node := range job.Sources {
		if gone = h.gone(node); gone == "" {
			return ""
		}
	}
	return fsm.Clip(fmt.Sprintf("all source nodes of the repair (--source) are gone: %s; "+
		"start the repair again without --source", gone))
}
