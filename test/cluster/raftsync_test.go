//go:build cluster

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// failRaftDB makes a system call on a node's raft.db fail. when is empty, or limits that as for strace.
func failRaftDB(n *harness.Node, call, errno, when string) *harness.Injection {
	return n.Inject("--trace-path="+filepath.Join(n.Dir, "raft", "raft.db"), "trace="+call,
		"inject="+call+":error="+errno+when)
}

// E10: the node exits, the others continue, and its next start needs no rebuild.
func TestRaftDB_AnErrorOfTheDiskStopsTheNode(t *testing.T) {
	for name, run := range map[string]struct {
		nodes  int
		leader bool
		call   string
	}{
		"a sync on the leader":  {3, true, "fdatasync"},
		"a write on a follower": {3, false, "pwrite64"},
		"a sync on one node":    {1, true, "fdatasync"},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: run.nodes, Flags: steady})
			createTopic(t, c, "ledger", 1, run.nodes)
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
				harness.LedgerOptions{Ranges: 1, InFlight: 8, PerSecond: 200})
			ledger.WaitMore(100, time.Minute)
			victim := c.RaftLeader()
			if !run.leader {
				victim = c.Nodes[(victim.Index+1)%3]
			}
			in := failRaftDB(victim, run.call, "EIO", ":when=1") // the floors cause a write every second
			if code := victim.WaitEnd(2 * time.Minute); code != 1 || !strings.Contains(victim.LogTail(10), "raft.db") {
				t.Fatalf("%s ended with %d, want 1: %s", victim.Name, code, victim.LogTail(10))
			}
			in.Stop()
			if _, after, _ := strings.Cut(in.Calls(), "(INJECTED)"); strings.Contains(after, run.call+"(") {
				t.Errorf("the node kept writing to the file:%s", after)
			}
			victim.Start()
			c.WaitReady()
			ledger.WaitMore(100, 2*time.Minute)
			c.VerifyLedger("ledger", ledger.Stop(time.Minute))
			if strings.Contains(victim.Log(), "moved the old raft.db away") {
				t.Error("the node took its raft.db for damaged")
			}
		})
	}
}

// E9: some file systems report a full disk only in the sync.
func TestRaftDB_ASyncWithoutSpaceOnlySlowsTheNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	n := c.Nodes[0]
	createTopic(t, c, "ledger", 1, 1)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, InFlight: 8, PerSecond: 200})
	for _, fault := range [][2]string{{"fdatasync", "ENOSPC"}, {"fdatasync,fsync", "EDQUOT"}} {
		ledger.WaitMore(100, 2*time.Minute)
		in := failRaftDB(n, fault[0], fault[1], "")
		c.Eventually(2*time.Minute, "several failed syncs", func() error {
			if failed := strings.Count(in.Calls(), "(INJECTED)"); failed < 4 {
				return fmt.Errorf("%d have failed: %s", failed, n.LogTail(3))
			}
			return nil
		})
		in.Stop()
		c.Eventually(2*time.Minute, "a change of the metadata", func() error {
			if _, errOut, code := n.Ctl("topic", "alter", "ledger", "--config", "retention.ms=-1"); code != 0 {
				return fmt.Errorf("%s%s", errOut, n.LogTail(3))
			}
			return nil
		})
	}
	if code, ended := n.Exited(); ended {
		t.Fatalf("the node ended with %d: %s", code, n.LogTail(10))
	}
	n.Kill()
	n.Start()
	ledger.WaitMore(100, 2*time.Minute)
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}
