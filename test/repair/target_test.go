//go:build cluster

package repair

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// votersAre waits until the replicas of a range vote, follow, and are on these nodes exactly.
func votersAre(t *testing.T, c *harness.Cluster, topic string, want ...*harness.Node) {
	t.Helper()
	var on []string
	for _, n := range want {
		on = append(on, n.Name)
	}
	slices.Sort(on)
	c.Eventually(2*time.Minute, fmt.Sprintf("voters of %s on %v", topic, on), func() error {
		d, err := running(t, c).LeaseDetail(topic, 0)
		if err != nil {
			return err
		}
		var have []string
		for _, r := range d.Replicas {
			have = append(have, r.Node)
		}
		slices.Sort(have)
		if !slices.Equal(have, on) || following(d) != len(on) {
			return fmt.Errorf("replicas %+v", d.Replicas)
		}
		return nil
	})
}

// Two operators replace different replicas of one range at the same time, and both succeed. The copies are small, so
// that they often finish together.
func TestTarget_TwoReplacementsAtTheSameTime(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 5, Flags: base})
	createTopic(t, c, "ledger", 1, 3, smallSegments...)
	acks := fill(t, c, 1, 2*mib, 4096, 1)
	for range 5 {
		has := replicasOf(t, c, 0)
		first := running(t, c, has...)
		second := running(t, c, append(slices.Clone(has), first)...)
		a := has[0].StartRepair("ledger/0", "--node", first.Name, "--replace", has[1].Name)
		b := has[0].StartRepair("ledger/0", "--node", second.Name, "--replace", has[2].Name)
		for _, run := range []*harness.RepairRun{a, b} {
			job, stderr, code := run.Wait(2 * time.Minute)
			mustBeRepaired(t, job, stderr, code)
		}
		votersAre(t, c, "ledger", has[0], first, second)
	}
	c.VerifyLedger("ledger", acks)
}

// A repair to a node outside the range's target adds a replica, and warns unless it has --add. Lowering the replication
// factor removes one again, preferably from a draining node.
func TestTarget_WrongNodeAndOneReplicaMore(t *testing.T) {
	c, spare := withSpare(t, harness.Options{}, 1, smallSegments...)
	acks := fill(t, c, 1, 4*mib, 4096, 1)
	has := replicasOf(t, c, 0)
	if _, errOut, code := has[0].Ctl("repair", "ledger/0", "--node", spare.Name, "--add", "--dry-run"); code != 0 ||
		errOut != "" {
		t.Errorf("with --add: exit %d: %s", code, errOut)
	}
	votersAre(t, c, "ledger", has...)
	job, stderr, code := has[0].Repair(time.Minute, "ledger/0", "--node", spare.Name)
	mustBeRepaired(t, job, stderr, code)
	if undo := "vtopctl topic alter ledger --replicas 3"; strings.Count(stderr, undo) != 1 {
		t.Errorf("want one warning with %q, got %s", undo, stderr)
	}
	votersAre(t, c, "ledger", append(slices.Clone(has), spare)...)
	if out, errOut, code := has[0].Ctl("node", "drain", has[1].Name); code != 1 {
		t.Errorf("drain of one of four nodes with four replicas: exit %d, want 1: %s%s", code, out, errOut)
	}
	if out, errOut, code := has[0].Ctl("topic", "alter", "ledger", "--replicas", "3"); code != 0 {
		t.Errorf("topic alter: exit %d: %s%s", code, out, errOut)
	}
	votersAre(t, c, "ledger", has[0], has[2], spare)
	if out, errOut, code := has[0].Ctl("node", "drain", has[1].Name); code != 0 {
		t.Errorf("drain: exit %d: %s%s", code, out, errOut)
	}
	c.VerifyLedger("ledger", acks)
}

// A topic is created before all nodes of the cluster have joined. It gets the missing replicas when they do, whether it
// has records or not.
func TestTarget_TopicCreatedBeforeTheOtherNodesJoin(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: base})
	for _, topic := range []string{"ledger", "empty"} {
		if _, errOut, code := c.Nodes[0].Ctl("topic", "create", topic, "--ranges", "1"); code != 0 {
			t.Fatalf("topic create: exit %d: %s", code, errOut)
		}
		c.Holder(topic, 0)
	}
	acks := fill(t, c, 1, mib, 4096, 1)
	for range 2 {
		n := c.AddNode()
		n.Start()
		n.WaitReady()
	}
	votersAre(t, c, "ledger", c.Nodes...)
	votersAre(t, c, "empty", c.Nodes...)
	c.VerifyLedger("ledger", acks)
}

// The replication factor of a topic is raised and lowered while a client writes.
func TestTarget_AlterTheReplicationFactor(t *testing.T) {
	const topicRanges = 3
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", topicRanges, 1, smallSegments...)
	ledger := ledgerOn(c, topicRanges)
	ledger.WaitMore(3000, time.Minute)
	refused(t, c.Nodes[0], []string{"4 replicas", "3"}, "topic", "alter", "ledger", "--replicas", "4")
	for _, replicas := range []int{3, 2} {
		out, errOut, code := c.Nodes[0].Ctl("topic", "alter", "ledger", "--replicas", fmt.Sprint(replicas))
		if code != 0 || !strings.Contains(out, fmt.Sprintf("replication factor %d, 3 of 3 ranges", replicas)) {
			t.Errorf("topic alter --replicas %d: exit %d: %s%s", replicas, code, out, errOut)
		}
		t.Log(out)
		for i := range int32(topicRanges) {
			if has := replicasOf(t, c, i); len(has) != replicas {
				t.Errorf("range %d has replicas on %s, want %d", i, names(has), replicas)
			}
		}
		ledger.WaitMore(500, time.Minute)
	}
	c.WaitInSync("ledger", time.Minute)
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// A topic with two replicas loses the disk of one node. Neither replica is a majority by itself, but the one that is
// left has every acknowledged record: the ranges continue, and get their second replica back.
func TestTarget_OneOfTwoReplicasIsLost(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 3, 2, smallSegments...)
	acks := fill(t, c, 3, 4*mib, 4096, 1)
	c.WaitCaughtUp("ledger", 60*time.Second)
	lost := c.Nodes[1]
	lost.Kill()
	wipe(t, lost)
	lost.Start()
	c.Eventually(time.Minute, "the emptied node to be admitted", func() error {
		if out, errOut, code := c.Nodes[0].Ctl("node", "replace", lost.Name, lost.Name); code != 0 {
			return fmt.Errorf("exit %d: %s%s", code, out, errOut)
		}
		return nil
	})
	healthy(t, c, "ledger", 3, 2)
	acks = append(acks, fill(t, c, 3, mib, 4096, after(acks))...)
	c.VerifyLedger("ledger", acks)
	if out := c.MustCtl("lease", "list", "-o", "json"); strings.Contains(out, `"gaps"`) {
		t.Errorf("a range has a gap, although nothing was lost: %s", out)
	}
}
