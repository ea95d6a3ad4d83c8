//go:build cluster

package repair

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const healAfter = 4 * time.Second

// rack puts the first two nodes into one rack and the others into another.
func rack(i int) []string {
	if i < 2 {
		return []string{"--rack", "a"}
	}
	return []string{"--rack", "b"}
}

func ledgerOn(c *harness.Cluster, ranges int32) *harness.Ledger {
	return harness.StartLedger(c.T, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: ranges, Size: 1024, InFlight: 32, PerSecond: 2000})
}

// A node is down for longer than heal.after. Its replicas are rebuilt on the spare node automatically, a few at a
// time, but not earlier and not while healing is paused. The dead node can be removed only afterwards.
func TestHeal_GoneNodeIsRebuiltElsewhere(t *testing.T) {
	const topicRanges = 6
	c, spare := withSpare(t, harness.Options{Flags: []string{"--heal-after", healAfter.String()}, NodeFlags: rack},
		topicRanges, smallSegments...)
	ledger := ledgerOn(c, topicRanges)
	ledger.WaitMore(6000, 60*time.Second)
	lost := replicasOf(t, c, 0)[1]
	admin := running(t, c, lost)
	if _, errOut, code := admin.Ctl("heal", "pause", "--why", "moving racks"); code != 0 {
		t.Fatalf("heal pause: exit %d: %s", code, errOut)
	}
	lost.Kill()
	died := time.Now()
	healDue(t, c, lost, topicRanges)
	if jobs, err := c.Repairs(true); err != nil || len(jobs) != 0 {
		t.Errorf("repairs while healing is paused: %+v (%v)", jobs, err)
	}
	if out, errOut, code := admin.Ctl("node", "remove", lost.Name); code != 3 ||
		!strings.Contains(out+errOut, "ledger/0") {
		t.Errorf("node remove with replicas: exit %d, want 3 and what is left: %s%s", code, out, errOut)
	}
	if _, errOut, code := admin.Ctl("heal", "resume"); code != 0 {
		t.Fatalf("heal resume: exit %d: %s", code, errOut)
	}
	most := 0
	c.Eventually(120*time.Second, "every replica of the dead node on the spare", func() error {
		if jobs, err := c.Repairs(false); err == nil {
			most = max(most, len(jobs))
		}
		return votesOnlyOn(c, spare, lost, topicRanges)
	})
	c.Eventually(30*time.Second, "no repair under way", func() error {
		if jobs, err := c.Repairs(false); err != nil || len(jobs) > 0 {
			return fmt.Errorf("%+v (%w)", jobs, err)
		}
		return nil
	})
	jobs, err := c.Repairs(true)
	if err != nil || len(jobs) < topicRanges {
		t.Errorf("repairs: %+v (%v)", jobs, err)
	}
	for _, j := range jobs {
		if j.Origin != "heal" || j.Outcome != adminapi.OutcomeHealthy || j.Reason == "" {
			t.Errorf("repair %+v", j)
		}
	}
	t.Logf("%d repairs, at most %d at a time; the last finished %s after the kill", len(jobs), most,
		time.Since(died).Round(time.Millisecond))
	if _, errOut, code := admin.Ctl("node", "remove", lost.Name); code != 0 {
		t.Errorf("node remove of the dead, empty node: exit %d: %s", code, errOut)
	}
	c.Eventually(30*time.Second, lost.Name+" out of the list", func() error { return notListed(c, lost) })
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// healDue waits until heal status reports that the node's replicas are due for repair and that healing is paused.
func healDue(t *testing.T, c *harness.Cluster, lost *harness.Node, replicas int) {
	t.Helper()
	c.Eventually(60*time.Second, "heal status names the dead node as due", func() error {
		var s adminapi.HealStatus
		running(t, c).CtlJSON(&s, "heal", "status")
		if !s.Paused || s.Why != "moving racks" || len(s.Gone) != 1 || s.Gone[0].Node != lost.Name ||
			s.Gone[0].Replicas != replicas || s.Gone[0].LeftMS > 0 || s.Gone[0].GoneMS < healAfter.Milliseconds() {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// votesOnlyOn returns nil if node votes in all ranges and gone has no replica.
func votesOnlyOn(c *harness.Cluster, node, gone *harness.Node, ranges int) error {
	leases, err := c.Leases("ledger")
	if err != nil {
		return err
	}
	if len(leases) != ranges {
		return fmt.Errorf("%d leases", len(leases))
	}
	for _, l := range leases {
		ok := false
		for _, r := range l.Replicas {
			if gone != nil && r.Node == gone.Name {
				return fmt.Errorf("%s/%d still on %s: %+v", l.Topic, l.Range, gone.Name, r)
			}
			ok = ok || r.Node == node.Name && r.Role == "voter" && (r.State == "following" || r.State == "leading")
		}
		if !ok {
			return fmt.Errorf("%s/%d not on %s: %+v", l.Topic, l.Range, node.Name, l.Replicas)
		}
	}
	return nil
}

func notListed(c *harness.Cluster, n *harness.Node) error {
	nodes, err := c.NodeLines()
	if err != nil {
		return err
	}
	for _, line := range nodes {
		if line.Name == n.Name && line.State != "gone" {
			return fmt.Errorf("%+v", line)
		}
	}
	return nil
}

// An otherwise healthy node loses the files of one range. `repair --node N --all` and automatic healing do not
// conflict, and the replica is rebuilt with a new id.
func TestHeal_RepairAllDuringHealing(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 2, 3, smallSegments...)
	ledger := ledgerOn(c, 2)
	ledger.WaitMore(8000, 60*time.Second)
	victim := replicasOf(t, c, 0)[1]
	old, err := c.ReplicaOn("ledger", 0, victim)
	if err != nil {
		t.Fatal(err)
	}
	victim.Kill()
	if err := os.RemoveAll(c.RangeDir("ledger", 0, victim)); err != nil {
		t.Fatal(err)
	}
	victim.Start()
	victim.WaitReady()
	var out, errOut string
	var code int
	c.Eventually(60*time.Second, "repair --all", func() error {
		out, errOut, code = running(t, c).Ctl("repair", "--node", victim.Name, "--all")
		// The command refuses a node that has just started and is not following yet.
		if code == 3 && strings.Contains(errOut, "currently unusable") {
			return errors.New(errOut)
		}
		return nil
	})
	if code != 0 {
		t.Errorf("repair --all: exit %d: %s%s", code, out, errOut)
	}
	c.Eventually(60*time.Second, "the replica to be healthy again", func() error {
		r, err := c.ReplicaOn("ledger", 0, victim)
		if err != nil || r.ReplicaID == old.ReplicaID || r.Role != "voter" || r.State != "following" && r.State != "leading" {
			return fmt.Errorf("replica %+v (%w), it was %+v", r, err, old)
		}
		return nil
	})
	c.WaitInSync("ledger", 60*time.Second)
	out, errOut, code = running(t, c).Ctl("repair", "--node", victim.Name, "--all")
	if code != 0 || !strings.Contains(out, "nothing to repair") {
		t.Errorf("repair --all with nothing to do: exit %d: %s%s", code, out, errOut)
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// No node runs for as long as --heal-after, so none would ever see a silence of that length by itself.
func TestHeal_IsDueAlthoughTheOtherNodesRestart(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Flags: []string{"--heal-after", "25s"}}, 1)
	lost := replicasOf(t, c, 0)[1]
	lost.Kill()
	c.Eventually(3*time.Minute, "a repair to the spare", func() error {
		time.Sleep(16 * time.Second)
		if jobs, err := c.Repairs(true); err == nil && len(jobs) > 0 {
			return nil
		}
		others := c.Running()
		for _, n := range others {
			n.Kill()
		}
		for _, n := range others {
			n.Start()
		}
		return fmt.Errorf("no repair to %s", spare.Name)
	})
}
