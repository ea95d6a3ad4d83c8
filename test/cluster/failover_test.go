//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// steady lists the common flags of the nodes in these tests.
var steady = []string{"--log-level", "debug"}

func createTopic(t *testing.T, c *harness.Cluster, name string, ranges, replicas int, config ...string) {
	t.Helper()
	args := append([]string{"topic", "create", name, "--ranges", fmt.Sprint(ranges), "--replicas", fmt.Sprint(replicas)},
		config...)
	c.Eventually(20*time.Second, "topic "+name, func() error {
		if _, errOut, code := c.Running()[0].Ctl(args...); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errOut) // a new cluster may not see all nodes as alive yet
		}
		return nil
	})
	for i := range ranges {
		c.Holder(name, int32(i))
	}
}

// I5: a holder that restarts well within its lease acknowledges nothing in its old epoch, even if it is the only
// replica. test/chaos covers three replicas.
func TestFailover_OnlyReplicaRestartsInsideTheLease(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(50, 30*time.Second)
	for range 3 {
		holder, before := c.Holder("ledger", 0)
		holder.Kill()
		holder.Start()
		ledger.WaitMore(50, 60*time.Second)
		if _, after := c.Holder("ledger", 0); after.Epoch <= before.Epoch {
			t.Fatalf("epoch %d after epoch %d", after.Epoch, before.Epoch)
		}
		holder.WaitReady()
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// Behind a proxy, the port of a killed node refuses no connections. Its lease moves without the node timeout, which is
// longer than this test.
func TestFailover_BehindAProxy(t *testing.T) {
	for name, leadsRaft := range map[string]bool{"a Raft follower": false, "the Raft leader": true} {
		t.Run(name, func(t *testing.T) {
			c := harness.New(t, harness.Options{Nodes: 3, TLS: leadsRaft,
				Flags: append([]string{"--node-timeout", "10m"}, steady...)})
			for _, n := range c.Nodes {
				newPeerProxy(t, n)
				n.Start()
			}
			c.WaitReady()
			createTopic(t, c, "ledger", 1, 3)
			holder, _ := c.PlaceHolder("ledger", leadsRaft)
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
			ledger.WaitMore(50, 30*time.Second)
			killed := time.Now()
			holder.Kill()
			c.Holder("ledger", 0)
			t.Logf("another node serves after %s; early election: %v", time.Since(killed),
				strings.Contains(c.RaftLeader().Log(), "starting a Raft election early"))
			ledger.WaitMore(50, time.Minute)
			holder.Start()
			holder.WaitReady()
			c.VerifyLedger("ledger", ledger.Stop(time.Minute))
		})
	}
}
