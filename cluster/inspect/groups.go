package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// listGroups gets the state of each group from its coordinator, the ends of the ranges from their leaders, and
// everything else from the metadata.
func (a *Admin) listGroups(ctx context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Group, error) {
	state := n.State()
	holders := lookup.Convert(slices.Collect(state.Coordinators()),
		func(c *fsm.Coordinator) vtop.NodeName { return c.Holder })
	topics := survey.TopicsRead(state, slices.Collect(state.Groups())...)
	p, states := a.lookAtGroups(ctx, n, adminapi.LocalRequest{Topics: topics, Bounds: true}, holders...)
	var out []adminapi.Group
	for g := range p.State.Groups() {
		described, _ := p.DescribeGroup(g, group.StoredMembers(p.State, g.ID), states)
		out = append(out, described)
	}
	return out, nil
}

// lookAtGroups asks all nodes and some coordinators at the same time.
func (a *Admin) lookAtGroups(ctx context.Context, n *cluster.Node, req adminapi.LocalRequest,
	coordinators ...vtop.NodeName) (*survey.Survey, survey.GroupStates) {
	looked := make(chan *survey.Survey, 1)
	go func() { looked <- a.survey(ctx, n, req) }()
	listed, _ := callNodes(ctx, a, coordinators, askTimeout, adminapi.ListLocalGroups, whenReady(a, localGroups),
		adminapi.None{})
	out := survey.GroupStates{}
	for name, groups := range listed {
		out[name] = map[string]adminapi.LocalGroup{}
		for _, g := range groups {
			out[name][plain.Valid(g.Group)] = g
		}
	}
	return <-looked, out
}

func localGroups(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.LocalGroup, error) {
	groups, err := n.Groups()
	if err != nil {
		return nil, groupRefusal(err)
	}
	listed, err := groups.List()
	rebalances, now := groups.Rebalances(), time.Now()
	return lookup.Convert(listed, func(l group.Listed) adminapi.LocalGroup {
		out := adminapi.LocalGroup{Group: l.ID, State: l.State}
		if r, ok := rebalances[l.ID]; ok {
			out.Rebalance = describeRebalance(r, now)
		}
		return out
	}), groupRefusal(err)
}

func (a *Admin) getGroup(ctx context.Context, n *cluster.Node,
	req adminapi.GroupRequest) (*adminapi.GroupDetail, error) {
	state := n.State()
	g, err := lookup.GroupNamed(state, req.ID)
	if err != nil {
		return nil, err
	}
	wanted := adminapi.LocalRequest{Topics: survey.TopicsRead(state, g), Readers: true}
	if g.Kind == fsm.GroupShare {
		wanted.Queue = g.ID
	}
	p, states := a.lookAtGroups(ctx, n, wanted, state.Coordinator(g.Slot).Holder)
	if g, err = lookup.GroupNamed(p.State, req.ID); err != nil {
		return nil, err
	}
	return p.Group(g, states), nil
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
	case errors.Is(err, &fsm.Refusal{Code: fsm.CodePendingOffsets}):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).
			WithHint("wait until it ends, or end it with vtopctl txn abort")
	case errors.Is(err, imports.ErrNotMoved):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", imports.ErrNotMoved).WithHint(imports.MoveHint)
	case errors.Is(err, group.ErrSubscribed):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).
			WithHint("remove the topic from the subscription of every member, or stop them")
	case errors.Is(err, group.ErrNotCoordinator):
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).WithHint("the coordinator has moved: try again")
	case errors.Is(err, group.ErrLoading), errors.Is(err, group.ErrNotAvailable):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).
			WithHint("try again soon; is there a Raft leader? see vtopctl status")
	case errors.Is(err, group.ErrInvalidGroup):
		return adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	return lookup.Refusal(err)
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
	g, err := lookup.GroupNamed(n.State(), req.ID)
	if err != nil {
		return none, err
	}
	req.ID = g.ID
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

// listTopicGroups is listGroups for one topic. It asks the nodes only for the ends of that topic.
func (a *Admin) listTopicGroups(ctx context.Context, n *cluster.Node,
	req adminapi.TopicRequest) ([]adminapi.Group, error) {
	state := n.State()
	t, err := lookup.TopicNamed(state, req.Topic)
	if err != nil {
		return nil, err
	}
	holders := lookup.Convert(slices.Collect(state.Coordinators()),
		func(c *fsm.Coordinator) vtop.NodeName { return c.Holder })
	p, states := a.lookAtGroups(ctx, n, adminapi.LocalRequest{Topics: t.Name, Bounds: true}, holders...)
	out := []adminapi.Group{}
	for g := range p.State.Groups() {
		if described, ok := p.DescribeGroupIn(t, g, group.StoredMembers(p.State, g.ID), states); ok {
			out = append(out, described)
		}
	}
	return out, nil
}

const (
	// longRebalance is when a rebalance becomes a problem. With healthy members it takes a few seconds.
	longRebalance = 30 * time.Second
	// maxAwaited limits the members that are reported for one rebalance.
	maxAwaited = 100
)

func describeRebalance(r group.Rebalance, now time.Time) *adminapi.Rebalance {
	return &adminapi.Rebalance{Since: r.Since.UTC().Truncate(time.Millisecond), LastedMS: now.Sub(r.Since).Milliseconds(),
		WaitsFor: lookup.Convert(r.Awaited[:min(len(r.Awaited), maxAwaited)], func(m group.Awaited) adminapi.AwaitedMember {
			return adminapi.AwaitedMember{ID: m.Member, ClientID: m.ClientID, ClientHost: m.ClientHost, Step: m.Step,
				LeftMS: max(0, m.Deadline.Sub(now).Milliseconds())}
		})}
}

// longRebalances returns the groups of this coordinator that have been rebalancing for too long.
func longRebalances(n *cluster.Node) (out []adminapi.LocalGroup) {
	groups, err := n.Groups()
	if err != nil {
		return nil
	}
	all, now := groups.Rebalances(), time.Now()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if now.Sub(all[id].Since) >= longRebalance && len(out) < survey.MaxListed {
			out = append(out, adminapi.LocalGroup{Group: id, Rebalance: describeRebalance(all[id], now)})
		}
	}
	return out
}
