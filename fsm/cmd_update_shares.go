package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/share"
)

// UpdateShares stores which records the members of share groups have finished or released.
//
//	op            64, since level 14
//	proposed by   the leader of the ranges, with the waiting changes of all of them
//	precondition  per item: Epoch is the lease's and has started. With ShareEpoch, it is that of the group's progress.
//	              Without it, the group is a share group
//	effect        per item: merges Runs into the progress. Without ShareEpoch, the group begins at Start, unless it has
//	              progress for the range. The limit on the memory of groups refuses only such a beginning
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
}

func (c *UpdateShares) check(s *shape) {
	s.items(len(c.Items))
	for _, u := range c.Items {
		s.groupItem(&GroupItem{Group: u.Group, Epoch: u.Epoch})
		s.rangeID(u.Range)
		s.offset("start", u.Start)
		s.must(u.ShareEpoch == 0 && len(u.Runs) == 0 || u.ShareEpoch != 0 && u.Start == 0,
			"group %q: an item has either a first start or runs", u.Group)
		s.valid(share.CheckRuns(u.Runs))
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
	case u.ShareEpoch == 0 && begun:
		return nil
	case u.ShareEpoch == 0:
		return u.begin(d, r)
	case !begun || old.Epoch != u.ShareEpoch:
		return refusef(CodeStaleEpoch, "the progress of group %q for %s was deleted or replaced since index %d", u.Group,
			d.s.RangeName(u.Range), u.ShareEpoch)
	}
	next := &ShareProgress{old.Group, old.Range, old.Epoch, old.With(u.Runs)}
	if len(next.Runs) > share.MaxRuns {
		return refusef(CodeLimit, "the progress of group %q for %s would have %d runs, at most %d", u.Group,
			d.s.RangeName(u.Range), len(next.Runs), share.MaxRuns)
	}
	d.s.shares.put(next)
	return nil
}

func (u ShareUpdate) begin(d *draft, r *Range) *Refusal {
	g, ok := d.s.Group(u.Group)
	if !ok || g.Kind != GroupShare {
		return refusef(CodeUnknownGroup, "share group %q does not exist", u.Group)
	}
	if refusal := admitsShares(d.s, 1); refusal != nil {
		return refusal
	}
	beginShare(d, g.ID, u.Range, share.Progress{Start: max(u.Start, r.Start())})
	return nil
}
