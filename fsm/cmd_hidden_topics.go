package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// hide is DeleteTopic with Keep. The leases end, so every write that is ever acknowledged is in the next leader's log,
// and that leader accepts no more. Open transactions keep its ranges, so that their endings reach the log, and from
// level 10 their offsets.
func (d *draft) hide(old *Topic, at int64) {
	for group, o := range d.s.OffsetsOf(old.ID) {
		d.s.hiddenOffsets.Set(&RestoredOffset{group, *o})
	}
	d.dropOffsetsOf(old.ID, at)
	if !d.s.hidesPending() {
		d.dropPendingOf(old.ID)
	}
	topic := *old
	topic.Name, topic.Deletion = fmt.Sprint(old.Name, hiddenMark, d.index), &Deletion{Index: d.index, At: at}
	d.rename(old, &topic, "the topic was deleted", at,
		func(r *Range) { d.s.firstEpoch = max(d.s.firstEpoch, r.LastEpoch) })
	d.s.hidden.Set(d.index, topic.ID)
}

// rename replaces a topic, ends its leases, and lets change edit a copy of each range.
func (d *draft) rename(old, topic *Topic, why string, at int64, change func(*Range)) {
	d.s.names.Delete(old.Name)
	d.s.names.Set(topic.Name, topic.ID)
	d.putTopic(topic)
	d.s.routingIndex = d.index
	for _, r := range slices.Collect(d.s.RangesOfTopic(topic.ID)) {
		if r = r.clone(); r.Lease.Holder != "" {
			r.endLease(d, LeaseRevoked, why, at)
		}
		change(r)
		d.putRange(r)
	}
	d.backups = true
}

// unhide removes a topic from the tables of hidden ones, and returns its offsets.
func (d *draft) unhide(topic *Topic) []*RestoredOffset {
	offsets := d.s.HiddenOffsets(topic.ID)
	for _, o := range offsets {
		d.s.hiddenOffsets.Delete(o)
	}
	d.s.hidden.Delete(topic.Deletion.Index)
	return offsets
}

// DropTopic removes a hidden topic.
//
//	op            53, since level 7
//	proposed by   the Raft leader, once a point has the topic or the cluster cannot wait any longer; any node for a purge
//	precondition  none
//	effect        if the topic was hidden at the Raft index Deletion and still is: as DeleteTopic without Keep. Point is
//	              added to Backups.Final, and from level 10 recorded in the tombstone
//	refused       never
//	a repeat      changes nothing
type DropTopic struct {
	ID       vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Deletion uint64       `cbor:"2,keyasint,omitempty"`
	// Point is the id of the point that has all its records, or 0.
	Point uint64 `cbor:"3,keyasint,omitempty"`
}

func (c *DropTopic) check(s *shape) { s.uuid("topic id", c.ID) }

func (c *DropTopic) apply(d *draft) Outcome {
	topic, ok := d.s.Topic(c.ID)
	if !ok || !topic.Hidden() || topic.Deletion.Index != c.Deletion {
		return Outcome{}
	}
	d.unhide(topic)
	d.removeTopic(topic, topic.Deletion.At, c.Point)
	b := d.s.Backups()
	if c.Point == 0 || slices.Contains(b.Final, c.Point) {
		return Outcome{}
	}
	b.Final = appendCapped(slices.DeleteFunc(slices.Clone(b.Final), func(id uint64) bool { return !b.Keeps(id) }), c.Point,
		maxFinalPoints)
	return d.putBackups(b)
}

// UndeleteTopic makes a hidden topic an ordinary one again.
//
//	op            54, since level 7
//	proposed by   any node for an operator
//	precondition  the topic was hidden at the Raft index Deletion, and still is; the name is free
//	effect        the topic has the name, and the groups have their offsets. Its leases end, and
//	              Range.RestoredEnd moves. With Gap, new records begin after a gap
//	refused       CodeUnknownRange; CodeTopicExists; CodeLimit
//	a repeat      changes nothing and succeeds
type UndeleteTopic struct {
	ID       vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Deletion uint64       `cbor:"2,keyasint,omitempty"`
	Name     string       `cbor:"3,keyasint,omitempty"`
	// At is the time from which the offsets expire, in Unix milliseconds.
	At int64 `cbor:"4,keyasint,omitempty"`
	// Gap is set if another topic has had the name, and so clients may have seen later offsets.
	Gap bool `cbor:"5,keyasint,omitempty" since:"offset-gaps"`
}

func (c *UndeleteTopic) check(s *shape) {
	s.uuid("topic id", c.ID)
	s.topicName(c.Name)
	s.must(c.Name != OffsetsTopic.Name, "%s is an internal topic", c.Name)
}

func (c *UndeleteTopic) apply(d *draft) Outcome {
	old, refusal := d.topic(c.ID)
	switch {
	case refusal == nil && old.Name == c.Name:
		return Outcome{}
	case refusal == nil && (!old.Hidden() || old.Deletion.Index != c.Deletion):
		refusal = refusef(CodeUnknownRange, "topic %q is not the one that was deleted at index %d", old.Name, c.Deletion)
	}
	if refusal = cmp.Or(refusal, d.s.nameFree(c.Name)); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	before, topic := d.s, *old
	d.s, topic.Name, topic.Deletion = before.fork(), c.Name, nil
	joinImport(d, &topic)
	d.s.shares.endAwaiting(d.s.shares.awaiting(c.Name))
	d.rename(old, &topic, "the topic was undeleted", c.At, func(r *Range) {
		r.LastEpoch = max(r.LastEpoch, d.s.firstEpoch) // another topic may have had the name meanwhile
		if r.RestoredIndex, r.RestoredEpoch = 0, r.LastEpoch; c.Gap {
			planGap(d, r, r.LogEnd, c.At)
		}
	})
	refusal = firstRefused(d.unhide(old), func(o *RestoredOffset) *Refusal { return d.bringBack(o, c.At) })
	if refusal != nil {
		d.s = before
	}
	return Outcome{Refusal: refusal}
}
