package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
)

// BeginShares stores where a share group begins in all ranges of some topics. No later command moves such a start
// past a record, unless the record is finished or deleted, or an operator resets the group.
//
//	op            65, since level 16
//	proposed by   the node that gets the group's first fetch, after it has asked the leaders of the ranges
//	precondition  the group is a share group, and the memory of groups has room for all starts
//	effect        the group begins in each range in which it has no progress. Topics that clients cannot see are ignored
//	refused       CodeUnknownGroup; CodeLimit
//	a repeat      changes nothing and succeeds
type BeginShares struct {
	Group  string       `cbor:"1,keyasint,omitempty"`
	Topics []TopicStart `cbor:"2,keyasint,omitempty"`
	// Seen is the proposer's applied index before it asked. A range with a later lease may have been recovered, and
	// may use its offsets again. So the group begins there at the floor, unless its start is lower.
	Seen uint64 `cbor:"3,keyasint,omitempty"`
}

// TopicStart is one topic of BeginShares.
type TopicStart struct {
	Topic vtop.TopicID `cbor:"1,keyasint,omitempty"`
	// Offsets has the start of each range, by index. Further ranges begin at their first record.
	Offsets []vtop.Offset `cbor:"2,keyasint,omitempty"`
}

func (c *BeginShares) check(s *shape) {
	s.groupItem(&GroupItem{Group: c.Group, Epoch: 1})
	s.must(len(c.Topics) > 0, "the command has no topics")
	s.atMost("topics", len(c.Topics), MaxTopics)
	seen := map[vtop.TopicID]struct{}{}
	for _, t := range c.Topics {
		s.uuid("topic id", t.Topic)
		s.must(addNew(seen, t.Topic), "group %q: topic %s is named twice", c.Group, t.Topic)
		s.atMost("start offsets of a topic", len(t.Offsets), MaxRangesPerTopic)
		for _, offset := range t.Offsets {
			s.offset("start", offset)
		}
	}
}

func (c *BeginShares) apply(d *draft) Outcome {
	if g, ok := d.s.Group(c.Group); !ok || g.Kind != GroupShare {
		return Outcome{Refusal: refusef(CodeUnknownGroup, "share group %q does not exist", c.Group)}
	}
	var starts []ShareStart
	for _, t := range c.Topics {
		for r := range d.s.RangesOfTopic(t.Topic) {
			if _, has := d.s.shares.Get(c.Group, r.ID); !has && d.s.readable(r.ID) {
				starts = append(starts, ShareStart{r.ID, t.startIn(r, c.Seen)})
			}
		}
	}
	if refusal := admitsShares(d.s, len(starts)); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	for _, start := range starts {
		beginShare(d, c.Group, start.Range, share.Progress{Start: start.Offset})
	}
	return Outcome{}
}

func (t TopicStart) startIn(r *Range, seen uint64) vtop.Offset {
	if int(r.ID.Index) >= len(t.Offsets) {
		return r.Start()
	}
	start := t.Offsets[r.ID.Index]
	if r.GrantIndex == 0 || r.GrantIndex > seen {
		start = min(start, r.Floor)
	}
	return max(start, r.Start())
}
