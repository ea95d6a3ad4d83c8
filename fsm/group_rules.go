package fsm

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// Rules that the commands about consumer groups share.

// groupItem checks limits and duplicates.
func (s *shape) groupItem(i *GroupItem) {
	if i.Transaction != nil {
		s.must(i.Group == "" && !i.Delete && i.Header == nil && i.Writer == nil && i.lists() == 0,
			"transactional id %q: an item cannot change both it and a group", i.Transaction.ID)
		s.epoch(i.Epoch)
		s.transactionChange(i.Transaction)
		return
	}
	s.must(i.Group != "", "group id is empty")
	s.atMost("length of group id", len(i.Group), MaxGroupName)
	s.epoch(i.Epoch)
	if i.Writer != nil {
		s.transactionalID(i.Writer.ID)
		s.must(!i.Delete && i.lists() == len(i.PutOffsets), "group %q: a transaction can only add offsets", i.Group)
	}
	if i.Delete {
		s.must(i.Header == nil && i.lists() == 0, "group %q: an item cannot both delete and change the group", i.Group)
		return
	}
	if i.Header != nil {
		s.groupHeader(i.Group, i.Header)
	}
	s.shareStarts(i)
	s.atMost("members in one item", len(i.RemoveMembers)+len(i.PutMembers), 2*MaxGroupMembers)
	s.atMost("offsets in one item", len(i.DropOffsets)+len(i.PutOffsets), MaxGroupOffsets)
	if s.bad != nil {
		return
	}
	members := make(map[string]struct{}, len(i.RemoveMembers)+len(i.PutMembers))
	for _, id := range i.RemoveMembers {
		s.memberID(members, id)
	}
	for n := range i.PutMembers {
		s.groupMember(i.Group, &i.PutMembers[n])
		s.memberID(members, i.PutMembers[n].ID)
	}
	ranges := make(map[vtop.Range]struct{}, len(i.DropOffsets)+len(i.PutOffsets))
	for _, r := range i.DropOffsets {
		s.rangeID(r)
		s.must(addNew(ranges, r), "group %q: an item names range %s twice", i.Group, r)
	}
	for n := range i.PutOffsets {
		s.groupOffset(&i.PutOffsets[n])
		if !addNew(ranges, i.PutOffsets[n].Range) { // the arguments are allocated, so only then
			s.must(false, "group %q: an item names range %s twice", i.Group, i.PutOffsets[n].Range)
		}
	}
}

// lists returns the length of all lists of an item together.
func (i *GroupItem) lists() int {
	return len(i.RemoveMembers) + len(i.PutMembers) + len(i.DropOffsets) + len(i.PutOffsets) + len(i.Starts)
}

func (s *shape) memberID(seen map[string]struct{}, id string) {
	s.must(id != "", "member id is empty")
	s.atMost("length of member id", len(id), MaxGroupName)
	s.must(addNew(seen, id), "an item names member %q twice", id)
}

// addNew adds a key; it returns false if the key existed.
func addNew[K comparable](seen map[K]struct{}, key K) bool {
	n := len(seen)
	seen[key] = struct{}{}
	return len(seen) > n
}

func (s *shape) groupHeader(id string, h *GroupHeader) {
	s.must(h.Kind.valid(), "group %q: unknown kind %d", id, h.Kind)
	s.must(h.Epoch >= 0 && h.AssignmentEpoch >= 0 && h.EmptySince >= 0,
		"group %q: epoch %d, assignment epoch %d, empty since %d: none may be negative", id, h.Epoch, h.AssignmentEpoch,
		h.EmptySince)
	for _, v := range []string{h.ProtocolType, h.Protocol, h.Leader} {
		s.atMost("length of a name in the group", len(v), MaxGroupName)
	}
	s.atMost("length of the group's data", len(h.Data), MaxMemberBytes)
}

func (s *shape) groupMember(id string, m *GroupMember) {
	for _, v := range []string{m.InstanceID, m.ClientID, m.ClientHost, m.Rack, m.Principal} {
		s.atMost("length of a name in the member", len(v), MaxGroupName)
	}
	for _, b := range [][]byte{m.Subscription, m.Assignment, m.Target} {
		s.atMost("length of the member's data", len(b), MaxMemberBytes)
	}
	s.partRefs(m)
	s.must(m.RebalanceTimeoutMS >= 0 && m.SessionTimeoutMS >= 0,
		"group %q: timeouts of %d ms and %d ms: neither may be negative", id, m.RebalanceTimeoutMS, m.SessionTimeoutMS)
}

func (s *shape) groupOffset(o *GroupOffset) {
	s.rangeID(o.Range)
	s.must(o.LeaderEpoch >= vtop.NoEpoch, "leader epoch %d is negative", o.LeaderEpoch)
	s.atMost("length of offset metadata", len(o.Metadata), MaxOffsetMetadata)
}

// groupChange is the effect of an item on a group.
type groupChange struct {
	group Group
	// header says that the header or the members change. grown is the number of bytes by which all groups grow together.
	header bool
	grown  int64
}

// groupWith computes the effect of an item on its group, and refuses it if it exceeds a limit. It changes nothing.
func (s *State) groupWith(i *GroupItem) (c groupChange, refusal *Refusal) {
	old, ok := s.Group(i.Group)
	switch {
	case ok:
		c.group = *old
	case i.Header == nil:
		return c, refusef(CodeUnknownGroup, "group %q does not exist", i.Group)
	default:
		if refusal := s.admitsGroup(i.Group); refusal != nil {
			return c, refusal
		}
		c.group = Group{ID: i.Group, Slot: GroupSlot(i.Group)}
	}
	if h := i.Header; h != nil {
		if h.Epoch < c.group.Epoch {
			return c, refusef(CodeConflict, "group %q: the epoch cannot fall from %d to %d", i.Group, c.group.Epoch, h.Epoch)
		}
		if ok {
			c.group.Bytes -= old.GroupHeader.bytes(old.ID)
		}
		c.group.GroupHeader = *h
		c.group.Bytes += h.bytes(i.Group)
	}
	c.countMembers(&s.groups, i)
	if refusal := c.countParts(&s.groups, i); refusal != nil {
		return c, refusal
	}
	if ok {
		c.grown = -old.Bytes
	}
	c.grown += c.group.Bytes
	c.countOffsets(s, i)
	c.header = i.Header != nil || len(i.RemoveMembers)+len(i.PutMembers) > 0
	return c, c.within(s, i)
}

func (c *groupChange) countMembers(t *groupTables, i *GroupItem) {
	for _, id := range i.RemoveMembers {
		if m, ok := t.storedMember(i.Group, id); ok {
			c.group.Members--
			c.group.Bytes -= m.bytes()
		}
	}
	for n := range i.PutMembers {
		m := &i.PutMembers[n]
		c.group.Bytes += m.bytes()
		if old, ok := t.storedMember(i.Group, m.ID); ok {
			c.group.Bytes -= old.bytes()
		} else {
			c.group.Members++
		}
	}
}

func (c *groupChange) countOffsets(s *State, i *GroupItem) {
	for _, r := range i.DropOffsets {
		if o, ok := s.Offset(i.Group, r); ok {
			c.group.Offsets--
			c.grown -= o.bytes()
		}
	}
	find := s.groups.offsetFinder()
	for n := range i.PutOffsets {
		o := &i.PutOffsets[n]
		if !s.readable(o.Range) {
			continue
		}
		c.grown += o.bytes()
		if old := find(i.Group, o.Range); old != nil {
			c.grown -= old.bytes()
		} else {
			c.group.Offsets++
		}
	}
}

// within refuses a change that exceeds a limit (I13). A change that makes a group smaller is always accepted.
func (c *groupChange) within(s *State, i *GroupItem) *Refusal {
	old, ok := s.Group(i.Group)
	total := s.GroupBytes() + c.grown
	if !ok {
		old, total = new(Group), total+s.overheadOf(1)
	}
	g := &c.group
	switch {
	case g.Members > MaxGroupMembers && g.Members > old.Members:
		return refusef(CodeLimit, "group %q would have %d members, at most %d", i.Group, g.Members, MaxGroupMembers)
	case g.Bytes > MaxGroupBytes && g.Bytes > old.Bytes:
		return refusef(CodeLimit, "members of group %q would take %d bytes, at most %d", i.Group, g.Bytes, MaxGroupBytes)
	case g.Offsets > MaxGroupOffsets && g.Offsets > old.Offsets:
		return refusef(CodeLimit, "group %q would have offsets of %d ranges, at most %d", i.Group, g.Offsets, MaxGroupOffsets)
	case total > MaxGroupState && c.grown > 0:
		return refusef(CodeLimit, "group %q: all groups together would take %d bytes, at most %d: %s", i.Group, total,
			MaxGroupState, limits.GroupsRemedy)
	}
	return nil
}

// updateGroup applies an item to its group.
func (d *draft) updateGroup(i *GroupItem, at int64) *Refusal {
	if i.Delete {
		if d.s.HasPendingOffsets(i.Group) {
			return refusef(CodePendingOffsets, "cannot delete group %q: an open transaction has offsets for it", i.Group)
		}
		if i.Unused && d.s.shares.Has(i.Group) {
			return refusef(CodeConflict, "cannot delete group %q as unused: it has just got progress", i.Group)
		}
		d.deleteGroup(i.Group, at)
		return nil
	}
	c, refusal := d.s.groupWith(i)
	if refusal == nil {
		refusal = resetShares(d, &c.group, i.Starts)
	}
	if refusal != nil {
		return refusal
	}
	old, ok := d.s.Group(i.Group)
	if c.header {
		c.group.UpdatedAt, c.group.Index = at, d.index
		d.s.groups.log.append(GroupLogEntry{GroupLogKey: GroupLogKey{Group: c.group.ID}, At: at})
		switch {
		case c.group.Members > 0:
			c.group.EmptySince = 0
		case !ok || old.Members > 0:
			c.group.EmptySince = at
		default:
			c.group.EmptySince = old.EmptySince
		}
	}
	if !ok {
		c.group.CreatedAt = at
	} else {
		d.s.groups.slotMembers[old.Slot] -= int32(old.Members)
	}
	d.s.groups.slotMembers[c.group.Slot] += int32(c.group.Members)
	if c.header || c.group.Offsets != old.Offsets {
		d.s.groups.all.Set(&c.group)
	}
	d.s.groups.bytes += c.grown
	for _, id := range i.RemoveMembers {
		d.s.groups.members.Delete(groupMember{i.Group, &GroupMember{ID: id}})
	}
	for _, m := range i.PutMembers { // m is a copy, so that it does not keep the whole list in memory
		d.s.groups.members.Set(groupMember{c.group.ID, &m})
	}
	for _, r := range i.DropOffsets {
		d.dropOffset(&groupOffset{Group: i.Group, GroupOffset: GroupOffset{Range: r}}, at)
	}
	for _, o := range i.PutOffsets {
		if d.s.readable(o.Range) {
			d.putOffset(c.group.ID, o, at)
		} else if d.s.setsAside(o.Range) {
			d.setAside(c.group.ID, o, at)
		}
		for _, older := range d.s.txns.pendingAt(i.Group, o.Range) {
			d.dropPending(older)
		}
	}
	d.touchGroup(c.group.ID)
	return nil
}

// putOffset stores a committed offset. The caller updates the counters.
func (d *draft) putOffset(group string, o GroupOffset, at int64) {
	o.CommittedAt = at
	log, slot := &d.s.groups.log, GroupSlot(group)
	put := &groupOffset{Group: group, GroupOffset: o, position: log.ends[slot]}
	if old, replaced := d.s.groups.offsets.Set(put); replaced {
		log.vacate(slot, old.position)
	} else {
		d.s.groups.byRange.add(group, o.Range)
		log.remove(d.s.logKey(put)) // its deletion
	}
	log.place(loggedChange{slot: slot, position: put.position, offset: put, at: at})
}

// deleteGroup removes a group with its members, offsets and progress, if it exists.
func (d *draft) deleteGroup(id string, at int64) {
	old, ok := d.s.Group(id)
	if !ok {
		return
	}
	d.s.groups.all.Delete(old)
	d.s.groups.bytes -= old.Bytes
	d.s.groups.unreadBytes -= old.unreadBytes()
	d.s.groups.slotMembers[old.Slot] -= int32(old.Members)
	d.s.shares.drop(d.s.shares.Of(id))
	d.s.shares.endAwaiting(slices.Collect(d.s.shares.awaitedBy(id)))
	for _, m := range slices.Collect(d.s.groups.storedMembers(id)) {
		d.s.groups.members.Delete(groupMember{id, m})
	}
	for _, o := range slices.Collect(d.s.Offsets(id)) {
		d.s.groups.bytes -= o.bytes()
		d.dropOffset(&groupOffset{Group: id, GroupOffset: *o}, at)
	}
	d.s.groups.log.append(GroupLogEntry{GroupLogKey: GroupLogKey{Group: id}, At: at, Deleted: true})
	d.touchGroup(id)
}

func (d *draft) dropOffset(o *groupOffset, at int64) {
	if d.s.groups.removeOffset(o) {
		d.s.groups.log.append(GroupLogEntry{GroupLogKey: d.s.logKey(o), At: at, Deleted: true})
	}
}

// removeOffset reports whether the offset existed. The caller logs the deletion, and updates the counters.
func (t *groupTables) removeOffset(key *groupOffset) bool {
	old, existed := t.offsets.Delete(key)
	if existed {
		t.log.vacate(GroupSlot(old.Group), old.position)
		t.byRange.remove(old.Group, old.Range)
	}
	return existed
}

// dropOffsetsOf removes the committed offsets of a deleted topic. There may be a million, and all other commands wait.
// So it takes one group at a time, and logs only those deletions that the log would keep.
func (d *draft) dropOffsetsOf(topic vtop.TopicID, at int64) {
	tables, groups := &d.s.groups, map[string]struct{}{}
	var left [GroupSlots]int
	for _, group := range tables.byRange.of(topic) {
		groups[group] = struct{}{}
		left[GroupSlot(group)]++
	}
	for r, group := range tables.byRange.of(topic) {
		slot := GroupSlot(group)
		if left[slot]--; left[slot] >= MaxGroupLogDeletions {
			tables.log.ends[slot]++
			continue
		}
		key := d.s.logKey(&groupOffset{Group: group, GroupOffset: GroupOffset{Range: r}})
		tables.log.append(GroupLogEntry{GroupLogKey: key, At: at, Deleted: true})
	}
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		var gone []*groupOffset
		first := &groupOffset{Group: id, GroupOffset: GroupOffset{Range: vtop.Range{Topic: topic}}}
		tables.offsets.Ascend(first, func(o *groupOffset) bool {
			if o.Group != id || o.Range.Topic != topic {
				return false
			}
			gone = append(gone, o)
			return true
		})
		for _, o := range gone {
			d.s.groups.removeOffset(o)
			tables.bytes -= o.bytes()
		}
		old, _ := d.s.Group(id)
		g := *old
		g.Offsets -= len(gone)
		tables.all.Set(&g)
		d.touchGroup(id)
	}
}

// touchGroup records that a group has changed.
func (d *draft) touchGroup(id string) { d.groups = withKey(d.groups, id) }

// putCoordinator replaces the lease of a slot.
func (d *draft) putCoordinator(c *Coordinator) {
	d.s.groups.coordinators[c.Slot] = c
	d.s.topicRouting.Set(topicRouting{OffsetsTopic.ID, d.index})
	d.slots = withKey(d.slots, c.Slot)
}

// endCoordinators releases the slots of a node that is gone, or whose name now belongs to another data directory.
func (d *draft) endCoordinators(node vtop.NodeName) {
	for held := range d.s.CoordinatorsOf(node) {
		d.putCoordinator(&Coordinator{Slot: held.Slot, Epoch: held.Epoch})
	}
}
