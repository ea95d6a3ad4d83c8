package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

func (n *fakeNode) RaiseLevel(_ context.Context, level fsm.Level, dryRun bool) error {
	if dryRun {
		return nil
	}
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return n.c.outcomeLocked(&fsm.SetFeatureLevel{Level: level}).Err()
}

func TestUpdateFeatures_RaisesTheLevelAndNeverLowersIt(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	highest := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: levelFeature, MaxVersionLevel: int16(fsm.LevelMax)}
	first := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: levelFeature, MaxVersionLevel: 1, UpgradeType: 3}
	unknown := kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: "streams.version", MaxVersionLevel: 1}
	type updates = []kmsg.UpdateFeaturesRequestFeatureUpdate
	for _, step := range []struct {
		name    string
		updates updates
		dryRun  bool
		code    *kerr.Error
		level   fsm.Level
	}{
		{"validate only", updates{highest}, true, nil, fsm.LevelFirst},
		{"next to a refused update", updates{highest, unknown}, false, kerr.InvalidUpdateVersion, fsm.LevelFirst},
		{"raise", updates{highest}, false, nil, fsm.LevelMax},
		{"lower", updates{first}, false, kerr.InvalidUpdateVersion, fsm.LevelMax},
	} {
		req := &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: step.updates, ValidateOnly: step.dryRun}
		wantCode(t, step.name, dial(t, c.nodes[0]).ask(t, req).(*kmsg.UpdateFeaturesResponse).ErrorCode, step.code)
		if level := c.nodes[0].State().Cluster().Level; level != step.level {
			t.Errorf("%s: the level is %d, want %d", step.name, level, step.level)
		}
	}
}
