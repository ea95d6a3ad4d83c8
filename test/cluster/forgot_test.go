//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// I10: topics are created continuously during a rolling restart by SIGKILL. Their replicas are new and cannot have
// lost data, so none may be reported as lost.
func TestTopics_CreatedDuringARollingRestart(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	var wg sync.WaitGroup
	stop, created := make(chan struct{}), 0
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			if nodes := c.Running(); len(nodes) > 0 {
				if _, _, code := nodes[i%len(nodes)].Ctl("topic", "create", fmt.Sprintf("t%d", i), "--ranges", "8", "--replicas",
					"3"); code == 0 {
					created++
				}
			}
		}
	})
	for _, n := range c.Nodes {
		before := time.Now()
		n.Kill()
		time.Sleep(2 * time.Second) // topics are created without it
		n.Start()
		n.WaitReady()
		t.Logf("%s was away for %s", n.Name, time.Since(before).Round(time.Millisecond))
	}
	close(stop)
	wg.Wait()
	c.WaitInSync("ledger", 60*time.Second)
	if created < 3 {
		t.Fatalf("%d topics were created: nothing to test", created)
	}
	for _, n := range c.Nodes {
		if lost := strings.Count(n.Log(), "replica may have lost data"); lost > 0 {
			t.Errorf("%s reported %d replicas as lost, of %d topics that were created meanwhile", n.Name, lost, created)
		}
	}
}

// I10: a follower's disk is rolled back to a snapshot taken while it ran. The holder and this follower had
// acknowledged later records while the third node was down. The follower's replica must not vote until it is rebuilt,
// and no record is lost.
func TestForgot_DiskSetBackToASnapshotOfARunningNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(300, 30*time.Second)
	victim := follower(t, c, "ledger")
	old, err := replicaOf(c, "ledger", victim)
	if err != nil {
		t.Fatal(err)
	}
	holder, _ := c.Holder("ledger", 0)
	away := c.Nodes[3-holder.Index-victim.Index]
	away.Kill()
	ledger.WaitMore(100, 60*time.Second)
	saved := victim.Dir + "-saved"
	victim.Pause()
	copyDir(t, victim.Dir, saved)
	victim.Resume()
	ledger.WaitMore(500, 60*time.Second)
	time.Sleep(3 * time.Second) // the leader reports what its voters have acknowledged once a second
	victim.Kill()
	removeAll(t, victim.Dir)
	copyDir(t, saved, victim.Dir)
	victim.Start()
	away.Start()
	c.Eventually(120*time.Second, "a new voter on "+victim.Name, func() error { return newVoter(c, victim, old) })
	ledger.WaitMore(100, 60*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}
