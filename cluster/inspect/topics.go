package inspect

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func listTopics(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Topic, error) {
	state := n.State()
	out := []adminapi.Topic{}
	for t := range state.Topics() {
		out = append(out, describeTopic(state, t))
	}
	return out, nil
}

func describeTopic(state *fsm.State, t *fsm.Topic) adminapi.Topic {
	out := adminapi.Topic{Name: t.Name, ID: t.ID.String(), Ranges: int(t.Ranges), Config: map[string]string{}}
	maps.Copy(out.Config, t.Config)
	if r, ok := state.Range(vtop.Range{Topic: t.ID}); ok {
		out.Replicas, out.ReplicationFactor = len(r.Voters()), int(r.Factor)
	}
	return out
}

func (p *picture) getTopic(_ context.Context, req adminapi.TopicRequest) (*adminapi.TopicDetail, error) {
	t, err := topicNamed(p.state, req.Topic)
	if err != nil {
		return nil, err
	}
	return &adminapi.TopicDetail{Topic: describeTopic(p.state, t), Leases: p.leasesOf(t), Changing: p.changing(t),
		Compaction: describeCompaction(p.state, t, time.Now())}, nil
}

func (a *Admin) createTopic(ctx context.Context, n *cluster.Node,
	req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	if req.Ranges < 0 || req.Ranges > fsm.MaxRangesPerTopic || req.Replicas < 0 || req.Replicas > fsm.MaxReplicas {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%d ranges with %d replicas: the limits are %d and %d", req.Ranges,
			req.Replicas, fsm.MaxRangesPerTopic, fsm.MaxReplicas)
	}
	level := uint32(n.State().Cluster().Level)
	if err := topicconfig.ValidateAt(level, req.Config, n.ReplicasFor(req.Replicas)); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	_, err := n.CreateTopic(ctx, req.Name, int32(req.Ranges), int16(req.Replicas), req.Config)
	var few *placement.TooFewNodesError
	if errors.As(err, &few) {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err)
	}
	if err != nil {
		return nil, refusal(err)
	}
	p := a.look(ctx, n, adminapi.LocalRequest{Topics: req.Name})
	return p.getTopic(ctx, adminapi.TopicRequest{Topic: req.Name})
}

func deleteTopic(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (none adminapi.None, _ error) {
	t, err := topicNamed(n.State(), req.Topic)
	if err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return none, refusal(n.DeleteTopic(ctx, t.ID))
}

// configureTopic sets and resets settings of a topic in one step.
func configureTopic(ctx context.Context, n *cluster.Node, req adminapi.ConfigureTopicRequest) (*adminapi.Topic, error) {
	state := n.State()
	t, err := topicNamed(state, req.Topic)
	if err != nil {
		return nil, err
	}
	after := describeTopic(state, t)
	for _, name := range req.Delete {
		if _, ok := topicconfig.Lookup(name); !ok {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "unknown key %q: supported keys are %s", name,
				strings.Join(topicconfig.Names(), ", "))
		}
		delete(after.Config, name)
	}
	maps.Copy(after.Config, req.Set)
	level := uint32(state.Cluster().Level)
	if err := topicconfig.ValidateAt(level, after.Config, min(after.Replicas, after.ReplicationFactor)); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.AlterTopicConfig(ctx, t.ID, req.Set, req.Delete); err != nil {
		return nil, refusal(err)
	}
	return &after, nil
}

// describeCompaction runs the same planner as the leaders of a topic's ranges. It returns nil unless the topic is
// compacted.
func describeCompaction(state *fsm.State, t *fsm.Topic, now time.Time) (out []adminapi.Compaction) {
	cfg := topicconfig.Parse(t.Config)
	if !cfg.Compact {
		return nil
	}
	for rg := range state.RangesOfTopic(t.ID) {
		plan := compaction.LogOf(state, rg, cfg).Plan(now.UnixMilli())
		c := adminapi.Compaction{Range: state.RangeName(rg.ID), CompactedTo: int64(rg.Compaction.Progress.Clean),
			CompactedBytes: plan.CleanBytes, DirtyBytes: plan.DirtyBytes, SavedBytes: max(rg.Compaction.SavedBytes, 0),
			Due: plan.Due, Reason: plan.Reason}
		if plan.Reason != "" {
			c.NextPass = new(time.UnixMilli(plan.At).UTC())
		}
		out = append(out, c)
	}
	return out
}
