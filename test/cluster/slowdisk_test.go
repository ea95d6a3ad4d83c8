//go:build cluster

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
	"github.com/vtop-log/vtop/test/internal/storm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// slowSyncs delays each sync of a node until the injection is stopped.
func slowSyncs(n *harness.Node, delay time.Duration) *harness.Injection {
	return n.Inject("trace=fdatasync,fsync", fmt.Sprintf("inject=fdatasync,fsync:delay_enter=%dms", delay.Milliseconds()))
}

// leasesOf counts the leases of a topic that a node holds.
func leasesOf(c *harness.Cluster, topic string, n *harness.Node) (count int, err error) {
	leases, err := c.Leases(topic)
	for _, l := range leases {
		if l.Holder == n.Name {
			count++
		}
	}
	return count, err
}

// awaitRelieved waits until the status names the slow disk of n, and n leads neither a range nor Raft.
func awaitRelieved(c *harness.Cluster, topic string, n *harness.Node) (problem adminapi.Problem) {
	c.T.Helper()
	c.Eventually(time.Minute, "the work to leave "+n.Name, func() error {
		s, err := c.Status(n)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(s.Problems, func(p adminapi.Problem) bool { return p.Kind == "slow_disk" && p.Node == n.Name })
		if i < 0 || s.RaftLeader == n.Name {
			return fmt.Errorf("the Raft leader is %s, and the problems are %+v", s.RaftLeader, s.Problems)
		}
		if count, err := leasesOf(c, topic, n); count > 0 || err != nil {
			return fmt.Errorf("it holds %d leases (%v)", count, err)
		}
		problem = s.Problems[i]
		return nil
	})
	return problem
}

// otherThan returns a node that is not n.
func otherThan(c *harness.Cluster, n *harness.Node) *harness.Node {
	return c.Nodes[(n.Index+1)%len(c.Nodes)]
}

// groupAt returns the name of a group that n coordinates.
func groupAt(t *testing.T, c *harness.Cluster, n *harness.Node) (group string) {
	adm, tried := admin(t, c), 0
	c.Eventually(time.Minute, "a group at "+n.Name, func() error {
		tried++
		if group = fmt.Sprint("orders-", tried); coordinatorOf(t, c, adm, group) != n {
			return fmt.Errorf("none of %d", tried)
		}
		return nil
	})
	return group
}

// An application with default settings works while one disk gets slow. It has a group, and commits. The times are only
// logged.
func TestDisk_SlowNodeGivesUpItsWork(t *testing.T) {
	for _, client := range apps.Clients {
		for _, where := range []string{"Raft leader", "follower"} {
			t.Run(fmt.Sprint(client, "/", where), func(t *testing.T) {
				if testing.Short() && client != apps.Franz {
					t.Skip("did not run: the short form has one client")
				}
				applicationOnSlowDisk(t, client, where == "Raft leader")
			})
		}
	}
}

func applicationOnSlowDisk(t *testing.T, client apps.Client, onLeader bool) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	slow := c.RaftLeader()
	if !onLeader {
		slow = otherThan(c, slow)
	}
	topic := groupAt(t, c, slow)
	createTopic(t, c, topic, 12, 3)
	app := apps.Start(t, client, c.Bootstrap(), topic)
	time.Sleep(2 * time.Second)
	began := time.Now()
	injection := slowSyncs(slow, 500*time.Millisecond)
	problem := awaitRelieved(c, topic, slow)
	t.Logf("after %s: %s; %s", time.Since(began).Round(time.Millisecond), problem.Message, problem.Hint)
	time.Sleep(3 * time.Second)
	settled := time.Now()
	time.Sleep(5 * time.Second)
	first, later := app.Between(began, settled), app.Stop(settled)
	injection.Stop()
	t.Logf("slowest acknowledgement %s, delivery %s, commit %s; afterwards %s, %s, %s\n%s", first.Acknowledgement,
		first.Delivery, first.Commit, later.Acknowledgement, later.Delivery, later.Commit, strings.Join(first.Stalls, "\n"))
	if coordinatorOf(t, c, admin(t, c), topic) == slow {
		t.Errorf("%s still coordinates the group", slow.Name)
	}
	for _, r := range []apps.Report{first, later} {
		if len(r.Errors)+r.Rebalances+r.Repeated > 0 {
			t.Errorf("%d rebalances, %d repeated records and the errors %q, want none", r.Rebalances, r.Repeated, r.Errors)
		}
	}
}

// With one voter stopped, the Raft leader cannot resign, and every commit waits for its disk. It still renews the
// leases of the healthy node, for longer than they last.
func TestDisk_SlowRaftLeaderRenewsLeases(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	slow := c.RaftLeader()
	healthy := otherThan(c, slow)
	createTopic(t, c, "orders", 12, 3)
	stopped := otherThan(c, healthy)
	stopped.Stop(time.Minute)
	storm.Start(t, storm.Config{Seeds: []string{healthy.Kafka}, Way: storm.Commits, Name: "app", Clients: 20,
		Topic: "orders", Ranges: 12})
	term, injection, least := c.RaftTerm(), slowSyncs(slow, 900*time.Millisecond), time.Hour.Seconds()
	for limit := harness.NewLimit(20 * time.Second); !limit.Over(); time.Sleep(100 * time.Millisecond) {
		left, err := healthy.Metric("vtop_lease_time_left_seconds")
		if err != nil || left == 0 {
			t.Fatalf("the leases of %s have %v s left (%v), want them renewed", healthy.Name, left, err)
		}
		least = min(least, left)
	}
	t.Logf("the leases had at least %.1f s left", least)
	if now := c.RaftTerm(); now != term {
		t.Errorf("the Raft term went from %d to %d, although the other voter is no majority", term, now)
	}
	injection.Stop()
	stopped.Start()
}

// The election needs the vote of the slow node, which takes longer to store than Raft waits for an answer.
func TestDisk_SlowVoterElectsARaftLeader(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	leader := c.RaftLeader()
	slow := otherThan(c, leader)
	createTopic(t, c, "ledger", 6, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 6, InFlight: 32})
	injection := slowSyncs(slow, 900*time.Millisecond)
	awaitRelieved(c, "ledger", slow)
	createTopic(t, c, "latest", 1, 3) // the slow node lacks the last entries, so it cannot win
	began := time.Now()
	leader.Kill()
	t.Logf("%s leads after %s", c.RaftLeader().Name, time.Since(began).Round(time.Millisecond))
	c.Eventually(time.Minute, "the leases to leave "+leader.Name, func() error {
		count, err := leasesOf(c, "ledger", leader)
		if count > 0 {
			err = fmt.Errorf("it holds %d", count)
		}
		return err
	})
	injection.Stop()
	leader.Start()
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// If all disks are slow, no move would help.
func TestDisk_SlowEverywhereMovesNothing(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	createTopic(t, c, "ledger", 6, 3)
	c.WaitInSync("ledger", time.Minute)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 6, InFlight: 32})
	ledger.WaitMore(200, time.Minute)
	epochs := func() (out []int32) {
		for i := range int32(6) {
			_, lease := c.Holder("ledger", i)
			out = append(out, lease.Epoch)
		}
		return out
	}
	leader, term, before := c.RaftLeader(), c.RaftTerm(), epochs()
	var injections []*harness.Injection
	for _, n := range []*harness.Node{otherThan(c, leader), otherThan(c, otherThan(c, leader)), leader} {
		injections = append(injections, slowSyncs(n, 300*time.Millisecond))
	}
	c.Eventually(time.Minute, "a note about the disks", func() error {
		s, err := c.Status()
		if err == nil && !strings.Contains(strings.Join(s.Notes, " "), "on n1, n2 and n3") {
			err = fmt.Errorf("the notes are %q", s.Notes)
		}
		return err
	})
	time.Sleep(10 * time.Second)
	if now, after := c.RaftTerm(), epochs(); now != term || !slices.Equal(after, before) {
		t.Errorf("Raft term %d and epochs %v, want %d and %v as before", now, after, term, before)
	}
	for _, injection := range injections {
		injection.Stop()
	}
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// A Raft round then takes longer than the usual timeouts. An application that starts meanwhile still joins its group,
// reads its offsets and commits, which apps.Start waits for.
func TestDisk_SlowEverywhereStillServesGroups(t *testing.T) {
	if testing.Short() {
		t.Skip("did not run: it takes over a minute")
	}
	c := harness.Start(t, harness.Options{Nodes: 3})
	createTopic(t, c, "orders", 3, 3)
	c.WaitInSync("orders", time.Minute)
	for _, n := range c.Nodes {
		defer slowSyncs(n, 900*time.Millisecond).Stop()
	}
	began := time.Now()
	app := apps.Start(t, apps.Franz, c.Bootstrap(), "orders")
	t.Logf("the first commit came after %s", time.Since(began).Round(time.Second))
	if r := app.Stop(time.Now().Add(-time.Second)); len(r.Errors) > 0 {
		t.Errorf("errors: %q", r.Errors)
	}
}
