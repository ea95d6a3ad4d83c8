//go:build cluster

package cluster

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// namedCluster has five nodes that find each other by names in a private hosts file. The first three are in --join.
type namedCluster struct {
	*harness.Cluster
	hosts string
}

// newNamedCluster starts no node.
func newNamedCluster(t *testing.T) namedCluster {
	harness.NeedRoot(t, "a private hosts file")
	hosts := filepath.Join(t.TempDir(), "hosts")
	c := harness.New(t, harness.Options{Nodes: 5, Wrap: func(*harness.Node) []string {
		return []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hosts}
	}})
	return namedCluster{c, hosts}
}

func nameOf(n *harness.Node, addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(n.Name+".vtop.test", port)
}

// startAt gives the nodes the addresses 127.0.0.first and up, publishes their names, and starts them.
func (c namedCluster) startAt(first int, nodes []*harness.Node, flags ...string) {
	var join []string
	for _, n := range c.Nodes[:3] {
		join = append(join, nameOf(n, n.Peer))
	}
	for i, n := range nodes {
		for _, addr := range []*string{&n.Kafka, &n.Peer, &n.Gossip, &n.Admin} {
			_, port, _ := net.SplitHostPort(*addr)
			*addr = fmt.Sprintf("127.0.0.%d:%s", first+i, port)
		}
		n.Bare = append([]string{"--node-id", n.Name, "--data-dir", n.Dir, "--allow-plaintext",
			"--kafka-addr", n.Kafka, "--peer-addr", n.Peer, "--gossip-addr", n.Gossip, "--admin-addr", n.Admin,
			"--peer-advertise", nameOf(n, n.Peer), "--gossip-advertise", nameOf(n, n.Gossip),
			"--admin-advertise", nameOf(n, n.Admin), "--join", strings.Join(join, ","), "--bootstrap-expect", "3"}, flags...)
	}
	var lines strings.Builder
	for _, n := range c.Nodes {
		host, _, _ := net.SplitHostPort(n.Peer)
		fmt.Fprintf(&lines, "%s %s.vtop.test\n", host, n.Name)
	}
	if err := os.WriteFile(c.hosts, []byte(lines.String()), 0o644); err != nil {
		c.T.Fatal(err)
	}
	for _, n := range nodes {
		n.Start()
	}
}

func killAndEmpty(t *testing.T, nodes []*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Kill()
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
	}
}

// waitInNoCluster waits until each node gives the reason, and fails as soon as one of them is in a cluster.
func waitInNoCluster(c *harness.Cluster, nodes []*harness.Node, reason string) {
	c.T.Helper()
	for _, n := range nodes {
		c.Eventually(time.Minute, n.Name+" to say: "+reason, func() error {
			s, err := n.Status()
			switch {
			case err != nil:
				return err
			case s.ClusterID != "":
				c.T.Fatalf("%s belongs to cluster %s: %s", n.Name, s.ClusterID, s.Summary)
			case !strings.Contains(s.Reason, reason):
				return fmt.Errorf("it says: %s", s.Reason)
			}
			return nil
		})
	}
}

// waitForOldCluster waits until each emptied node has joined its old cluster, or waits for it. It fails as soon as one
// of them is in another cluster.
func waitForOldCluster(c *harness.Cluster, nodes []*harness.Node, old string) {
	c.T.Helper()
	for _, n := range nodes {
		c.Eventually(time.Minute, n.Name+" to discover its cluster", func() error {
			s, err := n.Status()
			switch {
			case err != nil:
				return err
			case s.ClusterID != "" && s.ClusterID != old || s.Ready:
				c.T.Fatalf("%s belongs to cluster %q, ready %t; the old one is %s", n.Name, s.ClusterID, s.Ready, old)
			case s.ClusterID != old && !strings.Contains(s.Reason, old):
				return fmt.Errorf("it says: %s", s.Reason)
			}
			return nil
		})
	}
}

// The nodes of --join return empty at new addresses, while two others still have the old addresses in their caches.
func TestBootstrap_EmptiedNodesAtNewAddressesFormNoSecondCluster(t *testing.T) {
	for name, flags := range map[string][]string{"defaults": nil, "a short wait": {"--bootstrap-wait", "100ms"}} {
		t.Run(name, func(t *testing.T) {
			c := newNamedCluster(t)
			c.startAt(11, c.Nodes, "--bootstrap-wait", "0s")
			c.WaitReady()
			old := clusterOf(t, c.Nodes[0])
			killAndEmpty(t, c.Nodes[:3])
			c.startAt(21, c.Nodes[:3], flags...)
			waitForOldCluster(c.Cluster, c.Nodes[:3], old)
		})
	}
}

func TestBootstrap_NodesWithNamesFormTheirFirstCluster(t *testing.T) {
	c := newNamedCluster(t)
	c.startAt(11, c.Nodes, "--dns-cache-time", "5s")
	waitInNoCluster(c.Cluster, c.Nodes[:1], "--dns-cache-time")
	c.WaitReady()
	oneCluster(t, c.Cluster)
}

// Without --throwaway, a node keeps its cluster and joins one, but never bootstraps one.
func TestBootstrap_NeverWithoutThrowaway(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	spare := c.AddNode()
	spare.Env = lasting
	spare.Start()
	spare.WaitReady()
	if out, _, _ := spare.Ctl("status"); !strings.Contains(out, "Remove --throwaway from n1, n2 and n3") {
		t.Errorf("the status does not name the nodes with --throwaway:\n%s", out)
	}
	for _, n := range c.Nodes[:3] {
		n.Stop(time.Minute)
		n.Env = lasting
		n.Start()
		n.WaitReady()
	}
	if out, _, _ := spare.Ctl("status"); strings.Contains(out, "--throwaway") {
		t.Errorf("the status still gives advice that was followed:\n%s", out)
	}
	spare.Kill()
	killAndEmpty(t, c.Nodes[:3])
	for _, n := range c.Nodes[:3] {
		n.Start()
	}
	waitInNoCluster(c, c.Nodes[:3], waitsForInit)
}

// waitForOtherCluster waits until the status of each node starts with the news of a second cluster, and has its id.
func waitForOtherCluster(c *harness.Cluster, nodes []*harness.Node, other string) {
	c.T.Helper()
	for _, n := range nodes {
		c.Eventually(time.Minute, n.Name+" to report cluster "+other, func() error {
			s, err := n.Status()
			if err != nil {
				return err
			}
			named := slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool {
				return p.Kind == "other_cluster" && strings.Contains(p.Message, other)
			})
			if !named || s.Health == "ok" || !strings.Contains(strings.ToLower(s.Summary), "two clusters") {
				return fmt.Errorf("%s: %+v", s.Summary, s.Problems)
			}
			return nil
		})
	}
}

func clusterOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	s, err := n.Status()
	if err != nil {
		t.Fatal(err)
	}
	return s.ClusterID
}

// The nodes of --join are emptied while the others are paused or down, so nothing stops them from bootstrapping.
func TestBootstrap_TwoClustersReportEachOther(t *testing.T) {
	c := harness.New(t, harness.Options{Nodes: 3})
	paused, restarted := c.AddNode(), c.AddNode()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	first := clusterOf(t, paused)
	paused.Pause()
	restarted.Kill()
	killAndEmpty(t, c.Nodes[:3])
	for _, n := range c.Nodes[:3] {
		n.Start()
	}
	for _, n := range c.Nodes[:3] {
		n.WaitReady()
	}
	paused.Resume()
	restarted.Start()
	waitForOtherCluster(c, c.Nodes[:3], first)
	waitForOtherCluster(c, c.Nodes[3:], clusterOf(t, c.Nodes[0]))
	if count, err := c.Nodes[0].Metric("vtop_other_cluster_nodes"); err != nil || count == 0 {
		t.Errorf("vtop_other_cluster_nodes is %v: %v", count, err)
	}
}

// A node bootstraps a cluster of its own, because it is started before its settings have --join.
func TestBootstrap_JoinNamesAnotherCluster(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	early := c.AddNode()
	args := early.Args()
	at := slices.Index(args, "--join")
	early.Bare = slices.Delete(args, at, at+2)
	early.Start()
	early.WaitReady()
	early.Stop(time.Minute)
	early.Bare = nil
	early.Start()
	early.WaitReady()
	waitForOtherCluster(c, c.Nodes[:1], clusterOf(t, early))
	waitForOtherCluster(c, c.Nodes[1:], clusterOf(t, c.Nodes[0]))

	killAndEmpty(t, c.Nodes[1:])
	early.Start()
	c.Eventually(2*time.Minute, "the problem to end", func() error {
		s, err := c.Nodes[0].Status()
		if err == nil && (s.Health != "ok" || len(s.Nodes) != 2) {
			err = fmt.Errorf("%d nodes: %s", len(s.Nodes), s.Summary)
		}
		return err
	})
}

// The nodes of --join are replaced and removed. They start again with empty disks and their old settings.
func TestBootstrap_RemovedNodesOfJoinFormNoSecondCluster(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, BootstrapWait: true})
	first, successor := c.Nodes[0], c.AddNode()
	successor.Start()
	successor.WaitReady()
	old := clusterOf(t, first)
	for _, command := range []string{"drain", "remove"} {
		if out, errOut, code := successor.Ctl("node", command, first.Name); code != 0 {
			t.Fatalf("node %s: exit %d: %s%s", command, code, out, errOut)
		}
	}
	killAndEmpty(t, c.Nodes[:1])
	first.Start()
	first.WaitReady()
	if got := clusterOf(t, first); got != old {
		t.Errorf("%s belongs to cluster %s, want %s", first.Name, got, old)
	}
}

func TestBootstrap_PermitWorksOnce(t *testing.T) {
	permit := filepath.Join(t.TempDir(), "permit")
	if err := os.WriteFile(permit, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--bootstrap-permit", permit}})
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	c.WaitReady()
	killAndEmpty(t, c.Nodes)
	c.Nodes[0].Start()
	waitInNoCluster(c, c.Nodes, waitsForInit)
}
