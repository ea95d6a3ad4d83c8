package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// DescribeUpgrade derives the state of an upgrade and its next step from the builds of all nodes.
func DescribeUpgrade(level fsm.Level, builds []cluster.Build) *adminapi.Upgrade {
	out := &adminapi.Upgrade{State: adminapi.UpgradeCurrent, Level: uint32(level), Target: uint32(level),
		NextStep: "none: the upgrade is complete", Nodes: lookup.Convert(builds, nodeBuild), Pending: pendingFeatures(level)}
	if len(builds) == 0 {
		return out
	}
	byLevel := func(a, b cluster.Build) int { return cmp.Compare(a.MaxLevel, b.MaxLevel) }
	oldest, newest := slices.MinFunc(builds, byLevel), slices.MaxFunc(builds, byLevel)
	out.Target = uint32(max(level, oldest.MaxLevel))
	silent := slices.IndexFunc(builds, func(b cluster.Build) bool { return b.Err != nil })
	other := slices.IndexFunc(builds, func(b cluster.Build) bool { return b.Version != newest.Version })
	switch {
	case oldest.MaxLevel < newest.MaxLevel:
		out.State = adminapi.UpgradeMixed
		out.NextStep = fmt.Sprintf("upgrade %s to version %s: run vtopctl node safe-to-stop %s, then restart it with the "+
			"new vtopd", oldest.Node, newest.Version, oldest.Node)
	case oldest.MaxLevel > level && silent < 0:
		out.State = adminapi.UpgradeReady
		out.NextStep = "run vtopctl upgrade finalize. After that, no node can go back to an earlier version"
	case oldest.MaxLevel > level:
		out.State = adminapi.UpgradeWaiting
	case other >= 0:
		out.State = adminapi.UpgradeMixed
		out.NextStep = fmt.Sprintf("restart the nodes one by one with the same vtopd: %s runs version %s, and %s runs %s",
			newest.Node, newest.Version, builds[other].Node, builds[other].Version)
	}
	if silent >= 0 && out.State != adminapi.UpgradeCurrent { // stopping a second node could stop writes
		out.NextStep = fmt.Sprintf("start %s, which does not answer, or replace it", builds[silent].Node)
	}
	return out
}

func nodeBuild(b cluster.Build) adminapi.NodeBuild {
	out := adminapi.NodeBuild{Node: string(b.Node), Version: b.Version, MaxLevel: uint32(b.MaxLevel)}
	if b.Err != nil {
		out.Error = b.Err.Error()
	}
	return out
}

func pendingFeatures(level fsm.Level) []adminapi.Feature {
	out := []adminapi.Feature{}
	for _, f := range feature.All() {
		if !feature.Enabled(f, level) {
			out = append(out, adminapi.Feature{Name: f.String(), Level: f.Level(), Summary: f.Summary()})
		}
	}
	return out
}

// upgradeNote is the line about an unfinished upgrade in the status, or "". It uses the registered versions.
func (d Diagnosis) upgradeNote() string {
	var builds []cluster.Build
	for _, name := range lookup.Members(d.State) {
		node, _ := d.State.Node(name)
		build := cluster.Build{Node: name, Version: node.Version, MaxLevel: node.MaxLevel}
		if !d.Alive(name) {
			build.Err = vtop.ErrNotReady
		}
		builds = append(builds, build)
	}
	switch u := DescribeUpgrade(d.State.Cluster().Level, builds); u.State {
	case adminapi.UpgradeMixed:
		return "The nodes run different versions: see vtopctl upgrade status"
	case adminapi.UpgradeWaiting:
		return "The upgrade can be finalized once all nodes are up: see vtopctl upgrade status"
	case adminapi.UpgradeReady:
		return fmt.Sprintf("All nodes are upgraded, and the cluster is ready to finalize feature level %d: run vtopctl "+
			"upgrade finalize", u.Target)
	}
	return ""
}
