package fsm

import (
	"maps"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/share"
)

// How the progress of share groups follows the commands about ranges. Each function closes a way in which a group would
// skip records.

// beginShare gives a group progress for a range. It replaces any that exists.
func beginShare(d *draft, group string, r vtop.Range, p share.Progress) {
	d.s.shares.put(&ShareProgress{Group: group, Range: r, Epoch: d.index, Progress: p})
}

// admitsShares refuses n more ranges with progress if the memory of groups is used up.
func admitsShares(s *State, n int) *Refusal {
	if total := s.GroupBytes() + int64(n)*offsetCost; n > 0 && total > MaxGroupState {
		return refusef(CodeLimit, "with the progress of share groups for %d more ranges, all groups together would take %d "+
			"bytes, at most %d: %s", n, total, MaxGroupState, limits.GroupsRemedy)
	}
	return nil
}

// restoreShare is beginShare for a restore or an import. It creates the group if necessary. In a group of another kind,
// the progress waits until share consumers join.
func restoreShare(d *draft, p ShareProgress, at int64) *Refusal {
	if refusal := admitsShares(d.s, 1); refusal != nil {
		return refusal
	}
	if _, exists := d.s.Group(p.Group); !exists {
		header := &GroupHeader{Kind: GroupShare, ProtocolType: GroupShare.String()}
		if refusal := d.updateGroup(&GroupItem{Group: p.Group, Header: header}, at); refusal != nil {
			return refusal
		}
	}
	beginShare(d, p.Group, p.Range, p.Progress)
	return nil
}

// shareNewRanges starts the ranges that are added to a topic at offset 0, for every group that reads the topic.
func shareNewRanges(d *draft, id vtop.TopicID, first int32, added int) *Refusal {
	groups := map[string]bool{}
	for p := range d.s.shares.OnTopic(id) {
		groups[p.Group] = true
	}
	return shareEmptyRanges(d, slices.Sorted(maps.Keys(groups)), id, first, added)
}

// shareNewTopic starts a topic that is created empty at offset 0, for every share group that subscribes to its name
// or awaits it. The members learn of the topic only with a later heartbeat.
func shareNewTopic(d *draft, id vtop.TopicID, name string, ranges int) *Refusal {
	if !feature.Enabled(feature.FixedStarts, d.s.cluster.Level) {
		return nil
	}
	var groups []string
	awaiting, awaits := d.s.shares.awaiting(name), map[string]bool{}
	for _, a := range awaiting {
		awaits[a.Group] = true
	}
	for g := range d.s.Groups() {
		if g.Kind != GroupShare {
			continue
		}
		if awaits[g.ID] {
			groups = append(groups, g.ID)
			continue
		}
		for subscribed := range d.s.SubscribedTopics(g.ID) {
			if string(subscribed) == name {
				groups = append(groups, g.ID)
				break
			}
		}
	}
	refusal := shareEmptyRanges(d, groups, id, 0, ranges)
	if refusal == nil {
		d.s.shares.endAwaiting(awaiting)
	}
	return refusal
}

func shareEmptyRanges(d *draft, groups []string, id vtop.TopicID, first int32, added int) *Refusal {
	if refusal := admitsShares(d.s, len(groups)*added); refusal != nil {
		return refusal
	}
	for _, group := range groups {
		for i := range int32(added) {
			beginShare(d, group, vtop.Range{Topic: id, Index: first + i}, share.Progress{})
		}
	}
	return nil
}

// fitShares runs when an epoch starts at the offset end. After a recovery or a restore, that can be below what a group
// has finished. Without a gap, new records then get those offsets. No record is written before this rule has run.
func fitShares(d *draft, r *Range, end vtop.Offset) {
	for _, p := range slices.Collect(d.s.shares.On(r.ID)) {
		if p.End() > end || p.Start < r.Start() {
			d.s.shares.put(&ShareProgress{p.Group, p.Range, d.index, p.From(r.Start()).Below(end), p.Provisional,
				p.GivenUp.Within(r.Start(), end)})
		}
	}
}

// trimShares moves the progress past deleted records, and notes those that were not finished.
func trimShares(d *draft, c *MoveLogStart, emptyFrom func(vtop.Offset) int64) {
	topic, _ := d.s.Topic(c.Range.Topic)
	for _, p := range slices.Collect(d.s.shares.On(c.Range)) {
		if p.Start >= c.Start && (len(p.GivenUp) == 0 || p.GivenUp[0].First >= c.Start) {
			continue
		}
		if unread := p.Unread(c.Start, emptyFrom); unread > 0 && !topic.Hidden() {
			d.addUnread(p.Group, UnreadSpan{Topic: topic.Name, Index: c.Range.Index, From: p.Start, To: c.Start,
				Retention: c.Retention, FirstAt: c.At, LastAt: c.At, Empty: int64(c.Start-p.Start) - unread})
		}
		d.s.shares.put(&ShareProgress{p.Group, p.Range, p.Epoch, p.From(c.Start), p.Provisional,
			p.GivenUp.Within(c.Start, math.MaxInt64)})
	}
}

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
