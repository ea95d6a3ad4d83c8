package planner

import (
	"cmp"
	"context"
	"fmt"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// AlterTopic changes the replication factor. The Raft leader adds nodes to the targets of the ranges, or removes nodes
// from them, a few ranges at a time.
func (p *Planner) AlterTopic(ctx context.Context, req adminapi.AlterTopicRequest) (*adminapi.TopicDetail, error) {
	if err := p.SetFactor(ctx, req.Topic, req.ReplicationFactor); err != nil {
		return nil, err
	}
	p.State = p.node.State()
	return p.GetTopic(ctx, adminapi.TopicRequest{Topic: req.Topic})
}

// SetFactor sets the replication factor of all ranges of a topic.
func (p *Planner) SetFactor(ctx context.Context, name string, factor int) error {
	t, err := lookup.TopicNamed(p.State, name)
	if err != nil {
		return err
	}
	if factor < 1 || factor > fsm.MaxReplicas {
		return adminapi.Errorf(adminapi.CodeInvalid,
			"invalid replication factor %d: expected 1 to %d", factor, fsm.MaxReplicas)
	}
	if nodes := p.ActiveNodes(); factor > nodes {
		return adminapi.Errorf(adminapi.CodeConflict,
			"%d replicas of %s need %d nodes, and the cluster has %d", factor, name, factor, nodes).
			WithHint("add nodes first; nodes that are draining do not count")
	}
	if err := topicconfig.Validate(t.Config, factor); err != nil {
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err).WithHint("set min.insync.replicas to a lower value first")
	}
	by := fsm.Transfer{Origin: fsm.OriginOperator,
		Reason: fmt.Sprintf("replication factor %d, set at %s", factor, p.node.Self())}
	var changes []change
	var refused error
	for r := range p.State.RangesOfTopic(t.ID) {
		if int(r.Factor) == factor {
			continue
		}
		changes = append(changes, change{
			r: r.ID,
			make: func(r *fsm.Range, _ string) (fsm.RangeTarget, error) {
				return fsm.RangeTarget{Nodes: r.Target, Factor: int32(factor), Transfer: by}, nil
			},
			end: func(err error) { refused = cmp.Or(refused, lookup.Refusal(err)) },
		})
	}
	if err := p.setTargets(ctx, changes); err != nil {
		return err
	}
	return refused
}
