package vtoptest

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/internal/node"
)

// Config describes a cluster. The zero value is three nodes that serve every client.
type Config struct {
	// Nodes is 1, 3 or 5, and 0 means 3. One node starts fastest, but has no failovers.
	Nodes int
	// RequireLogin refuses Kafka clients that don't log in. Logins work without it too: see Cluster.CreateUser.
	RequireLogin bool
	// Log receives the log lines of all nodes, for example t.Output(). Optional.
	Log io.Writer
}

// Cluster is a cluster in this process.
type Cluster struct {
	nodes []*Node
	ports freeport.Ports
	log   *clusterLog
	owner goroutineOwner
}

// Start starts a cluster, and returns once it is ready. When the test ends, the cluster stops and its data is deleted.
func Start(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	if cfg.Nodes == 0 {
		cfg.Nodes = 3
	}
	if !slices.Contains([]int{1, 3, 5}, cfg.Nodes) {
		t.Fatalf("vtoptest: Config.Nodes is %d: want 1, 3 or 5", cfg.Nodes)
	}
	c, dir := &Cluster{log: &clusterLog{out: cfg.Log}, owner: newOwner()}, t.TempDir()
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Errorf("vtoptest: %v%s", err, c.log.recent())
		}
	})
	err := c.addNodes(cfg, dir)
	if err == nil {
		err = c.onAll((*Node).start)
	}
	if err != nil {
		t.Fatalf("vtoptest: start the cluster: %v", err)
	}
	c.await(t, "start the cluster", c.whyUnsettled)
	return c
}

func (c *Cluster) addNodes(cfg Config, dir string) error {
	var peers []string
	for i := range cfg.Nodes {
		name, settings := fmt.Sprint("n", i+1), nodeSettings(cfg)
		settings.Name, settings.DataDir = vtop.NodeName(name), filepath.Join(dir, name)
		for _, addr := range []*string{&settings.KafkaAddr, &settings.AdminAddr, &settings.PeerBind, &settings.GossipBind} {
			port, err := c.ports.Reserve()
			if err != nil {
				return err
			}
			*addr = freeport.Addr(port)
		}
		peers = append(peers, settings.PeerBind)
		c.nodes = append(c.nodes, &Node{cluster: c, settings: settings})
	}
	for _, n := range c.nodes {
		n.settings.Join = peers
	}
	return nil
}

// nodeSettings has all differences from the defaults of vtopd, except for names and addresses.
func nodeSettings(cfg Config) node.Config {
	c := node.Defaults()
	c.Version, c.Throwaway, c.BootstrapExpect, c.BootstrapWait = "vtoptest", true, cfg.Nodes, 0
	c.NewACLMode = "off"
	c.Kafka.DefaultReplicas = min(c.Kafka.DefaultReplicas, int16(cfg.Nodes)) // or one node would report itself degraded
	c.JournalSize, c.DiskReserve = 4<<20, 1<<20                              // the temporary directory may be small
	c.DiskStallLimit = 24 * time.Hour                                        // a breakpoint looks like a disk that hangs
	c.Logins.Mechanisms = []string{string(auth.ScramSHA256), string(auth.ScramSHA512), string(auth.Plain)}
	c.Kafka.Logins.AllowAnonymous, c.Kafka.Logins.SecretsWithoutTLS = !cfg.RequireLogin, true
	return c
}

// onAll calls f for all nodes in parallel.
func (c *Cluster) onAll(f func(*Node) error) error {
	var calls sync.WaitGroup
	errs := make([]error, len(c.nodes))
	for i, n := range c.nodes {
		calls.Go(func() { errs[i] = f(n) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// close kills the nodes, because no data has to survive. It returns the failures that have ended nodes earlier.
func (c *Cluster) close() error {
	err := c.onAll((*Node).close)
	c.owner.wait()
	c.ports.Release()
	c.log.close()
	return err
}

// Brokers returns the Kafka addresses of all nodes, as HOST:PORT. A node keeps its addresses when it restarts.
func (c *Cluster) Brokers() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.settings.KafkaAddr)
	}
	return addrs
}

// AdminAddrs returns the addresses of the admin API, for package adminapi or vtopctl --endpoint.
func (c *Cluster) AdminAddrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.settings.AdminAddr)
	}
	return addrs
}

// Nodes returns all nodes, also those that are killed or paused, in the order of Brokers and AdminAddrs.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// describe names the nodes that are not running.
func (c *Cluster) describe() string {
	var text strings.Builder
	for _, n := range c.nodes {
		if state := n.describe(); state != "" {
			fmt.Fprintf(&text, "; %s is %s", n.Name(), state)
		}
	}
	return text.String()
}
