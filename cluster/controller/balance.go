package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// evenShares is the last input for which balancing found nothing to move.
type evenShares struct {
	index uint64
	disks []placement.Disk
}

// balanceReplicas moves a few replicas to nodes that have less than their share. It is only called if no range
// needs a repair.
func (h *targeter) balanceReplicas(ctx context.Context) {
	c := h.c
	if h.now-c.spread < c.cfg.BalanceEvery || h.running >= c.cfg.MaxHeals || h.state.Balance().Paused || !h.steady() {
		return
	}
	c.spread = h.now
	var disks []placement.Disk
	for n := range h.state.Nodes() {
		if h.fit(n.Name) {
			disks = append(disks, placement.Disk{Name: n.Name, Rack: n.Rack, Full: !h.verdicts[n.Name].HasRoom ||
				h.now-c.fitSince[n.Name] < c.cfg.HomeAfter})
		}
	}
	if c.even.index == h.state.Index() && slices.Equal(c.even.disks, disks) {
		return
	}
	moves := Moves(h.state, disks, c.cfg.MaxHeals-h.running)
	if len(moves) == 0 {
		c.even = evenShares{h.state.Index(), disks}
	}
	var aims []aim
	for _, m := range moves {
		if h.now < c.again[subject{m.Range, m.To}].due {
			continue // a recent attempt failed
		}
		r, _ := h.state.Range(m.Range)
		reason := fmt.Sprintf("%s holds less data than %s", m.To, m.From)
		if m.Bytes == 0 {
			reason = fmt.Sprintf("%s holds less data than %s, or is the preferred leader of fewer ranges", m.To, m.From)
		}
		aims = append(aims, aim{r: r, node: m.To, target: m.Target, origin: fsm.OriginBalance, reason: reason})
	}
	h.propose(ctx, aims)
}

// steady reports whether all nodes that are in a target are active and alive. Balancing waits for a node that
// restarts.
func (h *targeter) steady() bool {
	steady, all := map[vtop.NodeName]bool{}, true
	for n := range h.state.Nodes() {
		steady[n.Name] = h.fit(n.Name)
		all = all && steady[n.Name]
	}
	if all {
		return true
	}
	for r := range h.state.Ranges() {
		for _, node := range r.Target {
			if !steady[node] {
				return false
			}
		}
	}
	return true
}

// Moves returns the next moves, at most limit, that give the nodes equal shares. Ranges whose replicas are
// already changing don't move.
func Moves(state *fsm.State, disks []placement.Disk, limit int) []placement.Move {
	var ranges []placement.Holding
	for r := range state.Ranges() {
		changing := !r.Started || len(r.Replicas) != len(r.Target) || !targetVotes(r)
		ranges = append(ranges,
			placement.Holding{Range: r.ID, Bytes: SealedBytes(state, r.ID), Target: r.Target, Fixed: changing})
	}
	return placement.Spread(disks, ranges, limit)
}

// SealedBytes returns the size of a range's sealed segments. The open segment does not count, because its size
// differs between the replicas.
func SealedBytes(state *fsm.State, r vtop.Range) (sum int64) {
	for seg := range state.Catalogue(r) {
		sum += seg.Bytes
	}
	return sum
}
