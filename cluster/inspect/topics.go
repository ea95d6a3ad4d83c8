package inspect

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport"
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
	if err := topicconfig.Validate(req.Config, n.ReplicasFor(req.Replicas)); err != nil {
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

// transferRefusal explains why a lease did not move. The text is the same on the Raft leader and on a node that
// forwarded the request.
func transferRefusal(err error, name string) error {
	var refused *controller.TransferError
	var peer *transport.PeerError
	var text string
	switch {
	case errors.As(err, &refused):
		text = refused.Error()
	case errors.As(err, &peer) && errors.Is(peer, transport.ErrInvalid):
		text = strings.TrimPrefix(peer.Message, transport.ErrInvalid.Error()+": ")
	default:
		return refusal(err)
	}
	return adminapi.Errorf(adminapi.CodeConflict, "%s", text).
		WithHint("vtopctl lease show %s shows which nodes have a healthy voter", name)
}
