package controller

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/topicconfig"
)

// evenShares is the last input for which balancing found nothing to move.
type evenShares struct {
	index uint64
	disks []placement.Disk
	// noRoom: replicas would move if the disks had more room.
	noRoom bool
}

// Balancing says when the Raft leader can start the next move.
type Balancing struct {
	// Blocked is the reason why no move starts, if time alone does not end it. The other fields are then empty.
	Blocked string
	// Next is the time until the next round that can start a move. Retrying: that round is not the very next one,
	// because the planned ranges were moved or tried recently.
	Next     time.Duration
	Retrying bool
	// Settling has the nodes that have not been fit for HomeAfter, and the time until a round can give them replicas.
	Settling  map[vtop.NodeName]time.Duration
	HomeAfter time.Duration
}

// balancing explains the conditions of balanceReplicas.
func (h *targeter) balancing() Balancing {
	c := h.c
	if node := h.unsteady(); node != "" {
		return Balancing{Blocked: fmt.Sprintf("%s holds replicas, and is down or draining; see vtopctl status", node)}
	}
	if h.running >= c.cfg.MaxHeals {
		return Balancing{Blocked: fmt.Sprintf("at most %s at a time",
			phrase.CountedAs(c.cfg.MaxHeals, "replica moves", "replicas move"))}
	}
	if c.even.noRoom {
		return Balancing{Blocked: "the nodes that hold less have too little room; for an hour after a disk was full, it " +
			"needs room for twice a range's sealed segments and segment.bytes"}
	}
	roundAfter := func(at time.Duration) time.Duration {
		rounds := max(1, (at-c.spread+c.cfg.BalanceEvery-1)/max(c.cfg.BalanceEvery, 1))
		return max(0, c.spread+rounds*c.cfg.BalanceEvery-h.now)
	}
	out := Balancing{Next: roundAfter(c.retry), Retrying: c.retry > h.now, HomeAfter: c.cfg.HomeAfter,
		Settling: map[vtop.NodeName]time.Duration{}}
	for node, since := range c.fitSince {
		if at := since + c.cfg.HomeAfter; at > c.spread {
			out.Settling[node] = roundAfter(at)
		}
	}
	return out
}

// balanceReplicas moves a few replicas to nodes that have less than their share. It is only called if no range
// needs a repair.
func (h *targeter) balanceReplicas(ctx context.Context) {
	c := h.c
	if h.now-c.spread < c.cfg.BalanceEvery || h.running >= c.cfg.MaxHeals || h.state.Balance().Paused ||
		h.unsteady() != "" {
		return
	}
	c.spread, c.retry = h.now, 0
	disks := h.disks()
	if c.even.index == h.state.Index() && slices.Equal(c.even.disks, disks) {
		return
	}
	moves := Moves(h.state, disks, c.cfg.MaxHeals-h.running)
	if c.even = (evenShares{}); len(moves) == 0 {
		c.even = evenShares{h.state.Index(), disks, len(Moves(h.state, unlimited(disks), 1)) > 0}
	}
	var aims []aim
	for _, m := range moves {
		if due := c.again[subject{m.Range, m.To}].due; h.now < due {
			c.retry = min(cmp.Or(c.retry, due), due)
			continue // a recent attempt failed
		}
		r, _ := h.state.Range(m.Range)
		if h.lacksRoom(r) {
			continue // rescue knows which of its replicas can move
		}
		reason := fmt.Sprintf("%s holds less data than %s", m.To, m.From)
		if m.Bytes == 0 {
			reason = fmt.Sprintf("%s holds less data than %s, or is the preferred leader of fewer ranges", m.To, m.From)
		}
		aims = append(aims, aim{r: r, node: m.To, target: m.Target, origin: fsm.OriginBalance, reason: reason})
	}
	if len(aims) > 0 {
		c.retry = 0
	}
	h.propose(ctx, aims)
}

// disks returns the fit nodes, with the room that is left after the moves in progress.
func (h *targeter) disks() (disks []placement.Disk) {
	for n := range h.state.Nodes() {
		if !h.fit(n.Name) {
			continue
		}
		verdict := h.verdicts[n.Name]
		_, wasFull := h.c.full[n.Name]
		disks = append(disks, placement.Disk{Name: n.Name, Rack: n.Rack, Room: coarse(verdict.Health.RoomBytes),
			Full: !verdict.HasRoom || h.now-h.c.fitSince[n.Name] < h.c.cfg.HomeAfter, WasFull: wasFull})
	}
	for job := range h.state.Repairs() {
		i := slices.IndexFunc(disks, func(d placement.Disk) bool { return d.Name == job.Destination })
		if i >= 0 && job.Active() && job.Step <= fsm.RepairTransferring {
			disks[i].Reserve(placement.Holding{Bytes: max(SealedBytes(h.state, job.Range)-job.BytesDone, 0)})
		}
	}
	return disks
}

// unlimited returns the disks as if each had room for any replica, unless it is full.
func unlimited(disks []placement.Disk) (out []placement.Disk) {
	for _, d := range disks {
		out = append(out, placement.Disk{Name: d.Name, Rack: d.Rack, Full: d.Full})
	}
	return out
}

// coarse keeps the six highest bits, so that the room of an idle node is the same in each round.
func coarse(bytes uint64) int64 {
	low := max(bits.Len64(bytes)-6, 0)
	return int64(min(bytes>>low<<low, math.MaxInt64))
}

// unsteady returns a node that is in a target but is not active and alive, or "". Balancing waits for a node that
// restarts.
func (h *targeter) unsteady() vtop.NodeName {
	steady, all := map[vtop.NodeName]bool{}, true
	for n := range h.state.Nodes() {
		steady[n.Name] = h.fit(n.Name)
		all = all && (steady[n.Name] || n.State == fsm.NodeGone) // a removed node in a target needs a repair
	}
	if all {
		return ""
	}
	for r := range h.state.Ranges() {
		for _, node := range r.Target {
			if !steady[node] {
				return node
			}
		}
	}
	return ""
}

// Moves returns the next moves, at most limit, that give the nodes equal shares. Ranges whose replicas are
// already changing don't move.
func Moves(state *fsm.State, disks []placement.Disk, limit int) []placement.Move {
	var ranges []placement.Holding
	for r := range state.Ranges() {
		ranges = append(ranges, holding(state, r))
	}
	return placement.Spread(disks, ranges, limit)
}

// holding converts a range for package placement. The metadata does not have the size of the open segment.
func holding(state *fsm.State, r *fsm.Range) placement.Holding {
	out := placement.Holding{Range: r.ID, Bytes: SealedBytes(state, r.ID), Target: r.Target,
		Fixed: !r.Started || len(r.Replicas) != len(r.Target) || !targetVotes(r)}
	if topic, ok := state.Topic(r.ID.Topic); ok && unsealed(r) > 0 {
		out.Tail = topicconfig.Parse(topic.Settings()).RollBytes()
	}
	return out
}

// unsealed returns the number of committed records that are in no sealed segment.
func unsealed(r *fsm.Range) int64 { return r.AllGaps().Count(max(r.CatalogueEnd, r.LogStart), r.Floor) }

// SealedBytes returns the size of a range's sealed segments. The open segment does not count, because its size
// differs between the replicas.
func SealedBytes(state *fsm.State, r vtop.Range) (sum int64) {
	for seg := range state.Catalogue(r) {
		sum += seg.Bytes
	}
	return sum
}
