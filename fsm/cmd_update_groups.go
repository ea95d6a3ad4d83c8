package fsm

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// UpdateGroups stores what a coordinator has decided about consumer groups, their members and committed offsets, and
// about transactions (TransactionChange).
//
//	op            27, since level 1
//	proposed by   the coordinator, one command at a time, with the waiting changes of all groups of all its slots
//	precondition  Incarnation is the node's registered one; per item: that process holds the group's slot under Epoch;
//	              Sequence is higher than in every earlier command that changed a group of the slot under this epoch;
//	              the group exists or Header is set; the epoch of the group does not fall
//	effect        per item: Delete removes the group with its members, offsets and progress. Otherwise Header replaces
//	              the group's header, and members and offsets are removed, added or replaced. Offsets of ranges that do
//	              not exist are ignored, because deleting a topic removes its offsets, too. From level 10, those of a
//	              hidden topic are set aside for an undelete. Starts replace or delete the progress of a share group
//	refused       CodeUnknownNode; CodeStaleIncarnation; per item: CodeStaleEpoch (another process holds the slot now);
//	              CodeOvertaken (propose it again with a new sequence); CodeUnknownGroup; CodeConflict (the group's
//	              epoch would fall, a part is missing, or Unused); CodeLimit; CodePendingOffsets (Delete); with Writer:
//	              CodeUnknownProducer, CodeProducerFenced, CodeTransactionState, CodeUnknownRange
//	a repeat      changes nothing and succeeds with a new sequence; with the old one it is refused with CodeOvertaken.
//	              Only TransactionInit without a producer raises the epoch again
//
// The sequence makes it safe to repeat a proposal whose outcome is unknown. The first copy may still be on its way
// through a former Raft leader, but it cannot take effect after a later command and restore an older offset.
type UpdateGroups struct {
	Node        vtop.NodeName    `cbor:"1,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"2,keyasint,omitempty"`
	// Sequence rises with each command of one process, from 1.
	Sequence uint64      `cbor:"3,keyasint,omitempty"`
	Items    []GroupItem `cbor:"4,keyasint,omitempty"`
	// At is the time of all changes in Unix milliseconds. Offsets expire counting from it, so the proposer takes it from
	// a clock that was compared with those of other nodes.
	At int64 `cbor:"5,keyasint,omitempty"`
}

// GroupItem is one item of UpdateGroups. It may name each member and each range only once.
type GroupItem struct {
	Group string `cbor:"1,keyasint,omitempty"`
	// Epoch is the epoch of the coordinator lease of the group's slot.
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	// Delete removes the whole group, if it exists. No other change may be set with it.
	Delete bool `cbor:"3,keyasint,omitempty"`
	// Header creates the group or replaces its header; nil leaves the header as it is.
	Header *GroupHeader `cbor:"4,keyasint,omitempty"`
	// RemoveMembers are removed if they exist. PutMembers are added, or replace the members with the same ids.
	RemoveMembers []string      `cbor:"5,keyasint,omitempty"`
	PutMembers    []GroupMember `cbor:"6,keyasint,omitempty"`
	// DropOffsets are removed if they exist. PutOffsets are added or replaced.
	DropOffsets []vtop.Range  `cbor:"7,keyasint,omitempty"`
	PutOffsets  []GroupOffset `cbor:"8,keyasint,omitempty"`
	// Writer makes PutOffsets pending offsets of its transaction. Only Header may be set with them.
	Writer *Writer `cbor:"9,keyasint,omitempty" since:"transactions"`
	// Transaction makes this an item about a transactional id instead of a group. Only Epoch may be set with it.
	Transaction *TransactionChange `cbor:"10,keyasint,omitempty" since:"transactions"`
	// Parts has those parts of the subscriptions of PutMembers that the group may lack: see State.ShareParts.
	Parts map[string][]byte `cbor:"11,keyasint,omitempty" since:"shared-subscriptions"`
	// Unused refuses Delete if the group has progress as a share group, which other nodes can add at any time.
	Unused bool `cbor:"12,keyasint,omitempty" since:"share-groups"`
	// Starts replace the progress of a share group. Only Header may be set with them.
	Starts []ShareStart `cbor:"13,keyasint,omitempty" since:"share-resets"`
}

// Slot returns the slot whose holder may propose the item.
func (i *GroupItem) Slot() Slot {
	if i.Transaction != nil {
		return TransactionSlot(i.Transaction.ID)
	}
	return GroupSlot(i.Group)
}

// Subject names the group or the transactional id, for messages.
func (i *GroupItem) Subject() string {
	if i.Transaction != nil {
		return fmt.Sprintf("transactional id %q", i.Transaction.ID)
	}
	return fmt.Sprintf("group %q", i.Group)
}

func (c *UpdateGroups) check(s *shape) {
	s.node(c.Node)
	s.must(c.Incarnation > 0, "incarnation is 0")
	s.must(c.Sequence > 0, "sequence is 0")
	s.items(len(c.Items))
	for i := range c.Items {
		s.groupItem(&c.Items[i])
		s.committed(c.Items[i].PutOffsets...)
	}
}

// committed refuses the form of an offset that only imports may use.
func (s *shape) committed(offsets ...GroupOffset) {
	for i := range offsets {
		s.must(!offsets[i].Share, "the start offset of a share group cannot be committed")
	}
}

func (c *UpdateGroups) checkValues(level Level) error {
	for i := range c.Items {
		if h := c.Items[i].Header; h != nil && h.Kind == GroupShare {
			return feature.Require(feature.ShareGroups, level, "a share group")
		}
	}
	return nil
}

// Check checks one item alone: limits, missing fields, duplicates. One invalid item makes the state machine refuse the
// whole command, so a proposer calls Check before it adds the item to others. It returns a *Refusal with CodeInvalid
// or CodeLimit.
func (i *GroupItem) Check() error {
	var s shape
	s.groupItem(i)
	return s.err()
}

// Size is the length of the item in an encoded command, in bytes.
func (i *GroupItem) Size() int {
	b, _ := encoder.Marshal(i) // fails only for types that CBOR cannot represent
	return len(b)
}

func (c *UpdateGroups) apply(d *draft) Outcome {
	if _, refusal := d.node(c.Node, c.Incarnation); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	before := d.s.groups.coordinators
	out := Outcome{Items: make([]Item, len(c.Items))}
	for n := range c.Items {
		i := &c.Items[n]
		slot := i.Slot()
		var producer Producer
		refusal := c.fence(before[slot], i)
		switch {
		case refusal != nil:
		case i.Transaction != nil:
			producer, refusal = i.Transaction.apply(d, c.At)
		case i.Writer != nil:
			refusal = d.sendOffsets(i, c.At)
		default:
			refusal = d.updateGroup(i, c.At)
		}
		if refusal == nil && d.s.Coordinator(slot).Sequence != c.Sequence {
			held := *before[slot]
			held.Sequence = c.Sequence
			d.s.groups.coordinators[slot] = &held
		}
		out.Items[n] = Item{Group: i.Group, Slot: slot, Epoch: i.Epoch, Refusal: refusal, Producer: producer}
	}
	return out
}

// fence refuses an item unless the proposer holds the slot under the epoch that the item names, and no later command
// has been applied.
func (c *UpdateGroups) fence(held *Coordinator, i *GroupItem) *Refusal {
	switch {
	case held.Holder == "":
		return refusef(CodeStaleEpoch,
			"%s: nobody holds coordinator slot %d; the command names epoch %d, the last one was %d", i.Subject(), held.Slot,
			i.Epoch, held.Epoch)
	case !held.HeldBy(c.Node, c.Incarnation) || held.Epoch != i.Epoch:
		return refusef(CodeStaleEpoch,
			"%s: coordinator slot %d is held by %q (incarnation %d, epoch %d), not by %q (incarnation %d, epoch %d)",
			i.Subject(), held.Slot, held.Holder, held.Incarnation, held.Epoch, c.Node, c.Incarnation, i.Epoch)
	case c.Sequence <= held.Sequence:
		return refusef(CodeOvertaken, "%s: command %d of the coordinator arrived after its command %d", i.Subject(),
			c.Sequence, held.Sequence)
	}
	return nil
}
