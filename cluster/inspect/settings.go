package inspect

import (
	"context"
	"maps"
	"strings"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
	if err := topicconfig.Validate(after.Config, min(after.Replicas, after.ReplicationFactor)); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.AlterTopicConfig(ctx, t.ID, req.Set, req.Delete); err != nil {
		return nil, refusal(err)
	}
	return &after, nil
}
