package fsm

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
)

// The members of a group usually name the same topics. So a group stores such parts of their subscriptions once, in
// Group.Parts, for as long as a member refers to them. Readers of a State get complete subscriptions.

// partCost is the fixed cost of a part, and of a reference to it, in bytes.
const partCost = 48

// partRef says where a part was cut out of a subscription.
type partRef struct {
	// Key is the SHA-256 of the part.
	Key string `cbor:"1,keyasint,omitempty"`
	// At is the position in the bytes that remain.
	At int `cbor:"2,keyasint,omitempty"`
}

// ShareParts cuts parts out of the subscription of each member of an item. partsOf returns them in the order in which
// they occur. The item carries each part once, and omits it if its members already refer to it in s.
func (s *State) ShareParts(i *GroupItem, partsOf func(subscription []byte) [][]byte) {
	for n := range i.PutMembers {
		m := &i.PutMembers[n]
		known := map[string]bool{}
		if old, ok := s.groups.storedMember(i.Group, m.ID); ok {
			old.noteParts(known)
		}
		var kept []byte
		rest := m.Subscription
		for _, part := range partsOf(m.Subscription) {
			before, after, found := bytes.Cut(rest, part)
			if !found {
				continue
			}
			sum := sha256.Sum256(part)
			key := string(sum[:])
			kept, rest = append(kept, before...), after
			m.Parts = append(m.Parts, partRef{key, len(kept)})
			if known[key] {
				continue
			}
			if i.Parts == nil {
				i.Parts = map[string][]byte{}
			}
			i.Parts[key] = part
		}
		m.Subscription = append(kept, rest...)
	}
}

func (m *GroupMember) noteParts(keys map[string]bool) {
	for _, ref := range m.Parts {
		keys[ref.Key] = true
	}
}

// complete returns a stored member with the parts of its subscription put back.
func (t *groupTables) complete(group string, m *GroupMember) *GroupMember {
	if m == nil || len(m.Parts) == 0 {
		return m
	}
	g, _ := t.get(group)
	out, from := *m, 0
	out.Subscription, out.Parts = nil, nil
	for _, ref := range m.Parts {
		out.Subscription = append(append(out.Subscription, m.Subscription[from:ref.At]...), g.Parts[ref.Key]...)
		from = ref.At
	}
	out.Subscription = append(out.Subscription, m.Subscription[from:]...)
	return &out
}

func (s *shape) partRefs(m *GroupMember) {
	s.atMost("parts of a subscription", len(m.Parts), MaxItems)
	from := 0
	for _, ref := range m.Parts {
		s.atMost("length of the key of a part", len(ref.Key), sha256.Size)
		s.must(from <= ref.At && ref.At <= len(m.Subscription), "member %q has a part at %d: must be %d to %d", m.ID,
			ref.At, from, len(m.Subscription))
		from = ref.At
	}
}

// countParts sets the parts that the group has after an item. It looks at all members only if the item may leave a
// part unused, or brings one.
func (c *groupChange) countParts(t *groupTables, i *GroupItem) *Refusal {
	used, released, replaced := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, id := range i.RemoveMembers {
		replaced[id] = true
	}
	for n := range i.PutMembers {
		m := &i.PutMembers[n]
		replaced[m.ID] = true
		m.noteParts(used)
		for _, ref := range m.Parts {
			if len(c.group.Parts[ref.Key])+len(i.Parts[ref.Key]) == 0 {
				return refusef(CodeConflict, "group %q lacks a part of the subscription of member %q", i.Group, m.ID)
			}
		}
	}
	for id := range replaced { // in this function, the order of a map never changes the result
		if old, ok := t.storedMember(i.Group, id); ok {
			old.noteParts(released)
		}
	}
	if maps.Equal(used, released) {
		return nil
	}
	for m := range t.storedMembers(i.Group) {
		if !replaced[m.ID] {
			m.noteParts(used)
		}
	}
	parts := make(map[string][]byte, len(used))
	for key := range used {
		if parts[key] = c.group.Parts[key]; len(parts[key]) == 0 {
			parts[key] = i.Parts[key]
		}
	}
	c.group.Bytes += partBytes(parts) - partBytes(c.group.Parts)
	c.group.Parts = parts
	return nil
}

func partBytes(parts map[string][]byte) (n int64) {
	for _, part := range parts {
		n += partCost + int64(len(part))
	}
	return n
}

// checkParts checks that a group has exactly the parts to which its members refer.
func (t *groupTables) checkParts(g *Group) error {
	used := map[string]bool{}
	var form shape
	for m := range t.storedMembers(g.ID) {
		m.noteParts(used)
		form.partRefs(m)
	}
	if !maps.EqualFunc(used, g.Parts, func(_ bool, part []byte) bool { return len(part) > 0 }) {
		return fmt.Errorf("its %d parts are not the %d to which its members refer", len(g.Parts), len(used))
	}
	return form.err()
}
