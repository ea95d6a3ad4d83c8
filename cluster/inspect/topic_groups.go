package inspect

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
