package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
)

// UpdateShares stores which records the members of share groups have finished or released.
//
//	op            64, since level 14
//	proposed by   the leader of the ranges, with the waiting changes of all of them
//	precondition  per item: Epoch is the lease's and has started. With ShareEpoch, it is that of the group's progress.
//	              Without it, the group is a share group
//	effect        per item: merges Runs into the progress, and finishes and lists the unfinished records of GivenUp.
//	              Without ShareEpoch, the group begins at Start, unless it has begun in the range, and the topic's other
//	              ranges get a provisional start. The limit on the memory of groups refuses only such a beginning
//	refused       per item: CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeUnknownGroup; CodeLimit
//	a repeat      changes nothing and succeeds, also after later commands
type UpdateShares struct {
	Items []ShareUpdate `cbor:"1,keyasint,omitempty"`
}

// ShareUpdate is one item of UpdateShares.
type ShareUpdate struct {
	Group string     `cbor:"1,keyasint,omitempty"`
	Range vtop.Range `cbor:"2,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"3,keyasint,omitempty"`
	// ShareEpoch is ShareProgress.Epoch, or 0 for the first start.
	ShareEpoch uint64      `cbor:"4,keyasint,omitempty"`
	Start      vtop.Offset `cbor:"5,keyasint,omitempty"`
	Runs       []share.Run `cbor:"6,keyasint,omitempty"`
	// Latest makes the provisional starts the floors of their ranges, instead of their first offsets. At is the time of
	// the first start in Unix milliseconds, by the proposer's clock.
	Latest bool  `cbor:"7,keyasint,omitempty"`
	At     int64 `cbor:"8,keyasint,omitempty"`
	// GivenUp has those records of Runs that were given up without a dead letter.
	GivenUp share.Losses `cbor:"9,keyasint,omitempty" since:"given-up-records"`
}

func (c *UpdateShares) check(s *shape) {
	s.items(len(c.Items))
	for _, u := range c.Items {
		s.groupItem(&GroupItem{Group: u.Group, Epoch: u.Epoch})
		s.rangeID(u.Range)
		s.offset("start", u.Start)
		s.must(u.ShareEpoch == 0 && len(u.Runs)+len(u.GivenUp) == 0 || u.ShareEpoch != 0 && u.Start == 0,
			"group %q: an item has either a first start or runs", u.Group)
		s.valid(share.CheckRuns(u.Runs))
		s.valid(u.GivenUp.Check(share.MaxRuns))
	}
}

func (c *UpdateShares) apply(d *draft) Outcome {
	return eachItem(c.Items, func(u ShareUpdate) Item { return Item{Refusal: u.apply(d)} })
}

func (u ShareUpdate) apply(d *draft) *Refusal {
	r, refusal := d.leading(u.Range, u.Epoch, 0)
	if refusal != nil {
		return refusal
	}
	old, begun := d.s.shares.Get(u.Group, u.Range)
	switch {
	case u.ShareEpoch == 0 && !begun:
		return u.beginTopic(d, r)
	case u.ShareEpoch == 0:
		if old.Provisional != 0 {
			beginShare(d, old.Group, r.ID, share.Progress{Start: max(u.Start, r.Start())})
		}
		return nil
	case !begun || old.Epoch != u.ShareEpoch:
		return refusef(CodeStaleEpoch, "the progress of group %q for %s was deleted or replaced since index %d", u.Group,
			d.s.RangeName(u.Range), u.ShareEpoch)
	}
	next := &ShareProgress{Group: old.Group, Range: old.Range, Epoch: old.Epoch, Progress: old.With(u.Runs),
		GivenUp: old.GivenUp.With(u.GivenUp, old.Progress)}
	if len(u.GivenUp) > 0 {
		next.Progress = next.With(u.GivenUp.Runs())
	}
	if len(next.Runs) > share.MaxRuns {
		return refusef(CodeLimit, "the progress of group %q for %s would have %d runs, at most %d", u.Group,
			d.s.RangeName(u.Range), len(next.Runs), share.MaxRuns)
	}
	d.s.shares.put(next)
	return nil
}

// beginTopic gives all ranges a start. A range that is down, or that no member fetches now, would otherwise begin at
// its end much later, and skip what was written meanwhile.
func (u ShareUpdate) beginTopic(d *draft, r *Range) *Refusal {
	g, ok := d.s.Group(u.Group)
	if !ok || g.Kind != GroupShare {
		return refusef(CodeUnknownGroup, "share group %q does not exist", u.Group)
	}
	topic, _ := d.s.Topic(r.ID.Topic)
	if refusal := admitsShares(d.s, int(topic.Ranges)); refusal != nil {
		return refusal
	}
	for other := range d.s.RangesOfTopic(topic.ID) {
		p := &ShareProgress{Group: g.ID, Range: other.ID, Epoch: d.index, Provisional: max(u.At, 1)}
		if p.Start = other.Start(); u.Latest {
			p.Start = other.Floor
		}
		if _, has := d.s.shares.Get(g.ID, other.ID); !has {
			d.s.shares.put(p)
		}
	}
	beginShare(d, g.ID, u.Range, share.Progress{Start: max(u.Start, r.Start())})
	return nil
}
