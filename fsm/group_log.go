package fsm

import (
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
)

// OffsetsTopic is the internal topic under which clients read the group log, with one range per slot. It has no
// replicas and is not one of State.Topics. It must not be modified.
var OffsetsTopic = &Topic{
	ID: vtop.TopicID([]byte("consumer_offsets")), Name: "__consumer_offsets", Ranges: GroupSlots,
	Config: map[string]string{"cleanup.policy": "compact"},
}

// ReadableTopic is like Topic, but also finds OffsetsTopic, and no hidden topic.
func (s *State) ReadableTopic(id vtop.TopicID) (*Topic, bool) {
	if id == OffsetsTopic.ID {
		return OffsetsTopic, true
	}
	return visible(s.Topic(id))
}

func visible(t *Topic, exists bool) (*Topic, bool) {
	if !exists || t.Hidden() {
		return nil, false
	}
	return t, true
}

// ReadableTopicByName is like TopicByName, but also finds OffsetsTopic, and no hidden topic.
func (s *State) ReadableTopicByName(name string) (*Topic, bool) {
	if name == OffsetsTopic.Name {
		return OffsetsTopic, true
	}
	return visible(s.TopicByName(name))
}

// readable reports whether consumers can read a range, and therefore commit offsets for it.
func (s *State) readable(r vtop.Range) bool {
	t, ok := s.ReadableTopic(r.Topic)
	return ok && r.Index >= 0 && r.Index < t.Ranges
}

// MaxGroupLogDeletions is the number of deletions that the group log keeps for each slot (I13).
const MaxGroupLogDeletions = 1024

// GroupLogKey identifies a committed offset or, if Topic is empty, the header and the members of a group.
type GroupLogKey struct {
	Group string `cbor:"1,keyasint,omitempty"`
	Topic string `cbor:"2,keyasint,omitempty"`
	Index int32  `cbor:"3,keyasint,omitempty"`
}

// GroupLogEntry is the last change of one key. The value is not part of it: it is in the same State.
type GroupLogEntry struct {
	GroupLogKey `cbor:"1,keyasint,omitempty"`
	// Position counts the changes of the group's slot, from 0.
	Position vtop.Offset `cbor:"2,keyasint,omitempty"`
	// At is the time of the change in Unix milliseconds.
	At      int64 `cbor:"3,keyasint,omitempty"`
	Deleted bool  `cbor:"4,keyasint,omitempty"`

	slot Slot
}

// groupLog orders the groups and committed offsets of each slot by their last change, like a log that is always
// completely compacted. The newest entry of a slot is only ever replaced by a newer one, so no position is used twice.
type groupLog struct {
	byPosition tree[loggedChange]
	// byKey has the entries of groups and of deleted keys. An offset knows its position, and needs no entry.
	byKey tree[*GroupLogEntry]
	// deletions has the entries of deleted keys by position, and deleted their number.
	deletions tree[*GroupLogEntry]
	deleted   [GroupSlots]int32
	// ends has the position after the newest entry of each slot.
	ends [GroupSlots]vtop.Offset
}

// loggedChange is one position of the log. It has either an offset, which was committed at that time, or an entry.
type loggedChange struct {
	slot     Slot
	position vtop.Offset
	offset   *groupOffset
	at       int64
	entry    *GroupLogEntry
}

func newGroupLog() groupLog {
	byKey := func(a, b *GroupLogEntry) bool {
		switch {
		case a.Group != b.Group:
			return a.Group < b.Group
		case a.Topic != b.Topic:
			return a.Topic < b.Topic
		}
		return a.Index < b.Index
	}
	byPosition := func(a, b loggedChange) bool { return a.slot < b.slot || a.slot == b.slot && a.position < b.position }
	deletions := func(a, b *GroupLogEntry) bool { return a.slot < b.slot || a.slot == b.slot && a.Position < b.Position }
	return groupLog{byKey: newTree(byKey), byPosition: newTree(byPosition), deletions: newTree(deletions)}
}

func (l *groupLog) fork() groupLog {
	return groupLog{l.byPosition.Copy(), l.byKey.Copy(), l.deletions.Copy(), l.deleted, l.ends}
}

// GroupLog iterates over the entries of a slot, starting at a position.
func (s *State) GroupLog(slot Slot, from vtop.Offset) iter.Seq[*GroupLogEntry] {
	return func(yield func(*GroupLogEntry) bool) {
		s.groups.log.byPosition.Ascend(loggedChange{slot: slot, position: from}, func(c loggedChange) bool {
			return c.slot == slot && yield(s.entryOf(c))
		})
	}
}

// groupLogEntries iterates over the entries of all slots.
func (s *State) groupLogEntries() iter.Seq[*GroupLogEntry] {
	return func(yield func(*GroupLogEntry) bool) {
		s.groups.log.byPosition.Scan(func(c loggedChange) bool { return yield(s.entryOf(c)) })
	}
}

func (s *State) entryOf(c loggedChange) *GroupLogEntry {
	if c.offset == nil {
		return c.entry
	}
	return &GroupLogEntry{GroupLogKey: s.logKey(c.offset), Position: c.position, At: c.at, slot: c.slot}
}

// GroupLogEnd returns the position of the next change in a slot.
func (s *State) GroupLogEnd(slot Slot) vtop.Offset { return s.groups.log.ends[slot] }

// GroupLogEmpty reports whether no group has ever been stored.
func (s *State) GroupLogEmpty() bool { return s.groups.log.byPosition.Len() == 0 }

// LoggedOffset finds the committed offset with a key.
func (s *State) LoggedOffset(key GroupLogKey) (*GroupOffset, bool) {
	t, ok := s.ReadableTopicByName(key.Topic)
	if !ok {
		return nil, false
	}
	return s.Offset(key.Group, vtop.Range{Topic: t.ID, Index: key.Index})
}

// logKey returns the key of an offset. Its topic must exist.
func (s *State) logKey(o *groupOffset) GroupLogKey {
	t, _ := s.ReadableTopic(o.Range.Topic)
	return GroupLogKey{o.Group, t.Name, o.Range.Index}
}

// append gives an entry the next position of its slot. Above the limit, it removes the slot's oldest deletion.
func (l *groupLog) append(e GroupLogEntry) {
	e.slot = GroupSlot(e.Group)
	e.Position = l.ends[e.slot]
	l.put(&e)
	if l.deleted[e.slot] > MaxGroupLogDeletions {
		var oldest *GroupLogEntry
		l.deletions.Ascend(&GroupLogEntry{slot: e.slot}, func(d *GroupLogEntry) bool { oldest = d; return false })
		l.remove(oldest.GroupLogKey)
	}
}

// put adds an entry, and reports whether it replaced one with the same key.
func (l *groupLog) put(e *GroupLogEntry) bool {
	replaced := l.remove(e.GroupLogKey)
	l.byKey.Set(e)
	l.place(loggedChange{slot: e.slot, position: e.Position, entry: e})
	if e.Deleted {
		l.deletions.Set(e)
		l.deleted[e.slot]++
	}
	return replaced
}

// remove leaves a gap at the position of a key's entry, and reports whether there was one.
func (l *groupLog) remove(key GroupLogKey) bool {
	e, found := l.byKey.Delete(&GroupLogEntry{GroupLogKey: key})
	if !found {
		return false
	}
	l.vacate(e.slot, e.Position)
	if e.Deleted {
		l.deletions.Delete(e)
		l.deleted[e.slot]--
	}
	return true
}

func (l *groupLog) place(c loggedChange) {
	l.byPosition.Set(c)
	l.ends[c.slot] = max(l.ends[c.slot], c.position+1)
}

func (l *groupLog) vacate(slot Slot, position vtop.Offset) {
	l.byPosition.Delete(loggedChange{slot: slot, position: position})
}

// skippedPositions is more than the number of changes that a recovery of the metadata can lose in one slot.
const skippedPositions = 1 << 40

// skipLogAhead moves all entries above the positions of lost changes, so that readers get the recovered values.
func (t *groupTables) skipLogAhead() {
	l := &t.log
	for _, c := range slices.Backward(l.byPosition.Items()) {
		if c.offset == nil {
			moved := *c.entry
			moved.Position += skippedPositions
			l.put(&moved)
			continue
		}
		l.vacate(c.slot, c.position)
		c.position += skippedPositions
		c.offset = &groupOffset{Group: c.offset.Group, GroupOffset: c.offset.GroupOffset, position: c.position}
		t.offsets.Set(c.offset)
		l.place(c)
	}
}

// check checks that every group and every offset has exactly one entry, and that all others are deletions.
func (l *groupLog) check(s *State) error {
	for e := range all(l.byKey) {
		_, exists := s.Group(e.Group)
		ofOffset := e.GroupLogKey != GroupLogKey{Group: e.Group}
		if ofOffset {
			_, exists = s.LoggedOffset(e.GroupLogKey)
		}
		if exists == e.Deleted || ofOffset && exists || e.Position < 0 || l.deleted[e.slot] > MaxGroupLogDeletions {
			return fmt.Errorf("invalid group log entry %+v; key exists: %t, deletions in its slot: %d", *e, exists,
				l.deleted[e.slot])
		}
	}
	keys := l.byKey.Len()
	for o := range all(s.groups.offsets) {
		if c, _ := l.byPosition.Get(loggedChange{slot: GroupSlot(o.Group), position: o.position}); c.offset == o {
			keys++
		}
	}
	if want := s.GroupCount() + s.OffsetCount() + l.deletions.Len(); keys != want || l.byPosition.Len() != want {
		return fmt.Errorf("the group log has %d keys at %d positions, expected %d", keys, l.byPosition.Len(), want)
	}
	return nil
}

// notLogged is the position of an offset whose entry is not loaded yet.
const notLogged = -1

func (s *State) loadGroupLogEntry(e *GroupLogEntry) error {
	// Share the names, as the state that was saved did.
	if g, ok := s.Group(e.Group); ok {
		e.Group = g.ID
	}
	var o *groupOffset
	if t, ok := s.ReadableTopicByName(e.Topic); ok {
		e.Topic = t.Name
		key := GroupOffset{Range: vtop.Range{Topic: t.ID, Index: e.Index}}
		o, _ = s.groups.offsets.Get(&groupOffset{Group: e.Group, GroupOffset: key})
	}
	e.slot = GroupSlot(e.Group)
	switch {
	case o != nil && o.position == notLogged && !e.Deleted && e.Position >= 0:
		o.position = e.Position // the offset is not published yet
		s.groups.log.place(loggedChange{slot: e.slot, position: e.Position, offset: o, at: e.At})
	case o != nil && o.position != notLogged, s.groups.log.put(e):
		return fmt.Errorf("duplicate key %+v in the group log", e.GroupLogKey)
	}
	return nil
}
