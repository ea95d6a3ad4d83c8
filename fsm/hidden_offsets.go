package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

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
