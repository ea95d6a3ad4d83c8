//go:build cluster

package repair

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// fillSealed writes so many sealed segments that a slow repair takes a while.
func fillSealed(t *testing.T, c *harness.Cluster) []harness.Ack {
	acks := fill(t, c, 1, 16*mib, 4096, 1)
	c.MustCtl("seal", "ledger/0")
	return acks
}

// A node is drained while a repair copies to it. Once the drain has called it empty, nothing is on its way there.
func TestDrain_CancelsRepairsToTheNode(t *testing.T) {
	c, spare := withSpare(t, harness.Options{}, 1, smallSegments...)
	acks := fillSealed(t, c)
	has := replicasOf(t, c, 0)
	for _, how := range [][]string{{"--add"}, {"--replace", has[1].Name}} {
		run := has[0].StartRepair(append([]string{"ledger/0", "--node", spare.Name, "--max-rate", "500KiB/s"}, how...)...)
		waitStep(t, c, 60*time.Second, transferring(spare))
		var d adminapi.DrainResult
		if has[0].CtlJSON(&d, "node", "drain", spare.Name, "--dry-run"); d.ReplicasLeft != 1 || len(d.Stuck) > 0 {
			t.Errorf("%v: the dry run reports %+v, want one replica that can go", how, d)
		}
		if has[0].CtlJSON(&d, "node", "drain", spare.Name); !d.Done {
			t.Errorf("%v: the drain ended with %+v", how, d)
		}
		if job, _, _ := run.Wait(120 * time.Second); job.Outcome != adminapi.OutcomeCancelled {
			t.Fatalf("%v: the repair ended as %+v, want it cancelled", how, job)
		}
		if now := replicasOf(t, c, 0); len(now) != 3 || slices.Contains(now, spare) {
			t.Errorf("%v: the replicas are on %s", how, names(now))
		}
		has[0].CtlJSON(&d, "node", "drain", spare.Name, "--cancel")
	}
	c.VerifyLedger("ledger", acks)
}

// A higher replication factor needs the node, so its drain is stuck, and the node is not called empty.
func TestDrain_WaitsForANeededReplica(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Flags: []string{"--repair-rate", "500KiB/s"}}, 1, smallSegments...)
	fillSealed(t, c)
	c.MustCtl("topic", "alter", "ledger", "--replicas", "4", "--no-wait")
	waitStep(t, c, 60*time.Second, transferring(spare))
	if out, errOut, code := c.Nodes[0].Ctl("node", "drain", spare.Name); code != 1 ||
		!strings.Contains(errOut, "nowhere to go") {
		t.Errorf("node drain: exit %d: %s%s", code, out, errOut)
	}
	c.MustCtl("topic", "alter", "ledger", "--replicas", "3")
	var d adminapi.DrainResult
	if c.Nodes[0].CtlJSON(&d, "node", "drain", spare.Name); !d.Done || len(replicasOf(t, c, 0)) != 3 {
		t.Errorf("the drain ended with %+v, and the replicas are on %s", d, names(replicasOf(t, c, 0)))
	}
}

// The only replica of a range is moving to a node. The range is about to depend on that node.
func TestSafeToStop_CountsAnArrivingReplica(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 1, 1, smallSegments...)
	fillSealed(t, c)
	from, to := replicasOf(t, c, 0)[0], without(t, c, 0)
	run := from.StartRepair("ledger/0", "--node", to.Name, "--replace", from.Name, "--max-rate", "500KiB/s")
	waitStep(t, c, 60*time.Second, transferring(to))
	if out, _, code := from.Ctl("node", "safe-to-stop", to.Name); code == 0 || !strings.Contains(out, "about to make") {
		t.Errorf("safe-to-stop: exit %d: %s", code, out)
	}
	c.MustCtl("repair", "cancel", "1")
	run.Wait(60 * time.Second)
	c.MustCtl("node", "safe-to-stop", to.Name)
}

// A recovery without records puts a new replica on any node, but not on one that was called empty.
func TestDrain_ARecoveryAvoidsTheEmptyNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 1, 1, smallSegments...)
	fill(t, c, 1, 3*mib, 16<<10, 1)
	owner := replicasOf(t, c, 0)[0]
	damageTail(t, c, owner)
	drained := running(t, c, owner)
	c.MustCtl("node", "drain", drained.Name)
	c.Eventually(time.Minute, "the refusal", func() error {
		_, errOut, code := drained.Ctl("range", "recover", "ledger/0", "--empty", "--from", drained.Name, "--dry-run")
		if code == 0 || !strings.Contains(errOut, "is draining") {
			return fmt.Errorf("exit %d: %s", code, errOut)
		}
		return nil
	})
	c.MustCtl("node", "drain", drained.Name, "--cancel")
	c.MustCtl("topic", "delete", "ledger", "--yes")
}
