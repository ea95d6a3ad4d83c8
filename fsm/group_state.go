package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
)

// groupTables is the part of a State for consumer groups.
type groupTables struct {
	coordinators [GroupSlots]*Coordinator
	// all is ordered by slot and id, so that a coordinator finds its groups together.
	all     tree[*Group]
	members tree[groupMember]
	offsets tree[*groupOffset]
	byRange offsetIndex
	// bytes is the size of all groups with their members, offsets and pending offsets, at most MaxGroupState.
	bytes int64
	// unreadBytes is the size of their spans of unread records.
	unreadBytes int64
	// slotMembers is the number of members in the groups of each slot.
	slotMembers [GroupSlots]int32

	log groupLog
}

const recordCoordinator, recordGroup, recordMember, recordOffset, recordGroupLog = 8, 9, 10, 11, 13

var groupDomain = domain{
	create: func(s *State) { s.groups = newGroupTables() },
	fork:   func(from, to *State) { to.groups = from.groups.fork() },
	check:  func(s *State) error { return s.groups.check(s) },
	records: []recordKind{
		newRecordKind(recordCoordinator, func(s *State) iter.Seq[*Coordinator] { return s.groups.everGranted },
			func(s *State, c *Coordinator) error { return s.groups.loadCoordinator(c) }),
		newRecordKind(recordGroup, (*State).Groups, func(s *State, g *Group) error { return s.groups.loadGroup(g) }),
		newRecordKind(recordMember, func(s *State) iter.Seq[*groupMember] { return pointers(all(s.groups.members)) },
			func(s *State, m *groupMember) error { return s.groups.loadMember(m) }),
		newRecordKind(recordOffset, func(s *State) iter.Seq[*groupOffset] { return all(s.groups.offsets) },
			func(s *State, o *groupOffset) error { return s.groups.loadOffset(o) }),
		newRecordKind(recordGroupLog, (*State).groupLogEntries, (*State).loadGroupLogEntry),
	},
}

type groupMember struct {
	Group        string `cbor:"1,keyasint,omitempty"`
	*GroupMember `cbor:"2,keyasint,omitempty"`
}

type groupOffset struct {
	Group       string `cbor:"1,keyasint,omitempty"`
	GroupOffset `cbor:"2,keyasint,omitempty"`
	// position is that in the group log.
	position vtop.Offset
}

func newGroupTables() groupTables {
	g := groupTables{
		log: newGroupLog(),
		all: newTree(func(a, b *Group) bool { return a.Slot < b.Slot || a.Slot == b.Slot && a.ID < b.ID }),
		members: newTree(func(a, b groupMember) bool {
			return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ID, b.ID)) < 0
		}),
		offsets: newTree(func(a, b *groupOffset) bool {
			if a.Group != b.Group {
				return a.Group < b.Group
			}
			return a.Range.Compare(b.Range) < 0
		}),
		byRange: newOffsetIndex(),
	}
	for slot := range g.coordinators {
		g.coordinators[slot] = &Coordinator{Slot: Slot(slot)}
	}
	return g
}

func (t *groupTables) get(id string) (*Group, bool) {
	return t.all.Get(&Group{ID: id, Slot: GroupSlot(id)})
}

func (t *groupTables) fork() groupTables {
	return groupTables{
		coordinators: t.coordinators, all: t.all.Copy(), members: t.members.Copy(), offsets: t.offsets.Copy(),
		byRange: t.byRange.fork(),
		bytes:   t.bytes, unreadBytes: t.unreadBytes, slotMembers: t.slotMembers, log: t.log.fork(),
	}
}

// Coordinator returns the lease of a slot. It panics if the slot does not exist.
func (s *State) Coordinator(slot Slot) *Coordinator { return s.groups.coordinators[slot] }

// CoordinatorOf returns the lease of the slot of a group. The group need not exist.
func (s *State) CoordinatorOf(group string) *Coordinator { return s.Coordinator(GroupSlot(group)) }

// Coordinators iterates over the leases of all slots, held or not, by slot.
func (s *State) Coordinators() iter.Seq[*Coordinator] {
	return slices.Values(s.groups.coordinators[:])
}

// CoordinatorsOf iterates over the slots that the node holds, in any incarnation, by slot.
func (s *State) CoordinatorsOf(node vtop.NodeName) iter.Seq[*Coordinator] {
	return func(yield func(*Coordinator) bool) {
		for _, c := range s.groups.coordinators {
			if c.Holder == node && node != "" && !yield(c) {
				return
			}
		}
	}
}

// Group finds a group.
func (s *State) Group(id string) (*Group, bool) { return s.groups.get(id) }

// Groups iterates over the groups by slot and id.
func (s *State) Groups() iter.Seq[*Group] { return all(s.groups.all) }

// GroupsOf iterates over the groups of one slot by id.
func (s *State) GroupsOf(slot Slot) iter.Seq[*Group] {
	return func(yield func(*Group) bool) {
		s.groups.all.Ascend(&Group{Slot: slot}, func(g *Group) bool { return g.Slot == slot && yield(g) })
	}
}

// SlotHasMembers reports whether a group of a slot has members.
func (s *State) SlotHasMembers(slot Slot) bool { return s.groups.slotMembers[slot] > 0 }

// GroupCount is the number of groups.
func (s *State) GroupCount() int { return s.groups.all.Len() }

// Member finds a member of a group.
func (s *State) Member(group, id string) (*GroupMember, bool) {
	m, ok := s.groups.storedMember(group, id)
	return s.groups.complete(group, m), ok
}

// storedMember is Member without the shared parts of the subscription.
func (t *groupTables) storedMember(group, id string) (*GroupMember, bool) {
	m, ok := t.members.Get(groupMember{group, &GroupMember{ID: id}})
	return m.GroupMember, ok
}

// Members iterates over the members of a group by id.
func (s *State) Members(group string) iter.Seq[*GroupMember] {
	return func(yield func(*GroupMember) bool) {
		s.groups.storedMembers(group)(func(m *GroupMember) bool { return yield(s.groups.complete(group, m)) })
	}
}

// storedMembers is Members without the shared parts of the subscriptions.
func (t *groupTables) storedMembers(group string) iter.Seq[*GroupMember] {
	return func(yield func(*GroupMember) bool) {
		t.members.Ascend(groupMember{group, &GroupMember{}}, func(m groupMember) bool {
			return m.Group == group && yield(m.GroupMember)
		})
	}
}

// Offset finds the committed offset of a group for a range.
func (s *State) Offset(group string, r vtop.Range) (*GroupOffset, bool) {
	o, ok := s.groups.offsets.Get(&groupOffset{Group: group, GroupOffset: GroupOffset{Range: r}})
	if !ok {
		return nil, false
	}
	return &o.GroupOffset, true
}

// Offsets iterates over the committed offsets of a group by topic id and index.
func (s *State) Offsets(group string) iter.Seq[*GroupOffset] {
	return func(yield func(*GroupOffset) bool) {
		s.groups.offsets.Ascend(&groupOffset{Group: group}, func(o *groupOffset) bool {
			return o.Group == group && yield(&o.GroupOffset)
		})
	}
}

// OffsetsOf iterates over the committed offsets of all groups for a topic, by index and group.
func (s *State) OffsetsOf(topic vtop.TopicID) iter.Seq2[string, *GroupOffset] {
	return func(yield func(string, *GroupOffset) bool) {
		find := s.groups.offsetFinder()
		s.groups.byRange.of(topic)(func(r vtop.Range, group string) bool { return yield(group, find(group, r)) })
	}
}

// OffsetsOn is like OffsetsOf for one range.
func (s *State) OffsetsOn(r vtop.Range) iter.Seq2[string, *GroupOffset] {
	return func(yield func(string, *GroupOffset) bool) {
		find := s.groups.offsetFinder()
		s.groups.byRange.on(r)(func(group string) bool { return yield(group, find(group, r)) })
	}
}

// offsetFinder returns an Offset for many calls by one goroutine, whose result is nil if there is no such offset.
func (t *groupTables) offsetFinder() func(group string, r vtop.Range) *GroupOffset {
	find, key := t.offsets.Finder(), new(groupOffset)
	return func(group string, r vtop.Range) *GroupOffset {
		key.Group, key.Range = group, r
		if o, ok := find(key); ok {
			return &o.GroupOffset
		}
		return nil
	}
}

// OffsetCount is the number of committed offsets of all groups.
func (s *State) OffsetCount() int { return s.groups.offsets.Len() }

// everGranted iterates over the slots that were granted at least once. Only these are saved.
func (t *groupTables) everGranted(yield func(*Coordinator) bool) {
	for _, c := range t.coordinators {
		if c.Epoch != vtop.NoEpoch && !yield(c) {
			return
		}
	}
}

func (t *groupTables) loadCoordinator(c *Coordinator) error {
	if c.Slot < 0 || c.Slot >= GroupSlots {
		return fmt.Errorf("coordinator slot %d: must be 0 to %d", c.Slot, GroupSlots-1)
	}
	if t.coordinators[c.Slot].Epoch != vtop.NoEpoch {
		return fmt.Errorf("duplicate coordinator slot %d", c.Slot)
	}
	t.coordinators[c.Slot] = c
	return nil
}

func (t *groupTables) loadGroup(g *Group) error {
	g.Slot, g.Bytes = GroupSlot(g.ID), g.GroupHeader.bytes(g.ID)+partBytes(g.Parts)
	t.bytes += g.Bytes
	t.unreadBytes += g.unreadBytes()
	if _, twice := t.all.Set(g); twice {
		return fmt.Errorf("duplicate group %q", g.ID)
	}
	return nil
}

// loadMember adds a member to its group. The group is not published yet, so it may be changed.
func (t *groupTables) loadMember(m *groupMember) error {
	g, ok := t.get(m.Group)
	if !ok {
		return fmt.Errorf("member of unknown group %q", m.Group)
	}
	if m.GroupMember == nil {
		return fmt.Errorf("empty member of group %q", g.ID)
	}
	g.Members++
	t.slotMembers[g.Slot]++
	g.Bytes += m.bytes()
	t.bytes += m.bytes()
	if _, twice := t.members.Set(groupMember{g.ID, m.GroupMember}); twice {
		return fmt.Errorf("duplicate member %q of group %q", m.ID, g.ID)
	}
	return nil
}

func (t *groupTables) loadOffset(o *groupOffset) error {
	g, ok := t.get(o.Group)
	if !ok {
		return fmt.Errorf("offset of unknown group %q", o.Group)
	}
	o.Group = g.ID // share the name, as the state that was saved did
	o.position = notLogged
	g.Offsets++
	t.bytes += o.bytes()
	if _, twice := t.offsets.Set(o); twice {
		return fmt.Errorf("duplicate offset of group %q for range %s", g.ID, o.Range)
	}
	t.byRange.add(o.Group, o.Range)
	return nil
}
