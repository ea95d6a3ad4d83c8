//go:build cluster

package cluster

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

// A node with the only copy of a topic returns with an empty disk, while the old disk is intact. The copy is
// abandoned only when an operator accepts the loss, never by automatic healing. Even then, the old disk can restore
// all records.
func TestLastCopy_IsGivenUpOnlyByAnOperator(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--heal-after", "5s"}, steady...)})
	createTopic(t, c, "single", 1, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "single", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(500, 30*time.Second)
	acks := ledger.Stop(60 * time.Second)
	c.Eventually(time.Minute, "the metadata knows all records", func() error {
		if _, l := c.Holder("single", 0); l.Floor < int64(len(acks)) {
			return fmt.Errorf("floor %d of %d", l.Floor, len(acks))
		}
		return nil
	})
	owner, _ := c.Holder("single", 0)
	time.Sleep(2 * time.Second) // floors reach the metadata about once per second, which the test cannot observe
	other := c.Nodes[(owner.Index+1)%len(c.Nodes)]
	swap := func(from, to string) {
		owner.Kill()
		if err := errors.Join(os.Rename(owner.Dir, owner.Dir+from), os.RemoveAll(owner.Dir)); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(owner.Dir+to, owner.Dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		owner.Start()
	}
	swap(".intact", ".none")
	statusNames(t, other, "the empty disk waits, and status says what would be lost", func(s *adminapi.Status) error {
		for _, p := range s.PendingNodes {
			if p.Name == owner.Name && strings.Contains(p.Reason, "single/0") {
				return nil
			}
		}
		return fmt.Errorf("pending_nodes is %+v", s.PendingNodes)
	})
	c.Eventually(time.Minute, "healing refuses to give up the last copy", func() error {
		for _, n := range c.Nodes {
			if strings.Contains(n.Log(), "last copy") {
				return nil
			}
		}
		return errors.New("no log says so")
	})
	lost := fmt.Sprintf("[0, %d)", len(acks))
	for _, args := range [][]string{{"--dry-run"}, {"--no-wait"}} {
		out, errOut, code := other.Ctl(append([]string{"node", "replace", owner.Name, owner.Name}, args...)...)
		said := strings.ReplaceAll(out+errOut, " ", "")
		if code != 3 || !strings.Contains(said, "single/0") || !strings.Contains(said, strings.ReplaceAll(lost, " ", "")) ||
			!strings.Contains(said, "--accept-data-loss") {
			t.Errorf("node replace %v: exit %d, want 3, single/0, %s and --accept-data-loss:\n%s%s", args, code, lost, out,
				errOut)
		}
	}
	if out, errOut, code := other.Ctl("node", "replace", owner.Name, owner.Name, "--accept-data-loss"); code != 0 {
		t.Fatalf("node replace --accept-data-loss: exit %d: %s%s", code, out, errOut)
	}
	owner.WaitReady()

	swap(".empty", ".intact")
	owner.WaitReady() // admitted after --heal-after: the empty disk has no last copy
	var plan adminapi.RecoverPlan
	other.CtlJSON(&plan, "range", "recover", "single/0", "--from", owner.Name, "--accept-data-loss", "--confirm",
		"single/0")
	if !plan.Applied || plan.KeepEnd != int64(len(acks)) || len(plan.Lost) != 0 {
		t.Errorf("recovery from the intact disk: %+v", plan)
	}
	c.VerifyReadable("single", acks)
}
