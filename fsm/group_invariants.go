package fsm

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
)

// check checks that each slot is held by a node of the cluster or by nobody, that members and offsets belong to
// groups and ranges that exist, and that all counters are right.
func (t *groupTables) check(s *State) error {
	for slot, c := range t.coordinators {
		if err := c.check(s, Slot(slot)); err != nil {
			return fmt.Errorf("coordinator slot %d: %w", slot, err)
		}
	}
	members, offsets, total, unread := 0, 0, int64(0), int64(0)
	var slotMembers [GroupSlots]int32
	for g := range s.Groups() {
		bytes, err := t.checkGroup(s, g)
		if err != nil {
			return fmt.Errorf("group %q: %w", g.ID, err)
		}
		members, offsets, total = members+g.Members, offsets+g.Offsets, total+bytes
		unread += g.unreadBytes()
		slotMembers[g.Slot] += int32(g.Members)
	}
	for o := range all(s.txns.pending) {
		total += o.bytes()
	}
	if t.members.Len() != members || t.offsets.Len() != offsets || t.byRange.count() != offsets {
		return fmt.Errorf("groups count %d members, %d exist; groups count %d offsets, %d exist, %d are in the index by "+
			"range", members, t.members.Len(), offsets, t.offsets.Len(), t.byRange.count())
	}
	if t.bytes != total || total > MaxGroupState || s.GroupCount() > MaxGroups && !s.limitsGroupsByMemory() {
		return fmt.Errorf("I13: %d groups take %d bytes, but the counter is %d", t.all.Len(), total, t.bytes)
	}
	if t.unreadBytes != unread {
		return fmt.Errorf("I13: spans of unread records take %d bytes, but the counter is %d", unread, t.unreadBytes)
	}
	if t.slotMembers != slotMembers {
		return fmt.Errorf("the slots have %v members, but the counters are %v", slotMembers, t.slotMembers)
	}
	return t.log.check(s)
}

func (c *Coordinator) check(s *State, slot Slot) error {
	if c.Slot != slot || c.Epoch < vtop.NoEpoch {
		return fmt.Errorf("has the lease of slot %d, epoch %d", c.Slot, c.Epoch)
	}
	if c.Holder == "" {
		if *c != (Coordinator{Slot: slot, Epoch: c.Epoch}) {
			return fmt.Errorf("has no holder, but other fields are set: %+v", *c)
		}
		return nil
	}
	if c.Epoch == vtop.NoEpoch || c.Incarnation == 0 || c.GrantIndex == 0 {
		return fmt.Errorf("I5: incomplete lease %+v", *c)
	}
	if n, ok := s.Node(c.Holder); !ok || n.State == NodeGone || c.Incarnation > n.Incarnation {
		return fmt.Errorf("I5: held by node %q in incarnation %d, but that node is unknown, gone or in an earlier "+
			"incarnation", c.Holder, c.Incarnation)
	}
	return nil
}

// checkGroup returns how many bytes the group takes with its members and offsets.
func (t *groupTables) checkGroup(s *State, g *Group) (total int64, err error) {
	if g.ID == "" || g.Slot != GroupSlot(g.ID) || !g.Kind.valid() || g.Epoch < 0 {
		return 0, fmt.Errorf("slot %d, kind %d, epoch %d", g.Slot, g.Kind, g.Epoch)
	}
	members, bytes := 0, g.GroupHeader.bytes(g.ID)+partBytes(g.Parts)
	for m := range t.storedMembers(g.ID) {
		if m.ID == "" {
			return 0, fmt.Errorf("member %d has an empty id", members)
		}
		members++
		bytes += m.bytes()
	}
	if members != g.Members || bytes != g.Bytes {
		return 0, fmt.Errorf("counts %d members, %d exist; counts %d bytes, they take %d", g.Members, members, g.Bytes,
			bytes)
	}
	offsets, total := 0, bytes
	for o := range s.Offsets(g.ID) {
		if ok := s.readable(o.Range); !ok || o.LeaderEpoch < vtop.NoEpoch || len(o.Metadata) > MaxOffsetMetadata {
			return 0, fmt.Errorf("invalid offset %+v; range exists: %t", *o, ok)
		}
		if !t.byRange.has(g.ID, o.Range) {
			return 0, fmt.Errorf("offset %+v is missing from the index by range", *o)
		}
		offsets++
		total += o.bytes()
	}
	// The commit of a transaction is never refused, so it can add the ranges of OffsetsTopic to all others.
	if offsets != g.Offsets || members > MaxGroupMembers || bytes > MaxGroupBytes || offsets > MaxGroupOffsets+GroupSlots {
		return 0, fmt.Errorf("I13: counts %d offsets, %d exist; %d members, %d bytes", g.Offsets, offsets, members, bytes)
	}
	return total, errors.Join(g.checkUnread(), t.checkParts(g))
}
