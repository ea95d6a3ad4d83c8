package deletion

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// defaultsLimit limits PredictDefaults. The loss of the topics that it has not reached by then is unknown.
const defaultsLimit = 30 * time.Second

// PredictDefaults is Predict for a change of cluster defaults. It returns the topics that lose records, or may do so,
// and those on full disks for which it frees too little.
func PredictDefaults(ctx context.Context, node *adminapi.Client, req adminapi.DefaultsRequest) ([]*Preview, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultsLimit)
	defer cancel()
	topics, err := adminapi.ListTopics.Call(ctx, node, adminapi.None{})
	previews, full := make([]*Preview, len(topics)), fullNodes(ctx, node)
	for i, t := range topics {
		after := t
		if t.Name != audit.Topic { // it has no defaults
			after.Defaults = defaults.Changed(t.Defaults, req.Set, req.Delete)
		}
		previews[i] = &Preview{Topic: t.Name, BacklogOf: t.BacklogOf}
		previews[i].predict(ctx, node, changeOf(t, after), full)
	}
	return slices.DeleteFunc(previews, func(p *Preview) bool { return !p.Deletes() && !p.FreesTooLittle() }), err
}
