package inspect

import (
	"errors"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestDescribeUpgrade_NamesTheNextStep(t *testing.T) {
	old := cluster.Build{Version: "v1", MaxLevel: 1}
	next := cluster.Build{Version: "v2", MaxLevel: 2}
	patched := cluster.Build{Version: "v2.1", MaxLevel: 2}
	silent := cluster.Build{Version: "v2", MaxLevel: 2, Err: errors.New("connection refused")}
	for name, c := range map[string]struct {
		level       fsm.Level
		builds      []cluster.Build
		state, step string
		target      uint32
	}{
		"one node is upgraded":   {1, []cluster.Build{next, old, old}, adminapi.UpgradeMixed, "upgrade b to version v2", 1},
		"no second node stops":   {1, []cluster.Build{silent, old, old}, adminapi.UpgradeMixed, "start a", 1},
		"all are upgraded":       {1, []cluster.Build{next, patched}, adminapi.UpgradeReady, "upgrade finalize", 2},
		"one may have gone back": {1, []cluster.Build{next, silent}, adminapi.UpgradeWaiting, "start b", 2},
		"finalized":              {2, []cluster.Build{next, silent}, adminapi.UpgradeCurrent, "none", 2},
		"a version without a level": {2, []cluster.Build{next, patched}, adminapi.UpgradeMixed,
			"a runs version v2, and b runs v2.1", 2},
	} {
		for i := range c.builds {
			c.builds[i].Node = vtop.NodeName(rune('a' + i))
		}
		u := diagnosis.DescribeUpgrade(c.level, c.builds)
		if u.State != c.state || !strings.Contains(u.NextStep, c.step) || u.Target != c.target ||
			(len(u.Pending) > 0) != (c.level < fsm.LevelMax) {
			t.Errorf("%s: got %+v, want state %s, target %d and the step %q", name, u, c.state, c.target, c.step)
		}
	}
}
