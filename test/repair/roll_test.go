//go:build cluster

package repair

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const caughtUpProbe = "/readyz?caught-up"

// stopNextWhenCaughtUp waits for the probe of a node, and checks at that moment that the next node may stop. It then
// kills that node, and waits for more writes.
func stopNextWhenCaughtUp(t *testing.T, c *harness.Cluster, started, next *harness.Node, ledger *harness.Ledger,
	floors []harness.Lease) {
	t.Helper()
	c.Eventually(2*time.Minute, started.Name+" to catch up", func() error { return started.Get(caughtUpProbe, nil) })
	if role := raftRoles(t, c)[started.Name]; role != "voter" && role != "leader" {
		t.Errorf("%s has caught up, but its Raft role is %s", started.Name, role)
	}
	for _, l := range floors {
		detail, err := started.LeaseDetail("ledger", l.Range)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range detail.Replicas {
			if r.Node == started.Name && r.Role == "voter" && r.DurableEnd >= l.Floor {
				l.Floor = -1
			}
		}
		if l.Floor >= 0 {
			t.Errorf("%s has caught up, but has no voter at offset %d of range %d: %+v", started.Name, l.Floor, l.Range,
				detail.Replicas)
		}
	}
	next.Kill()
	ledger.WaitMore(2000, time.Minute)
}

func raftRoles(t *testing.T, c *harness.Cluster) map[string]string {
	t.Helper()
	nodes, err := c.NodeLines()
	if err != nil {
		t.Fatal(err)
	}
	roles := map[string]string{}
	for _, n := range nodes {
		roles[n.Name] = n.RaftRole
	}
	return roles
}

// A roll waits only for /readyz?caught-up. One node is far behind, and the next returns with a new disk.
func TestRoll_CaughtUpMeansThatTheNextMayStop(t *testing.T) {
	const topicRanges = 4
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", topicRanges, 3)
	behind, emptied, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	behind.Stop(time.Minute)
	acks := fill(t, c, topicRanges, 100*mib, 16384, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: topicRanges, Size: 256, InFlight: 32, PerSecond: 1000, First: after(acks)})
	ledger.WaitMore(2000, time.Minute)
	floors, err := c.Leases("ledger")
	if err != nil {
		t.Fatal(err)
	}
	behind.Start()
	stopNextWhenCaughtUp(t, c, behind, emptied, ledger, floors)

	if err := os.RemoveAll(emptied.Dir); err != nil {
		t.Fatal(err)
	}
	emptied.Start()
	c.Eventually(time.Minute, "the new disk to be admitted", func() error {
		if _, errOut, code := last.Ctl("node", "replace", emptied.Name, emptied.Name, "--no-wait"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
	stopNextWhenCaughtUp(t, c, emptied, last, ledger, floors)
	acks = append(acks, ledger.Stop(time.Minute)...)

	behind.Kill()
	c.Eventually(time.Minute, "/readyz to fail without a Raft majority", func() error {
		if emptied.Get("/readyz", nil) == nil {
			return fmt.Errorf("%s is ready", emptied.Name)
		}
		return nil
	})
	if err := emptied.Get(caughtUpProbe, nil); err != nil {
		t.Errorf("the failure of other nodes fails the probe: %v", err)
	}
	for _, n := range []*harness.Node{behind, last} {
		n.Start()
	}
	c.WaitReady()
	c.VerifyLedger("ledger", acks)
}

// Two of five nodes are drained, one of them the Raft leader. Without them, the cluster still survives a failure.
func TestNode_DrainsHandOverTheVotes(t *testing.T) {
	const topicRanges = 4
	c := harness.Start(t, harness.Options{Nodes: 5, Flags: base})
	createTopic(t, c, "ledger", topicRanges, 3, smallSegments...)
	ledger := ledgerOn(c, topicRanges)
	ledger.WaitMore(2000, time.Minute)
	drained := []*harness.Node{c.RaftLeader()}
	drained = append(drained, running(t, c, drained...))
	admin := running(t, c, drained...)
	for _, n := range drained {
		out, errOut, code := admin.Ctl("node", "drain", n.Name)
		if role := raftRoles(t, c)[n.Name]; code != 0 || !strings.Contains(out, "may be stopped") || role != "nonvoter" {
			t.Fatalf("node drain %s: exit %d, Raft role %s: %s%s", n.Name, code, role, out, errOut)
		}
	}
	down := append(slices.Clone(drained), admin)
	for _, n := range down {
		n.Kill()
	}
	ledger.WaitMore(2000, time.Minute)
	createTopic(t, c, "later", 1, 1)
	admin.Start()
	admin.WaitReady()
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// Three nodes shrink to one by the advice of the commands. No command lets the operator take the majority away.
func TestNode_DrainSaysWhenRaftNeedsTheVote(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	stays := c.Nodes[0]
	for _, step := range []struct {
		command, text string
		code          int
	}{
		{"drain n2", "still a Raft voter", 0},
		{"drain n3", "vtopctl node remove n2", 1},
		{"remove n2", "is removed", 0},
		{"drain n3", "may be stopped", 0},
	} {
		out, errOut, code := stays.Ctl(append([]string{"node"}, strings.Fields(step.command)...)...)
		if code != step.code || !strings.Contains(strings.Join(strings.Fields(out), " "), step.text) {
			t.Fatalf("node %s: exit %d, want %d and %q: %s%s", step.command, code, step.code, step.text, out, errOut)
		}
	}
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	createTopic(t, c, "alone", 1, 1)
}
