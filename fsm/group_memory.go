package fsm

import (
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// How the memory of all groups is counted and limited (I13). TestGroupBytes_AreAtLeastTheHeap checks the costs.

const (
	// groupOverhead is what a group takes in addition to groupCost, in the group log and the trees. It is separate
	// because groupCost is part of Group.Bytes and of the rules of older levels.
	groupOverhead = 320
	// unreadCost is the cost of an UnreadSpan or an UnreadTotal, in addition to the name of its topic.
	unreadCost = 96
)

// limitsGroupsByMemory reports whether memory alone limits groups and their settings. Otherwise MaxGroups and
// MaxGroupConfigs apply.
func (v *clusterValues) limitsGroupsByMemory() bool {
	return feature.Enabled(feature.GroupMemory, v.cluster.Level)
}

// GroupBytes is the memory of all groups with their members, offsets and progress, which MaxGroupState limits. From
// level 16, it includes their spans of unread records. Those are never refused, so they can exceed the limit.
func (s *State) GroupBytes() int64 {
	total := s.groups.bytes + s.shares.bytes + s.overheadOf(s.GroupCount())
	if s.limitsGroupsByMemory() {
		total += s.groups.unreadBytes
	}
	return total
}

// overheadOf returns the bytes that count for a number of groups in addition to their Bytes.
func (v *clusterValues) overheadOf(groups int) int64 {
	if !v.limitsGroupsByMemory() {
		return 0
	}
	return groupOverhead * int64(groups)
}

// admitsGroup refuses a new group if MaxGroups applies and is reached.
func (s *State) admitsGroup(id string) *Refusal {
	if s.limitsGroupsByMemory() || s.GroupCount() < MaxGroups {
		return nil
	}
	return refusef(CodeLimit, `cannot create group %q: %d groups exist, at most %d: %s, or lift this limit with `+
		`"vtopctl upgrade finalize"`, id, s.GroupCount(), MaxGroups, limits.GroupsRemedy)
}

func (g *Group) unreadBytes() (total int64) {
	for _, u := range g.Unread {
		total += unreadCost + int64(len(u.Topic))
	}
	for _, u := range g.UnreadTotals {
		total += unreadCost + int64(len(u.Topic))
	}
	return total
}
