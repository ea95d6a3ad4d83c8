package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// slotMoves is the maximum number of slots with groups that leave a healthy coordinator in one round. The clients
// of each of these slots have to find the new coordinator.
const slotMoves = 2

// manyDeleted is the fall in the number of groups that postpones such a round. Some clients repeat a whole DeleteGroups
// if one of its slots moves, and then report the deleted groups as not found.
const manyDeleted = 20

// site is a node that can coordinate consumer groups.
type site struct {
	placement.Node
	// home: the node has been fit for long enough to get slots with groups.
	home bool
	// busy is the number of its slots with groups, and slots the number of all its slots.
	busy, slots int
}

// relieves reports whether the node's disk is neither full nor slow.
func (n *site) relieves() bool { return n.HasRoom && !n.Slow }

// slotHolder is a slot and its holder.
type slotHolder struct {
	lease *fsm.Coordinator
	// busy: the slot has groups or transactional ids, so their clients notice a move.
	busy bool
	// pinned: one of the groups has members. A move could cost them their sessions, so balance is no reason for one.
	pinned bool
	// lost is the reason why the slot needs another holder, or "".
	lost string
	// alive: the holder is running. It keeps the slot if no other node can take it.
	alive bool
}

// unplaced records since when there have been slots that no node can take, and whether this was logged.
type unplaced struct {
	since  time.Duration
	logged bool
}

// coordinate gives the slots of failed coordinators to the nodes with the fewest slots, and balances the others.
// Slots without groups and transactional ids move immediately, because no client notices it. The others move a few at a
// time, once per BalanceEvery, and only while their groups have no members.
func (c *Controller) coordinate(ctx context.Context, v view, nodes []placement.Node) {
	now := c.now()
	sites := make([]*site, 0, len(nodes))
	for _, n := range nodes {
		sites = append(sites, &site{Node: n, home: n.HasRoom && !n.Slow && c.fitLongEnough(n.Name, now)})
	}
	s := &spread{sites: sites, slots: v.slots(sites)}
	s.place()
	s.even()
	groups := v.state.GroupCount()
	if c.mostGroups = max(c.mostGroups, groups); now-c.slotsBalanced >= c.cfg.BalanceEvery {
		if c.mostGroups-groups < manyDeleted {
			s.evenBusy(slotMoves)
		}
		c.slotsBalanced, c.mostGroups = now, groups
	}
	c.noteUnplaced(now, s.unplaced)
	if len(s.grants) > 0 {
		c.proposeSlots(ctx, s.grants)
	}
}

// noteUnplaced logs once that slots have had no coordinator for a while. It does not log immediately, because a
// new Raft leader has not received beats yet.
func (c *Controller) noteUnplaced(now time.Duration, slots int) {
	switch {
	case slots == 0:
		c.unplaced = unplaced{}
	case c.unplaced.since == 0:
		c.unplaced.since = now
	case !c.unplaced.logged && now-c.unplaced.since >= c.cfg.PromotionDeadline:
		c.unplaced.logged = true
		c.cfg.Log.Warn("no node can coordinate consumer groups", "slots", slots)
	}
}

// slots finds out which slots need another holder, and counts the slots that each node keeps.
func (v view) slots(sites []*site) []*slotHolder {
	byName := map[vtop.NodeName]*site{}
	room, relief := false, false
	for _, n := range sites {
		byName[n.Name] = n
		room, relief = room || n.HasRoom, relief || n.relieves()
	}
	out := make([]*slotHolder, 0, fsm.GroupSlots)
	transactional := v.slotsWithTransactions()
	for lease := range v.state.Coordinators() {
		h := &slotHolder{lease: lease, lost: v.processLost(lease.Holder, lease.Incarnation), busy: transactional[lease.Slot]}
		for range v.state.GroupsOf(lease.Slot) {
			h.busy, h.pinned = true, v.state.SlotHasMembers(lease.Slot)
			break
		}
		verdict := v.verdicts[lease.Holder]
		h.alive = verdict.Alive && verdict.Incarnation == lease.Incarnation
		switch {
		case lease.Holder == "":
			h.lost = "no holder"
		case h.lost == "" && !verdict.HasRoom && room:
			h.lost = fmt.Sprintf("%s: %s", lease.Holder, verdict.Reason)
		case h.lost == "" && v.givesUp(lease.Holder) && relief:
			h.lost = slowReason(lease.Holder)
		}
		if h.lost == "" {
			byName[lease.Holder].hold(h, 1)
		}
		out = append(out, h)
	}
	return out
}

// slotsWithTransactions marks the slots that have a transactional id. A few hundred ids mark them all.
func (v view) slotsWithTransactions() (has [fsm.GroupSlots]bool) {
	left := len(has)
	for t := range v.state.Transactions() {
		if slot := fsm.TransactionSlot(t.ID); !has[slot] {
			if has[slot], left = true, left-1; left == 0 {
				break
			}
		}
	}
	return has
}

func (n *site) hold(h *slotHolder, count int) {
	n.slots += count
	if h.busy {
		n.busy += count
	}
}

// spread decides which node coordinates which slots. It uses neither a clock nor the state machine.
type spread struct {
	sites  []*site
	slots  []*slotHolder
	grants []fsm.CoordinatorGrant
	// unplaced is the number of slots that no node can take.
	unplaced int
}

// place gives every lost slot to the fit node with the fewest slots. A slow disk is the second choice, and a full
// one the last. If no node is fit, the slot stays with its holder, if that is still running.
func (s *spread) place() {
	for _, h := range s.slots {
		if h.lost == "" {
			continue
		}
		to := cmp.Or(s.least((*site).relieves, h.busy), s.least(func(n *site) bool { return n.HasRoom }, h.busy),
			s.least(func(n *site) bool { return n.Fit }, h.busy))
		if to == nil {
			if !h.alive {
				s.unplaced++
			}
			continue
		}
		s.move(h, nil, to, h.lost)
	}
}

// least returns the node with the fewest slots among those that may take one. It compares the slots of the same
// kind first, then all slots.
func (s *spread) least(may func(*site) bool, busy bool) (best *site) {
	for _, n := range s.sites {
		if may(n) && (best == nil || compareSites(n, best, busy) < 0) {
			best = n
		}
	}
	return best
}

func compareSites(a, b *site, busy bool) int {
	if busy {
		return cmp.Or(cmp.Compare(a.busy, b.busy), cmp.Compare(a.slots, b.slots))
	}
	return cmp.Compare(a.slots, b.slots)
}

// move records a grant. from is nil if no node holds the slot.
func (s *spread) move(h *slotHolder, from, to *site, reason string) {
	s.grants = append(s.grants, fsm.CoordinatorGrant{
		Slot: h.lease.Slot, Holder: to.Name, Incarnation: to.Incarnation, Expected: h.lease.Epoch, Reason: reason,
	})
	if from != nil {
		from.hold(h, -1)
	}
	to.hold(h, 1)
	// Each slot moves once per round.
	s.slots = slices.DeleteFunc(slices.Clone(s.slots), func(x *slotHolder) bool { return x == h })
}

// even moves slots without groups until no node has two more than another.
func (s *spread) even() {
	for {
		to := s.least((*site).relieves, false)
		h, from := s.heaviest(false, func(n *site) int { return n.slots })
		if to == nil || h == nil || from.slots-to.slots < 2 {
			return
		}
		s.move(h, from, to, "coordinators are balanced")
	}
}

// evenBusy moves at most limit slots with groups to nodes that have been fit for a while.
func (s *spread) evenBusy(limit int) {
	for range limit {
		to := s.least(func(n *site) bool { return n.home }, true)
		h, from := s.heaviest(true, func(n *site) int { return n.busy })
		if to == nil || h == nil || from.busy-to.busy < 2 {
			return
		}
		s.move(h, from, to, "coordinators are balanced")
	}
}

// heaviest returns a movable slot of the given kind, and the node that holds it: the one with the highest weight.
func (s *spread) heaviest(busy bool, weight func(*site) int) (found *slotHolder, from *site) {
	for _, h := range s.slots {
		if h.busy != busy || h.pinned || h.lost != "" {
			continue
		}
		at := slices.IndexFunc(s.sites, func(n *site) bool { return n.Name == h.lease.Holder })
		if n := s.sites[at]; from == nil || weight(n) > weight(from) {
			found, from = h, n
		}
	}
	return found, from
}

func (c *Controller) proposeSlots(ctx context.Context, grants []fsm.CoordinatorGrant) {
	out, err := c.command(ctx, &fsm.GrantCoordinators{Items: grants, At: time.Now().UnixMilli()})
	if err != nil {
		c.cfg.Log.Warn("failed to grant coordinators", "slots", len(grants), "error", err)
		return
	}
	granted, why := map[vtop.NodeName]int{}, map[vtop.NodeName]string{}
	announced := handover.Grants{Index: out.Index, Slots: map[fsm.Slot]vtop.Lease{}}
	for i, item := range out.Items {
		if err := item.Err(); err != nil {
			c.cfg.Log.Info("coordinator grant refused", "slot", item.Slot, "error", err)
			continue
		}
		announced.Slots[item.Slot] = vtop.Lease{Holder: grants[i].Holder, Incarnation: grants[i].Incarnation,
			Epoch: item.Epoch}
		granted[grants[i].Holder]++
		why[grants[i].Holder] = grants[i].Reason
		c.cfg.Log.Debug("coordinator granted", "slot", item.Slot, "holder", grants[i].Holder, "epoch", item.Epoch, "reason",
			grants[i].Reason)
	}
	c.announce(ctx, announced)
	for node, n := range granted {
		c.cfg.Log.Info("coordinators granted", "holder", node, "slots", n, "reason", why[node])
	}
}
