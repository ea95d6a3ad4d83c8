package deletion

import (
	"context"
	"errors"

	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// WhyNoTiering returns an error if settings turn tiering on, and the node says that it has no store.
func WhyNoTiering(ctx context.Context, node *adminapi.Client, settings map[string]string) error {
	if !topicconfig.ParseTiering(settings).Enabled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	if b, err := adminapi.GetBackups.Call(ctx, node, adminapi.None{}); err == nil && b.Store == "" {
		return errors.New("the node has no store: start every vtopd with --store")
	}
	return nil
}

// conflictOf returns the conflict that a valid request would give a topic.
func conflictOf(ctx context.Context, node *adminapi.Client, t adminapi.Topic,
	req adminapi.ConfigureTopicRequest) error {
	after := defaults.Changed(t.Config, req.Set, req.Delete)
	return defaults.CheckChange(t.Defaults, t.Config, after, WhyNoTiering(ctx, node, req.Set))
}
