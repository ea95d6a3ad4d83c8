//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// oneFault runs a drill that has time for only one fault, which hits the Raft leader. No process may end.
func oneFault(t *testing.T, c *harness.Cluster, kind string) (*drill.Report, drill.Fault) {
	t.Helper()
	run := startDrill(t, c.Nodes[0].CtlCommand("drill", kind, "-o", "json", "--duration", "12s", "--rate", "100"))
	<-run.done
	report := run.report()
	logReport(t, report)
	if !report.Held() || len(report.Faults) != 1 || !strings.Contains(report.Faults[0].What, "the Raft leader") {
		t.Fatalf("want one fault on the Raft leader, and no failure: %s", run.errOut.String())
	}
	fault := report.Faults[0]
	if slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool { return !n.Runs() }) {
		t.Error("a process has ended")
	}
	if !slices.ContainsFunc(report.Leases, func(s audit.Span) bool { return s.Epoch > 1 && s.Node != fault.Node }) {
		t.Errorf("no lease has left %s: %+v", fault.Node, report.Leases)
	}
	return report, fault
}

// The cut is silent, so the leases move only after the node timeout. A reset would move them immediately.
func TestDrill_CutOffIsSilent(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-drills"}})
	if _, fault := oneFault(t, c, "cut-off"); fault.DownMS < 2000 || fault.NamedMS != 0 {
		t.Errorf("got %+v, want a pause of about --node-timeout", fault)
	}
}

// A node ends a cut by itself, takes one fault at a time, and refuses a delay that its watchdog would take for a hang.
func TestDrill_NodeLimitsItsFaults(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: []string{"--allow-drills", "--disk-stall-limit", "5s"}})
	node, client := c.Nodes[0], adminapi.NewClient(c.Nodes[0].Admin, nil)
	defer client.Close()
	inject := func(fault string, delayMS int64, want adminapi.Code) {
		t.Helper()
		_, err := adminapi.RunDrill.Call(t.Context(), client,
			adminapi.DrillRequest{Node: node.Name, Fault: fault, PauseMS: 12_000, SyncDelayMS: delayMS})
		if refusal, ok := errors.AsType[*adminapi.Error](err); ok && refusal.Code != want || !ok && want != "" {
			t.Fatalf("%s: got %v, want the code %q", fault, err, want)
		}
	}
	inject(adminapi.DrillSlowDisk, 2000, adminapi.CodeNotAllowed)
	inject(adminapi.DrillCutOff, 0, "")
	inject(adminapi.DrillSlowDisk, 500, adminapi.CodeConflict)
	for _, alive := range []int{2, 3} {
		c.Eventually(time.Minute, fmt.Sprintf("%d live nodes", alive), func() error {
			status, err := c.Nodes[1].Status()
			if err == nil && status.Counts.NodesAlive != alive {
				err = fmt.Errorf("%d are alive", status.Counts.NodesAlive)
			}
			return err
		})
	}
}

func TestDrill_SlowDiskIsNamed(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-drills"}})
	if _, fault := oneFault(t, c, "slow-disk"); fault.NamedMS <= 0 {
		t.Errorf("got %+v, want the node named in the status", fault)
	}
}
