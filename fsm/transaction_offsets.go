package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// Pending offsets. An offset that is committed, with or without a transaction, removes the pending offsets of its group
// and range that were sent before it. So a pending offset that still exists is always newer than the committed one.

// sendOffsets applies an item whose offsets are part of a transaction.
func (d *draft) sendOffsets(i *GroupItem, at int64) *Refusal {
	w, slot := *i.Writer, GroupSlot(i.Group)
	t, refusal := d.s.txns.writing(w.ID, w.Producer)
	if refusal != nil {
		return refusal
	}
	if !w.Implicit && (t.Open == nil || !t.Open.HasSlot(slot)) {
		return refusef(CodeTransactionState, "group %q was not added to a transaction of %q", i.Group, w.ID)
	}
	if refusal := firstRefused(i.PutOffsets, d.s.admitsPending); refusal != nil {
		return refusal
	}
	header := &GroupItem{Group: i.Group, Header: i.Header}
	c, refusal := d.s.groupWith(header)
	if refusal != nil {
		return refusal
	}
	offsets := d.s.asPending(t.ID, c.group.ID, i.PutOffsets)
	for _, o := range offsets {
		c.grown += o.bytes()
		if old, ok := d.s.txns.pending.Get(o); ok {
			c.grown -= old.bytes()
		}
	}
	if refusal := c.within(d.s, header); refusal != nil {
		return refusal
	}
	if refusal := d.updateGroup(header, at); refusal != nil {
		return refusal
	}
	for _, o := range offsets {
		d.s.setPending(o)
	}
	return d.extend(w, nil, 1<<slot, at) // never refused: the producer was checked, and no range is added
}

// asPending returns offsets as the newest pending ones. It omits those of ranges that do not exist.
func (s *State) asPending(id, group string, offsets []GroupOffset) (pending []*PendingOffset) {
	for _, o := range offsets {
		if !s.readable(o.Range) {
			continue
		}
		o.CommittedAt = 0
		p := &PendingOffset{Transaction: id, Group: group, GroupOffset: o}
		for _, other := range s.txns.pendingAt(group, o.Range) {
			if other.Transaction != id {
				p.Order = max(p.Order, other.Order+1)
			}
		}
		pending = append(pending, p)
	}
	return pending
}

// commitPending makes an offset that is no longer pending the committed one. It needs no more memory than before.
func (d *draft) commitPending(o *PendingOffset, at int64) {
	for _, other := range d.s.txns.pendingAt(o.Group, o.Range) {
		if other.Order < o.Order {
			d.dropPending(other)
		}
	}
	if d.s.setsAside(o.Range) {
		d.setAside(o.Group, o.GroupOffset, at)
		return
	}
	if old, ok := d.s.Offset(o.Group, o.Range); ok {
		d.s.groups.bytes -= old.bytes()
	} else {
		was, _ := d.s.Group(o.Group)
		g := *was
		g.Offsets++
		d.s.groups.all.Set(&g)
	}
	d.s.groups.bytes += o.bytes()
	d.putOffset(o.Group, o.GroupOffset, at)
}

func (d *draft) dropPending(o *PendingOffset) {
	d.s.txns.pending.Delete(o)
	d.s.txns.pendingByGroup.Delete(o)
	d.s.groups.bytes -= o.bytes()
	d.touchGroup(o.Group)
}

// The offsets of a hidden topic. Pending ones stay in their transaction, so that an undelete never finds its output
// without them. No new ones are accepted, because the topic's last point waits only for those that its state has.

func (v *clusterValues) hidesPending() bool {
	return feature.Enabled(feature.HiddenPendingOffsets, v.cluster.Level)
}

// setsAside reports whether an offset that is committed now waits for an undelete of its range.
func (s *State) setsAside(r vtop.Range) bool {
	t, ok := s.Topic(r.Topic)
	return ok && t.Hidden() && r.Index >= 0 && r.Index < t.Ranges && s.hidesPending()
}

// setAside commits an offset of a hidden range.
func (d *draft) setAside(group string, o GroupOffset, at int64) {
	o.CommittedAt = at
	d.s.hiddenOffsets.Set(&RestoredOffset{group, o})
}

// admitsPending refuses a transaction's offset for a deleted topic that an undelete may bring back.
func (s *State) admitsPending(o GroupOffset) *Refusal {
	stone, dropped := s.tombstones.Get(&Tombstone{Topic: o.Range.Topic})
	if s.setsAside(o.Range) || dropped && stone.HiddenAt != 0 && s.hidesPending() {
		return refusef(CodeUnknownRange, "range %s does not exist", s.RangeName(o.Range))
	}
	return nil
}

// bringBack commits an offset that was set aside. The pending offsets of its range are newer, so they stay.
func (d *draft) bringBack(o *RestoredOffset, at int64) *Refusal {
	newer := d.s.txns.pendingAt(o.Group, o.Range)
	refusal := d.restoreOffset(*o, at)
	for _, p := range newer {
		d.s.setPending(p)
	}
	return refusal
}
