package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// Limits of a group's unread records (I13). Beyond them, the entries that changed longest ago are dropped.
const (
	MaxUnreadSpans  = 100
	MaxUnreadTopics = 100
)

// UnreadSpan says that the offsets from From to before To were deleted while a group's committed offset was below To.
// The topic has its name, so that the entry outlives the topic.
type UnreadSpan struct {
	Topic string      `cbor:"1,keyasint,omitempty"`
	Index int32       `cbor:"2,keyasint,omitempty"`
	From  vtop.Offset `cbor:"3,keyasint,omitempty"`
	To    vtop.Offset `cbor:"4,keyasint,omitempty"`
	// Retention is false if a client or an operator deleted the records, or if a recovery gave them up.
	Retention bool `cbor:"5,keyasint,omitempty"`
	// FirstAt and LastAt are the times of the first and the last deletion in Unix milliseconds, or 0 if unknown.
	FirstAt int64 `cbor:"6,keyasint,omitempty"`
	LastAt  int64 `cbor:"7,keyasint,omitempty"`
	// Empty is the number of offsets that are known to have held nothing for a reader.
	Empty int64 `cbor:"8,keyasint,omitempty" since:"empty-offsets"`
	// Recovery is true if a recovery gave the records up.
	Recovery bool `cbor:"9,keyasint,omitempty" since:"unread-in-recoveries"`
}

func (u UnreadSpan) records() int64 { return int64(u.To-u.From) - u.Empty }

// UnreadTotal counts the records of all unread spans of a topic, including the spans that were dropped.
type UnreadTotal struct {
	Topic   string `cbor:"1,keyasint,omitempty"`
	Records int64  `cbor:"2,keyasint,omitempty"`
}

// noteUnread adds a span to each group that has committed an offset below the new log start of a range. from is the old
// log start. A group without an offset for the range has no position, so it misses nothing.
func (d *draft) noteUnread(c *MoveLogStart, from vtop.Offset, emptyFrom func(vtop.Offset) int64) {
	topic, _ := d.s.Topic(c.Range.Topic)
	for id, o := range d.s.OffsetsOn(c.Range) {
		span := UnreadSpan{Topic: topic.Name, Index: c.Range.Index, From: max(from, o.Offset), To: c.Start,
			Retention: c.Retention, FirstAt: c.At, LastAt: c.At}
		if span.Empty = emptyFrom(span.From); o.Offset >= 0 && span.records() > 0 {
			d.addUnread(id, span)
		}
	}
}

// noteLostUnread adds a span to each consumer group and share group that has not read all that a recovery gives up.
// The records are gone, so of their empty offsets only the gaps are known.
func noteLostUnread(d *draft, r *Range, lost LostOffsets) {
	topic, _ := d.s.Topic(r.ID.Topic)
	if !feature.Enabled(feature.UnreadInRecoveries, d.s.cluster.Level) || topic.Hidden() {
		return
	}
	emptyFrom := func(from vtop.Offset) int64 { return r.AllGaps().Skipped(from, lost.To) }
	note := func(group string, from vtop.Offset, unread int64) {
		if unread > 0 {
			d.addUnread(group, UnreadSpan{Topic: topic.Name, Index: r.ID.Index, From: from, To: lost.To, Recovery: true,
				FirstAt: lost.At, LastAt: lost.At, Empty: int64(lost.To-from) - unread})
		}
	}
	for id, o := range d.s.OffsetsOn(r.ID) {
		if from := max(lost.From, o.Offset); o.Offset >= 0 {
			note(id, from, int64(lost.To-from)-emptyFrom(from))
		}
	}
	for _, p := range slices.Collect(d.s.shares.On(r.ID)) {
		rest := p.From(lost.From)
		note(p.Group, rest.Start, rest.Unread(lost.To, emptyFrom))
	}
}

// addUnread adds a span to a group that exists.
func (d *draft) addUnread(id string, span UnreadSpan) {
	old, _ := d.s.Group(id)
	g := old.withUnread(span)
	d.s.groups.all.Set(g)
	d.s.groups.unreadBytes += g.unreadBytes() - old.unreadBytes()
	d.touchGroup(id)
}

// withUnread returns a copy of the group with one more span, which extends an adjacent one with the same cause.
func (g Group) withUnread(span UnreadSpan) *Group {
	total := UnreadTotal{Topic: span.Topic, Records: span.records()}
	g.UnreadTotals, g.Unread = slices.Clone(g.UnreadTotals), slices.Clone(g.Unread)
	if i := slices.IndexFunc(g.UnreadTotals, func(u UnreadTotal) bool { return u.Topic == span.Topic }); i >= 0 {
		total.Records += g.UnreadTotals[i].Records
		g.UnreadTotals = slices.Delete(g.UnreadTotals, i, i+1)
	}
	if i := slices.IndexFunc(g.Unread, func(u UnreadSpan) bool {
		return u.Topic == span.Topic && u.Index == span.Index && u.To == span.From && u.Retention == span.Retention &&
			u.Recovery == span.Recovery
	}); i >= 0 {
		span.From, span.FirstAt, span.Empty = g.Unread[i].From, g.Unread[i].FirstAt, span.Empty+g.Unread[i].Empty
		g.Unread = slices.Delete(g.Unread, i, i+1)
	}
	// Unlike append, Concat leaves no spare capacity, which unreadCost does not include.
	g.UnreadTotals = slices.Concat(g.UnreadTotals[max(0, len(g.UnreadTotals)-MaxUnreadTopics+1):], []UnreadTotal{total})
	g.Unread = slices.Concat(g.Unread[max(0, len(g.Unread)-MaxUnreadSpans+1):], []UnreadSpan{span})
	return &g
}

func (g *Group) checkUnread() error {
	if len(g.Unread) > MaxUnreadSpans || len(g.UnreadTotals) > MaxUnreadTopics {
		return fmt.Errorf("I13: %d spans of unread records in %d topics", len(g.Unread), len(g.UnreadTotals))
	}
	for _, u := range g.Unread {
		if u.Topic == "" || u.From < 0 || u.To <= u.From || u.Empty < 0 || u.records() <= 0 {
			return fmt.Errorf("invalid span of unread records %+v", u)
		}
	}
	return nil
}
