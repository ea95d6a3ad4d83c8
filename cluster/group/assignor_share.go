package group

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// assignorShare is the name under which the assignor of share groups is shown.
const assignorShare = "simple"

// assignShared gives each range of a subscribed topic at least one member, and each member that has a topic at least
// one range. The members with the same topics divide all those ranges among themselves. They must be sorted by key.
func assignShared(members []assignMember) []rangeSet {
	alike := map[string][]int{}
	for i := range members {
		members[i].topics = slices.DeleteFunc(slices.Clone(members[i].topics),
			func(t assignTopic) bool { return t.id == fsm.OffsetsTopic.ID }) // it has no log to lock records in
		key := fmt.Sprint(members[i].topics)
		alike[key] = append(alike[key], i)
	}
	out := make([]rangeSet, len(members))
	for _, positions := range alike { // the map order does not matter: the sets of members are independent
		some := make([]assignMember, len(positions))
		for at, i := range positions {
			some[at] = members[i]
		}
		for at, ranges := range assignCrowd(some) {
			out[positions[at]] = newRangeSet(ranges)
		}
	}
	return out
}

// assignCrowd is assignEven, unless there are more members than ranges. Then each member gets one range, the numbers of
// members of two ranges differ by at most one, and as few members as possible move.
func assignCrowd(members []assignMember) [][]vtop.Range {
	all := assignFree(members[0].topics, nil)
	if len(all) >= len(members) || len(all) == 0 {
		return assignEven(members)
	}
	base, extra := len(members)/len(all), len(members)%len(all)
	out, load := make([][]vtop.Range, len(members)), make(map[vtop.Range]int, len(all))
	for _, r := range all {
		load[r] = 0
	}
	admit := func(i int, r vtop.Range) {
		n, exists := load[r]
		if !exists || out[i] != nil || n > base || n == base && extra == 0 {
			return
		}
		if out[i], load[r] = []vtop.Range{r}, n+1; n == base {
			extra--
		}
	}
	for i, m := range members {
		for _, r := range m.owned {
			admit(i, r)
		}
	}
	next := 0
	for i := range members {
		for out[i] == nil {
			if admit(i, all[next]); out[i] == nil {
				next++ // that range stays full
			}
		}
	}
	return out
}
