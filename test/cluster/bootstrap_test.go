//go:build cluster

package cluster

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// Five nodes start in a shuffled order, with three expected for bootstrap. Some are wiped and restarted before,
// during and after bootstrap. There must never be more than one cluster.
func TestBootstrap_FiveNodesInAnyOrderFormOneCluster(t *testing.T) {
	for _, order := range [][]int{{4, 1, 3, 0, 2}, {0, 3, 1, 2, 4}, {2, 1, 0, 4, 3}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			c := harness.New(t, harness.Options{Nodes: 3, Flags: append([]string{"--heal-after", "3s"}, steady...)})
			c.AddNode()
			c.AddNode()
			for k, i := range order {
				c.Nodes[i].Start()
				if k == 1 { // before bootstrap is possible
					wipeAndStart(t, c.Nodes[i])
				}
			}
			wipeAndStart(t, c.Nodes[order[3]]) // during bootstrap, or just after
			c.WaitReady()
			oneCluster(t, c)
			wipeAndStart(t, c.Nodes[0]) // an initial voter, after bootstrap
			c.WaitReady()
			oneCluster(t, c)
		})
	}
}

// All initial voters lose their disks at the same time, while two other nodes keep running. They must not bootstrap a
// second cluster.
func TestBootstrap_EmptiedVotersFormNoSecondCluster(t *testing.T) {
	c := harness.New(t, harness.Options{Nodes: 3, Flags: steady, BootstrapWait: true})
	c.AddNode()
	c.AddNode()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	oneCluster(t, c)
	old := clusterOf(t, c.Nodes[0])
	killAndEmpty(t, c.Nodes[:3])
	for _, n := range c.Nodes[:3] {
		n.Start()
	}
	waitForOldCluster(c, c.Nodes[:3], old)
}

func wipeAndStart(t *testing.T, n *harness.Node) {
	t.Helper()
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		t.Fatal(err)
	}
	n.Start()
}

// oneCluster waits until all nodes report the same five nodes. It fails if they ever report different cluster ids.
func oneCluster(t *testing.T, c *harness.Cluster) {
	t.Helper()
	ids := map[string]string{}
	c.Eventually(90*time.Second, "one cluster of five", func() error {
		for _, n := range c.Nodes {
			s, err := n.Status()
			if err != nil {
				return err
			}
			if s.ClusterID == "" || !s.Ready {
				return fmt.Errorf("%s is not ready: %s", n.Name, s.Reason)
			}
			ids[s.ClusterID] = n.Name
			if len(s.Nodes) != 5 || s.Counts.NodesAlive != 5 {
				return fmt.Errorf("%s knows %d nodes, %d alive", n.Name, len(s.Nodes), s.Counts.NodesAlive)
			}
		}
		return nil
	})
	if len(ids) != 1 {
		t.Fatalf("more than one cluster: %v", ids)
	}
	leaders := 0
	nodes, err := c.NodeLines()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if n.RaftRole == "leader" {
			leaders++
		}
	}
	if leaders != 1 {
		t.Errorf("%d Raft leaders in %+v", leaders, nodes)
	}
}
