package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// stateUnknown is the state of a group whose coordinator does not respond.
const stateUnknown = "unknown"

// listGroups gets the state of each group from its coordinator, and everything else from the metadata.
func (a *Admin) listGroups(ctx context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Group, error) {
	state := n.State()
	holders := convert(slices.Collect(state.Coordinators()), func(c *fsm.Coordinator) vtop.NodeName { return c.Holder })
	states := a.groupStates(ctx, holders...)
	var out []adminapi.Group
	for g := range state.Groups() {
		out = append(out, describeGroup(state, g, states))
	}
	return out, nil
}

// groupStates asks coordinators for the states of their groups. A coordinator that does not respond has no
// entry.
func (a *Admin) groupStates(ctx context.Context, coordinators ...vtop.NodeName) map[vtop.NodeName]map[string]string {
	listed, _ := callNodes(ctx, a, coordinators, askTimeout, adminapi.ListLocalGroups, whenReady(a, localGroups),
		adminapi.None{})
	out := map[vtop.NodeName]map[string]string{}
	for name, groups := range listed {
		out[name] = map[string]string{}
		for _, g := range groups {
			out[name][g.Group] = g.State
		}
	}
	return out
}

func localGroups(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.LocalGroup, error) {
	groups, err := n.Groups()
	if err != nil {
		return nil, groupRefusal(err)
	}
	listed, err := groups.List()
	return convert(listed, func(l group.Listed) adminapi.LocalGroup {
		return adminapi.LocalGroup{Group: l.ID, State: l.State}
	}), groupRefusal(err)
}

func describeGroup(state *fsm.State, g *fsm.Group, states map[vtop.NodeName]map[string]string) adminapi.Group {
	c := state.Coordinator(g.Slot)
	return adminapi.Group{
		Group: g.ID, Kind: g.Kind.String(), State: cmp.Or(states[c.Holder][g.ID], stateUnknown), Epoch: g.Epoch,
		Members: g.Members, Offsets: g.Offsets, EmptySince: timeOf(g.EmptySince),
		Coordinator: string(c.Holder), Slot: int32(g.Slot), CoordinatorEpoch: int32(c.Epoch),
	}
}

func (a *Admin) getGroup(ctx context.Context, n *cluster.Node,
	req adminapi.GroupRequest) (*adminapi.GroupDetail, error) {
	topics := map[vtop.TopicID]bool{}
	for o := range n.State().Offsets(req.ID) {
		topics[o.Range.Topic] = true
	}
	p := a.look(ctx, n, adminapi.LocalRequest{Topics: topicList(n.State(), topics)})
	g, err := groupNamed(p.state, req.ID)
	if err != nil {
		return nil, err
	}
	return p.group(g, a.groupStates(ctx, p.state.Coordinator(g.Slot).Holder)), nil
}

func (p *picture) group(g *fsm.Group, states map[vtop.NodeName]map[string]string) *adminapi.GroupDetail {
	out := &adminapi.GroupDetail{
		Group: describeGroup(p.state, g, states), AssignmentEpoch: g.AssignmentEpoch, Protocol: g.Protocol,
		MembersDetail: []adminapi.GroupMember{}, CommittedDetail: []adminapi.GroupOffset{},
	}
	reads := map[vtop.Range]string{}
	for _, m := range group.StoredMembers(p.state, g.ID) {
		out.MembersDetail = append(out.MembersDetail, adminapi.GroupMember{
			ID: m.ID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost, Rack: m.Rack, Epoch: m.Epoch,
			RebalanceMS: m.Rebalance.Milliseconds(), Topics: m.Topics, Regex: m.Regex,
			Assigned: p.rangeNames(m.Assigned), Revoking: p.rangeNames(m.Revoking), Target: p.rangeNames(m.Target),
		})
		for _, r := range m.Assigned {
			reads[r] = m.ID
		}
	}
	for o := range p.state.Offsets(g.ID) {
		out.CommittedDetail = append(out.CommittedDetail, p.groupOffset(o, reads[o.Range]))
	}
	return out
}

func (p *picture) rangeNames(ranges []vtop.Range) []string { return convert(ranges, p.state.RangeName) }

func (p *picture) groupOffset(o *fsm.GroupOffset, member string) adminapi.GroupOffset {
	out := adminapi.GroupOffset{
		Range: o.Range.Index, Offset: int64(o.Offset), LeaderEpoch: int32(o.LeaderEpoch), Metadata: o.Metadata,
		Member:      member,
		CommittedAt: time.UnixMilli(o.CommittedAt).UTC(), LogStart: adminapi.Unknown, HighWatermark: adminapi.Unknown,
		Lag: adminapi.Unknown,
	}
	t, known := p.state.ReadableTopic(o.Range.Topic)
	if known {
		out.Topic = t.Name
	}
	r, there := p.state.Range(o.Range)
	if !there {
		return out
	}
	l := p.lease(t, r)
	out.LogStart, out.HighWatermark = l.LogStart, l.HighWatermark
	if l.HighWatermark != adminapi.Unknown && o.Offset >= 0 {
		out.Lag = max(0, l.HighWatermark-out.Offset)
	}
	return out
}

// groupRefusal converts an error of a coordinator into an API error.
func groupRefusal(err error) error {
	switch {
	case errors.Is(err, group.ErrGroupNotFound):
		return adminapi.Errorf(adminapi.CodeNotFound, "%v", err).WithHint("vtopctl group list shows the groups")
	case errors.Is(err, group.ErrNotEmpty), errors.Is(err, group.ErrUnknownMember),
		errors.Is(err, group.ErrStaleMemberEpoch), errors.Is(err, group.ErrIllegalGeneration):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).
			WithHint("stop its members first; vtopctl group describe shows them")
	case errors.Is(err, group.ErrNotCoordinator):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).WithHint("the coordinator has moved: try again")
	case errors.Is(err, group.ErrLoading), errors.Is(err, group.ErrNotAvailable):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).
			WithHint("try again soon; is there a Raft leader? see vtopctl status")
	case errors.Is(err, group.ErrInvalidGroup):
		return adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	return refusal(err)
}

// coordinatorOf returns the local coordinator if this node coordinates the group. Otherwise it returns a client
// for the node that does.
func (a *Admin) coordinatorOf(n *cluster.Node, id, at string) (*group.Coordinator, *adminapi.Client, string, error) {
	c := n.State().CoordinatorOf(id)
	switch {
	case c.Holder == n.Self():
		here, err := n.Groups()
		return here, nil, "", groupRefusal(err)
	case at != "":
		return nil, nil, "", adminapi.Errorf(adminapi.CodeConflict,
			"%s does not coordinate group %q: according to its metadata, %q does", n.Self(), id, c.Holder).
			WithHint("the coordinator is moving: try again")
	case c.Holder == "":
		return nil, nil, "", adminapi.Errorf(adminapi.CodeUnavailable, "group %q currently has no coordinator", id).
			WithHint("try again soon; is there a Raft leader? see vtopctl status")
	}
	there, err := a.clientOf(n.State(), c.Holder)
	if err != nil {
		err = adminapi.Errorf(adminapi.CodeUnavailable, "%s coordinates group %q: %v", c.Holder, id, err)
	}
	return nil, there, string(c.Holder), err
}

// deleteGroup returns once the group has been removed from the metadata.
func (a *Admin) deleteGroup(ctx context.Context, n *cluster.Node,
	req adminapi.GroupRequest) (none adminapi.None, _ error) {
	if _, err := groupNamed(n.State(), req.ID); err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	here, there, holder, err := a.coordinatorOf(n, req.ID, req.At)
	switch {
	case err != nil:
		return none, err
	case there != nil:
		return adminapi.DeleteGroup.Call(ctx, there, adminapi.GroupRequest{ID: req.ID, At: holder})
	}
	return none, groupRefusal(here.Delete(ctx, req.ID))
}
