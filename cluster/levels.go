package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// recordLevelRetry is the pause after a failure to record the level, for example on a full disk.
const recordLevelRetry = 5 * time.Second

// recordLevel copies the cluster's feature level into the store, which writes no file of that level before.
func (n *Node) recordLevel() {
	for {
		level := n.State().Cluster().Level
		if err := n.store.SetLevel(uint32(level)); err != nil {
			n.log.Warn("failed to record the feature level in the data directory, retrying", "level", level, "error", err)
			if wait.Sleep(n.ctx, recordLevelRetry) != nil {
				return
			}
		} else if !n.levelChanged.Wait(n.ctx) {
			return
		}
	}
}

// Build is the vtopd that a node runs.
type Build struct {
	Node    vtop.NodeName
	Version string
	// MaxLevel is the highest feature level that it understands.
	MaxLevel fsm.Level
	// Err is set if the node did not answer. The other fields are then those of its last registered start.
	Err error
}

// Builds asks every node that was not removed which vtopd it runs. The result is ordered by name.
func (n *Node) Builds(ctx context.Context) []Build {
	var nodes []*fsm.Node
	for node := range n.State().Nodes() {
		if node.State != fsm.NodeGone {
			nodes = append(nodes, node)
		}
	}
	builds := make([]Build, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			version, level, err := n.meta.RunningBuild(ctx, node)
			if err != nil {
				version, level = node.Version, node.MaxLevel
			}
			builds[i] = Build{Node: node.Name, Version: version, MaxLevel: level, Err: err}
		})
	}
	asking.Wait()
	return builds
}

// RaiseLevel raises the cluster's feature level, after which no node can go back to a build of a lower one. Every node
// must answer with that level. Otherwise the error is an *fsm.Refusal that names the node. With dryRun, RaiseLevel only
// checks that.
func (n *Node) RaiseLevel(ctx context.Context, level fsm.Level, dryRun bool) error {
	cmd := &fsm.SetFeatureLevel{Level: level}
	if level > n.State().Cluster().Level {
		if why := whyNotReady(n.Builds(ctx), level); why != "" {
			return &fsm.Refusal{Code: fsm.CodeConflict, Message: fmt.Sprintf("cannot set feature level %d: %s", level, why)}
		}
	}
	if dryRun {
		state := n.State()
		_, outcomes := state.Apply(state.Index()+1, cmd)
		return outcomes[0].Err()
	}
	return n.propose(ctx, cmd)
}

// whyNotReady names the first node that keeps the cluster below a level, or returns "".
func whyNotReady(builds []Build, level fsm.Level) string {
	for _, b := range builds {
		switch {
		case b.Err != nil:
			return fmt.Sprintf("node %q does not answer (%v); start it with the new version, or replace it", b.Node, b.Err)
		case b.MaxLevel < level:
			return fmt.Sprintf("node %q (version %s) understands levels up to %d; upgrade it first", b.Node, b.Version,
				b.MaxLevel)
		}
	}
	return ""
}
