package survey

import (
	"cmp"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// LagOf returns the number of offsets that a group can still read in a range. Deleted records and gaps are no lag.
// Without a committed offset, which is then negative, the whole log is.
func LagOf(committed, start, end int64, gaps gap.List) int64 {
	return gaps.Count(vtop.Offset(max(committed, start)), vtop.Offset(end))
}

// gapsOf returns the gaps of a range, which need not exist.
func gapsOf(state *fsm.State, id vtop.Range) gap.List {
	if r, ok := state.Range(id); ok {
		return r.AllGaps()
	}
	return nil
}

// position is a range that a group reads.
type position struct {
	// GroupOffset has the offset -1 and no time if the group has not committed one.
	fsm.GroupOffset
	member string
	// Finished counts the offsets above Offset that a share group has finished.
	Finished   int64
	dueLetters int64
	givenUp    int64
}

// PositionsOf returns the ranges for which a group has committed an offset or that it has assigned to a member, by
// topic name and index.
func PositionsOf(state *fsm.State, id string, members []group.ConsumerMemberDescription) []position {
	found := map[vtop.Range]position{}
	for o := range state.Offsets(id) {
		found[o.Range] = position{GroupOffset: *o}
	}
	queues := map[vtop.TopicID]bool{}
	for p := range state.Shares().Of(id) {
		found[p.Range] = position{GroupOffset: *p.Position(),
			Finished: p.FinishedOutside(p.End(), gapsOf(state, p.Range)), dueLetters: p.Letters(),
			givenUp: p.GivenUp.Records()}
		queues[p.Range.Topic] = true
	}
	add := func(ranges []vtop.Range, member string) {
		for _, r := range ranges {
			p, ok := found[r]
			if !ok {
				p.GroupOffset = fsm.GroupOffset{Range: r, Offset: adminapi.Unknown, LeaderEpoch: vtop.NoEpoch}
			}
			p.member = cmp.Or(p.member, member)
			found[r] = p
		}
	}
	for topic := range queues { // the group skips the records of a range until it begins there
		for r := range state.RangesOfTopic(topic) {
			add([]vtop.Range{r.ID}, "")
		}
	}
	for _, m := range members {
		add(m.Assigned, m.ID)
		add(m.Revoking, m.ID)
		add(m.Target, "")
	}
	names := map[vtop.TopicID]string{}
	for r := range found {
		if t, ok := state.ReadableTopic(r.Topic); ok && r.Index >= 0 && r.Index < t.Ranges {
			names[r.Topic] = t.Name
		} else {
			delete(found, r) // an assignment can outlast its topic
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b position) int {
		return cmp.Or(cmp.Compare(names[a.Range.Topic], names[b.Range.Topic]), cmp.Compare(a.Range.Index, b.Range.Index))
	})
}

// TopicsRead returns LocalRequest.Topics for the topics that some groups read.
func TopicsRead(state *fsm.State, groups ...*fsm.Group) string {
	topics := map[vtop.TopicID]bool{}
	for _, g := range groups {
		for _, p := range PositionsOf(state, g.ID, group.StoredMembers(state, g.ID)) {
			topics[p.Range.Topic] = true
		}
	}
	return lookup.TopicList(state, topics)
}

// Bounds returns the log start and the high watermark of a range. The latter is unknown unless its leader has answered.
func (sv *Survey) Bounds(id vtop.Range) (start, end int64) {
	if id.Topic == fsm.OffsetsTopic.ID {
		return 0, int64(sv.State.GroupLogEnd(fsm.Slot(id.Index)))
	}
	r, ok := sv.State.Range(id)
	if !ok {
		return adminapi.Unknown, adminapi.Unknown
	}
	if leader := sv.LeaderReport(r); leader != nil && leader.Role == "leading" {
		return max(int64(r.Start()), leader.LogStart), leader.HighWatermark
	}
	return int64(r.Start()), adminapi.Unknown
}

// groupOffsets describes the positions of a group, and adds up their lag.
func (sv *Survey) groupOffsets(positions []position) (out []adminapi.GroupOffset, total int64) {
	out = []adminapi.GroupOffset{}
	for _, at := range positions {
		t, _ := sv.State.ReadableTopic(at.Range.Topic)
		o := adminapi.GroupOffset{Topic: t.Name, Range: at.Range.Index, Offset: int64(at.Offset), Metadata: at.Metadata,
			LeaderEpoch: int32(at.LeaderEpoch), Member: at.member, CommittedAt: lookup.TimeOf(at.CommittedAt),
			Lag: adminapi.Unknown, Finished: at.Finished, DueLetters: at.dueLetters}
		if o.LogStart, o.HighWatermark = sv.Bounds(at.Range); o.HighWatermark != adminapi.Unknown {
			o.Lag = max(LagOf(o.Offset, o.LogStart, o.HighWatermark, gapsOf(sv.State, at.Range))-o.Finished, 0)
		}
		out, total = append(out, o), lookup.SumKnown(total, o.Lag)
	}
	return out, total
}

// addUnfinished adds what the leaders have reported about a share group. A busy one has moved on since, so each offset
// becomes that of the reported record.
func (sv *Survey) addUnfinished(offsets []adminapi.GroupOffset) {
	reported := map[vtop.NodeName]map[string]*adminapi.LocalUnfinished{}
	for name, local := range sv.Locals {
		reported[name] = map[string]*adminapi.LocalUnfinished{}
		for i, u := range local.Unfinished {
			reported[name][u.Range] = &local.Unfinished[i]
		}
	}
	for i := range offsets {
		o := &offsets[i]
		t, _ := sv.State.ReadableTopicByName(o.Topic)
		r, exists := sv.State.Range(vtop.Range{Topic: t.ID, Index: o.Range})
		if exists && o.Lag > 0 && o.Offset >= 0 {
			if u := reported[r.Lease.Holder][sv.State.RangeName(r.ID)]; u != nil {
				o.Oldest, o.Offset = &u.Unfinished, u.Offset
			}
		}
	}
}
