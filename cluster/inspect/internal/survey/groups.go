package survey

import (
	"cmp"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// GroupStates has the reports of coordinators by group id, as JSON shows it. A coordinator that does not respond has no
// entry.
type GroupStates map[vtop.NodeName]map[string]adminapi.LocalGroup

// StateUnknown is the state of a group whose coordinator does not respond.
const StateUnknown = "unknown"

func (sv *Survey) DescribeGroup(g *fsm.Group, members []group.ConsumerMemberDescription,
	states GroupStates) (adminapi.Group, []adminapi.GroupOffset) {
	return sv.describeGroup(g, PositionsOf(sv.State, g.ID, members), states)
}

// DescribeGroupIn counts only what belongs to one topic. It returns false if the group does not read that.
func (sv *Survey) DescribeGroupIn(t *fsm.Topic, g *fsm.Group, members []group.ConsumerMemberDescription,
	states GroupStates) (adminapi.Group, bool) {
	positions := slices.DeleteFunc(PositionsOf(sv.State, g.ID, members),
		func(p position) bool { return p.Range.Topic != t.ID })
	out, offsets := sv.describeGroup(g, positions, states)
	out.Offsets = len(slices.DeleteFunc(offsets, func(o adminapi.GroupOffset) bool { return o.Offset < 0 }))
	out.NeverRead = 0
	for _, u := range g.UnreadTotals {
		if u.Topic == t.Name {
			out.NeverRead += u.Records
		}
	}
	return out, len(positions) > 0
}

func (sv *Survey) describeGroup(g *fsm.Group, positions []position,
	states GroupStates) (adminapi.Group, []adminapi.GroupOffset) {
	c := sv.State.Coordinator(g.Slot)
	local := states[c.Holder][plain.Valid(g.ID)]
	offsets, lag := sv.groupOffsets(positions)
	started, givenUp := 0, int64(0)
	for _, p := range positions {
		if givenUp += p.givenUp; p.Share {
			started++
		}
	}
	return adminapi.Group{
		Group: g.ID, Kind: g.Kind.String(), State: cmp.Or(local.State, StateUnknown), Epoch: g.Epoch,
		Members: g.Members, Offsets: g.Offsets + started, EmptySince: lookup.TimeOf(g.EmptySince),
		Coordinator: string(c.Holder), Slot: int32(g.Slot), CoordinatorEpoch: int32(c.Epoch),
		Lag: lag, LagKnown: lag != adminapi.Unknown, NeverRead: neverRead(g), GivenUp: givenUp, Rebalance: local.Rebalance,
	}, offsets
}

func (sv *Survey) Group(g *fsm.Group, states GroupStates) *adminapi.GroupDetail {
	members := group.StoredMembers(sv.State, g.ID)
	out := &adminapi.GroupDetail{
		AssignmentEpoch: g.AssignmentEpoch, Protocol: g.Protocol, MembersDetail: []adminapi.GroupMember{},
		Unread: describeUnread(g), Config: sv.State.GroupConfig(g.ID),
		Forecasts: slices.DeleteFunc(sv.Forecasts(), func(f adminapi.Forecast) bool { return f.Group != g.ID }),
	}
	out.Group, out.CommittedDetail = sv.DescribeGroup(g, members, states)
	if g.Kind == fsm.GroupShare {
		sv.addUnfinished(out.CommittedDetail)
		out.GivenUpDetail = queues.GivenUp(sv.State, g.ID)
		out.AwaitedTopics = slices.DeleteFunc(sv.State.Shares().Awaited(g.ID), func(name string) bool {
			_, restored := sv.State.TopicByName(name)
			return restored
		})
	}
	for _, m := range members {
		out.MembersDetail = append(out.MembersDetail, adminapi.GroupMember{
			ID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost, Rack: m.Rack, Epoch: m.Epoch,
			RebalanceMS: m.Rebalance.Milliseconds(), Topics: m.Topics, Regex: m.Regex,
			Assigned: sv.rangeNames(m.Assigned), Revoking: sv.rangeNames(m.Revoking), Target: sv.rangeNames(m.Target),
		})
	}
	return out
}

func (sv *Survey) rangeNames(ranges []vtop.Range) []string {
	return lookup.Convert(ranges, sv.State.RangeName)
}

// Forecasts merges those of all nodes.
func (sv *Survey) Forecasts() []adminapi.Forecast {
	var all []adminapi.Forecast
	for _, name := range slices.Sorted(maps.Keys(sv.Locals)) {
		all = append(all, sv.Locals[name].Forecasts...)
	}
	return MergeForecasts(all)
}

// MergeForecasts keeps the earliest forecast for each group and topic, with the lag of all of them.
func MergeForecasts(all []adminapi.Forecast) []adminapi.Forecast {
	merged := map[[2]string]adminapi.Forecast{}
	for _, f := range all {
		key := [2]string{f.Group, f.Topic}
		other, ok := merged[key]
		lag := f.Lag + other.Lag
		if ok && other.LeftMS <= f.LeftMS {
			f = other
		}
		f.Lag = lag
		merged[key] = f
	}
	out := slices.SortedFunc(maps.Values(merged), func(a, b adminapi.Forecast) int {
		return cmp.Or(cmp.Compare(a.LeftMS, b.LeftMS), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	return out[:min(len(out), MaxListed)]
}

// describeUnread returns the spans that a group never read, the newest first.
func describeUnread(g *fsm.Group) (spans []adminapi.UnreadSpan) {
	spans = lookup.Convert(g.Unread, func(u fsm.UnreadSpan) adminapi.UnreadSpan {
		out := adminapi.UnreadSpan{Topic: u.Topic, Range: u.Index, From: int64(u.From), To: int64(u.To),
			Cause: adminapi.CauseTrim, FirstAt: lookup.TimeOf(u.FirstAt), LastAt: lookup.TimeOf(u.LastAt), Empty: u.Empty}
		if u.Retention {
			out.Cause = adminapi.CauseRetention
		} else if u.Recovery {
			out.Cause = adminapi.CauseRecovery
		}
		return out
	})
	slices.Reverse(spans)
	return spans
}

func neverRead(g *fsm.Group) (total int64) {
	for _, u := range g.UnreadTotals {
		total += u.Records
	}
	return total
}

// MaxListed limits the unavailable ranges that get their own problems. Counts and causes cover all ranges.
const MaxListed = 1000
