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
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A node comes back without its replicas, and an operator runs commands while healing rebuilds them. Some ranges were
// never written.
func TestRepair_WhileHealingRuns(t *testing.T) {
	const ranges = 8
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--repair-rate", "256KiB"}})
	for _, topic := range []string{"ledger", "empty"} {
		c.Eventually(time.Minute, "topic "+topic, func() error {
			_, errOut, code := c.Nodes[0].Ctl("topic", "create", topic, "--ranges", fmt.Sprint(ranges), "--replicas", "3")
			if code != 0 {
				return fmt.Errorf("exit %d: %s", code, errOut)
			}
			return nil
		})
	}
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: ranges, Size: 1000, InFlight: 50, PerSecond: 100})
	ledger.WaitMore(300, time.Minute)
	admin, victim := c.Nodes[0], c.Nodes[2]
	for _, round := range []struct {
		// early means that the commands don't wait for healing to begin.
		early    bool
		commands []string
	}{
		{true, []string{"repair --node n3 --all --seal-tail"}},
		{false, []string{"repair --node n3 --all --seal-tail"}},
		{false, []string{"seal ledger/7", "repair ledger/1 --node n3 --seal-tail", "repair ledger/6 --node n3",
			"repair --node n3 --all"}},
	} {
		c.WaitInSync("", time.Minute)
		victim.Kill()
		for index := range int32(ranges) {
			for _, topic := range []string{"ledger", "empty"} {
				if err := os.RemoveAll(c.RangeDir(topic, index, victim)); err != nil {
					t.Fatal(err)
				}
			}
		}
		victim.Start()
		victim.WaitReady()
		if !round.early {
			waitForHealingOf(c, "ledger/1")
		}
		for _, command := range round.commands {
			out, errOut, code := admin.Ctl(strings.Fields(command)...)
			if t.Logf("%v:\n%s%s", command, out, errOut); code != 0 {
				t.Errorf("%v ended with %d", command, code)
			}
		}
	}
	c.WaitInSync("", time.Minute)
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// waitForHealingOf waits until healing is repairing a range.
func waitForHealingOf(c *harness.Cluster, name string) {
	c.T.Helper()
	c.Eventually(time.Minute, "healing of "+name, func() error {
		jobs, err := c.Repairs(false)
		if !slices.ContainsFunc(jobs, func(j adminapi.Repair) bool { return j.Range == name && j.Origin == "heal" }) {
			return fmt.Errorf("the repairs are %+v (%v)", jobs, err)
		}
		return nil
	})
}
