//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// waitNotHolder waits until other reports that a node other than victim serves ledger/0 in a later epoch.
func waitNotHolder(t *testing.T, other, victim *harness.Node, epoch int32) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, "lease away from "+victim.Name, func() error {
		d, err := other.LeaseDetail("ledger", 0)
		if err != nil {
			return err
		}
		if d.Holder == victim.Name || d.Epoch <= epoch || d.State != "serving" {
			return fmt.Errorf("lease is %+v", d.Lease)
		}
		return nil
	})
}

// Storing a vote takes six syncs. On these disks that is longer than Raft's election timeout, so the candidates must
// wait longer, or each election would end the one before it.
func TestDisk_SlowDisksElectARaftLeader(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	c.WaitInSync("ledger", time.Minute)
	old := c.RaftLeader()
	for _, n := range c.Nodes {
		if n != old {
			n.Inject("trace=fdatasync,fsync", "inject=fdatasync,fsync:delay_enter=300ms")
		}
	}
	old.Kill()
	c.Eventually(2*time.Minute, "a new Raft leader", func() error {
		for _, n := range c.Running() {
			if leads, err := n.Metric("vtop_raft_leader"); err == nil && leads == 1 {
				return nil
			}
		}
		return fmt.Errorf("none in term %d", c.RaftTerm())
	})
}

// A3: a disk hangs for less than the watchdog's limit, while heartbeats continue. Status reports the disk, and the
// node loses its lease but keeps running. It follows again when the disk responds.
func TestDisk_HangShorterThanTheLimitHealsByItself(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--disk-stall-limit", "60s"}, steady...)})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 32})
	ledger.WaitMore(200, 30*time.Second)
	victim, before := c.PlaceHolder("ledger", false)
	strace := victim.Inject("trace=fdatasync,fsync", "inject=fdatasync,fsync:delay_enter=12s")
	other := c.Nodes[(victim.Index+1)%3]
	c.Eventually(30*time.Second, "the stalled disk in status", func() error {
		s, err := other.Status()
		if err != nil {
			return err
		}
		for _, disk := range s.StalledDisks {
			if disk.Node == victim.Name && strings.Contains(disk.Reason, "stalled") {
				return nil
			}
		}
		return fmt.Errorf("stalled disks are %+v", s.StalledDisks)
	})
	waitNotHolder(t, other, victim, before.Epoch)
	ledger.WaitMore(200, 30*time.Second)
	strace.Stop()
	c.WaitInSync("ledger", 90*time.Second)
	if !victim.Runs() {
		t.Error("the process ended although the disk hung for less than --disk-stall-limit")
	}
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

func hasProblem(c *harness.Cluster, kind, subject string) error {
	s, err := c.Status()
	if err != nil {
		return err
	}
	for _, p := range s.Problems {
		if p.Kind == kind && p.Subject == subject {
			return nil
		}
	}
	return fmt.Errorf("no %s for %s among %+v", kind, subject, append([]adminapi.Problem{}, s.Problems...))
}
