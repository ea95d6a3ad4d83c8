package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// alterTopic changes the replication factor. The Raft leader adds nodes to the targets of the ranges, or removes nodes
// from them, a few ranges at a time.
func (p *picture) alterTopic(ctx context.Context, req adminapi.AlterTopicRequest) (*adminapi.TopicDetail, error) {
	if err := p.setFactor(ctx, req.Topic, req.ReplicationFactor); err != nil {
		return nil, err
	}
	p.state = p.node.State()
	return p.getTopic(ctx, adminapi.TopicRequest{Topic: req.Topic})
}

// setFactor sets the replication factor of all ranges of a topic.
func (p *picture) setFactor(ctx context.Context, name string, factor int) error {
	t, err := topicNamed(p.state, name)
	if err != nil {
		return err
	}
	if factor < 1 || factor > fsm.MaxReplicas {
		return adminapi.Errorf(adminapi.CodeInvalid,
			"invalid replication factor %d: expected 1 to %d", factor, fsm.MaxReplicas)
	}
	if nodes := p.activeNodes(); factor > nodes {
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
	for r := range p.state.RangesOfTopic(t.ID) {
		if int(r.Factor) == factor {
			continue
		}
		changes = append(changes, change{
			r: r.ID,
			make: func(r *fsm.Range, _ string) (fsm.RangeTarget, error) {
				return fsm.RangeTarget{Nodes: r.Target, Factor: int32(factor), Transfer: by}, nil
			},
			end: func(err error) { refused = cmp.Or(refused, refusal(err)) },
		})
	}
	if err := p.setTargets(ctx, changes); err != nil {
		return err
	}
	return refused
}

func (p *picture) activeNodes() (count int) {
	for n := range p.state.Nodes() {
		if n.State == fsm.NodeActive {
			count++
		}
	}
	return count
}

// changing lists the ranges of a topic whose replicas differ from their target.
func (p *picture) changing(t *fsm.Topic) []adminapi.ChangingRange {
	out := []adminapi.ChangingRange{}
	stuck := p.heal().Stuck
	for r := range p.state.RangesOfTopic(t.ID) {
		var have []vtop.NodeName
		for _, rep := range r.Replicas {
			if rep.CanVote() {
				have = append(have, rep.Node)
			}
		}
		if len(r.Target) == int(r.Factor) && len(r.Replicas) == len(r.Target) && sameNodes(have, r.Target) {
			continue
		}
		out = append(out, adminapi.ChangingRange{
			Range: p.state.RangeName(r.ID), ReplicationFactor: int(r.Factor),
			Replicas: nodeNames(have), Target: nodeNames(r.Target), Reason: p.whyChanging(r, stuck),
		})
	}
	return out
}

// whyChanging says how far the replicas of a range are from its target, or why nothing happens.
func (p *picture) whyChanging(r *fsm.Range, stuck []adminapi.Reason) string {
	for j := range p.state.ActiveRepairs(r.ID) {
		return repairReason(j)
	}
	name := p.state.RangeName(r.ID)
	if i := slices.IndexFunc(stuck, func(s adminapi.Reason) bool { return s.Subject == name }); i >= 0 {
		return stuck[i].Message
	}
	if nodes := p.activeNodes(); nodes < int(r.Factor) {
		return fmt.Sprintf("the cluster has %d nodes", nodes)
	}
	if h := p.state.Heal(); h.Paused && len(r.Target) < int(r.Factor) {
		return fmt.Sprintf("healing is paused: %s", h.Why)
	}
	for _, node := range r.Target {
		if len(r.Target) == int(r.Factor) && !p.alive(node) {
			return fmt.Sprintf("%s is in the target but is not alive", node)
		}
	}
	return "waiting for other repairs to finish"
}

func sameNodes(a, b []vtop.NodeName) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
