package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
)

// ShareStart makes a share group continue at an offset, as if it had got no record from there on.
type ShareStart struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Offset is raised to the start of the range. NoShareStart deletes the progress.
	Offset vtop.Offset `cbor:"2,keyasint,omitempty"`
}

// NoShareStart is the start of a range in which a group has not begun.
const NoShareStart vtop.Offset = -1

func (s *shape) shareStarts(i *GroupItem) {
	if len(i.Starts) == 0 {
		return
	}
	s.must(i.lists() == len(i.Starts), "group %q: an item with start offsets can have no members or offsets", i.Group)
	s.atMost("start offsets in one item", len(i.Starts), MaxGroupOffsets)
	seen := map[vtop.Range]struct{}{}
	for _, start := range i.Starts {
		s.rangeID(start.Range)
		s.must(start.Offset >= NoShareStart, "start offset %d: want %d or more", start.Offset, NoShareStart)
		s.must(addNew(seen, start.Range), "group %q: an item names range %s twice", i.Group, start.Range)
	}
}

// resetShares applies all starts, or after a refusal none. It ignores ranges that clients cannot see. The new progress
// has a new epoch, so no leader can add to it what it knew of the old one.
func resetShares(d *draft, g *Group, starts []ShareStart) *Refusal {
	if len(starts) > 0 && (g.Kind != GroupShare || g.Members > 0) {
		return refusef(CodeConflict, "group %q is a %s group with %d members: want a share group with none", g.ID, g.Kind,
			g.Members)
	}
	added := 0
	for _, start := range starts {
		if _, has := d.s.shares.Get(g.ID, start.Range); !has && start.Offset != NoShareStart {
			added++
		}
	}
	if refusal := admitsShares(d.s, added); refusal != nil {
		return refusal
	}
	for _, start := range starts {
		r, exists := d.s.Range(start.Range)
		switch old, has := d.s.shares.Get(g.ID, start.Range); {
		case !exists || !d.s.readable(start.Range):
		case start.Offset != NoShareStart:
			beginShare(d, g.ID, r.ID, share.Progress{Start: max(start.Offset, r.Start())})
		case has:
			d.s.shares.drop(slices.Values([]*ShareProgress{old}))
		}
	}
	return nil
}
