//go:build cluster

package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// judge returns a function that fails the test for any member error except a rebalance. hung is set once a node has
// been paused.
func judge(t *testing.T, hung *atomic.Bool) func(what string, err error) {
	return func(what string, err error) {
		var session *kgo.ErrGroupSession
		var code *kerr.Error
		var timeout interface{ Timeout() bool }
		switch {
		case errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration):
			t.Logf("%s during a rebalance: %v", what, err)
		case errors.As(err, &session) && !errors.As(err, &code):
			// franz-go reports a connection that broke during a join, and retries by itself.
		case errors.Is(err, syscall.ECONNREFUSED):
			// franz-go gives up if its coordinator lookup goes to the killed node twice.
			t.Logf("%s: %v", what, err)
		case hung.Load() && errors.As(err, &timeout) && timeout.Timeout():
			t.Logf("%s: %v", what, err)
		default:
			t.Errorf("%s: %v", what, err)
		}
	}
}

// moreCommits waits until n more commits of the group have been acknowledged.
func moreCommits(t *testing.T, m *harness.Members, n int) {
	t.Helper()
	before, _, _ := m.Counts()
	harness.Eventually(t, 60*time.Second, "commits", func() error {
		if now, _, _ := m.Counts(); now < before+n {
			return fmt.Errorf("%d of %d", now-before, n)
		}
		return nil
	})
}

// coordinatorOf is the node that coordinates a group now.
func coordinatorOf(t *testing.T, c *harness.Cluster, adm *kadm.Client, group string) (found *harness.Node) {
	t.Helper()
	c.Eventually(30*time.Second, "coordinator of "+group, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		r := adm.FindGroupCoordinators(ctx, group)[group]
		if r.Err != nil {
			return r.Err
		}
		for _, n := range c.Nodes {
			if n.Runs() && n.Kafka == fmt.Sprintf("%s:%d", r.Host, r.Port) {
				found = n
				return nil
			}
		}
		return fmt.Errorf("%s:%d is no running node", r.Host, r.Port)
	})
	return found
}

// Two members consume while their coordinator is killed, stopped and paused. No member sees an error, no acknowledged
// commit is lost or decreases, and every record is delivered.
func TestGroup_CoordinatorDies(t *testing.T) {
	protocols := map[string][]kgo.Opt{
		"classic":  nil,
		"static":   nil,
		"consumer": {kgo.ServerSideBalancer()},
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	adm := admin(t, c)
	for name, opts := range protocols {
		t.Run(name, func(t *testing.T) {
			topic, group := "work-"+name, "team-"+name
			createTopic(t, c, topic, 6, 3)
			ledger := harness.StartLedger(t, c.Bootstrap(), topic,
				harness.LedgerOptions{Ranges: 6, Size: 64, InFlight: 64, PerSecond: 1000})
			var hung atomic.Bool
			members := harness.NewMembers(t, c.Bootstrap(), group, topic, judge(t, &hung))
			ordinary := []kgo.Opt{kgo.RequestTimeoutOverhead(3 * time.Second), kgo.SessionTimeout(45 * time.Second)}
			one, two := append(ordinary, opts...), append(ordinary, opts...)
			if name == "static" {
				one, two = append(ordinary, kgo.InstanceID("one")), append(ordinary, kgo.InstanceID("two"))
			}
			members.Join(one...)
			second := members.Join(two...)
			moreCommits(t, members, 20)

			// Case: the coordinator is killed.
			victim := coordinatorOf(t, c, adm, group)
			victim.Kill()
			moreCommits(t, members, 20)
			victim.Start()
			victim.WaitReady()

			// Case: it shuts down gracefully.
			victim = coordinatorOf(t, c, adm, group)
			victim.Stop(30 * time.Second)
			moreCommits(t, members, 20)
			victim.Start()
			victim.WaitReady()

			// Case: it is killed while a member leaves and another comes.
			victim = coordinatorOf(t, c, adm, group)
			gone := make(chan struct{})
			go func() { defer close(gone); second() }()
			victim.Kill()
			if name == "static" {
				<-gone // otherwise the new member would correctly fence it
			}
			members.Join(two...)
			<-gone
			moreCommits(t, members, 20)
			victim.Start()
			victim.WaitReady()

			// Case: it hangs until another node has its slots, and then wakes up unaware of that. Requests to a hung process
			// end only with the client's timeout.
			victim = coordinatorOf(t, c, adm, group)
			hung.Store(true)
			victim.Pause()
			c.Eventually(60*time.Second, "another coordinator", func() error {
				if coordinatorOf(t, c, adm, group) == victim {
					return errors.New("still the one that hangs")
				}
				return nil
			})
			victim.Resume()
			moreCommits(t, members, 20)

			acks := ledger.Stop(60 * time.Second)
			c.Eventually(60*time.Second, "every record delivered", func() error { return members.Reached(nil, acks) })
			for _, err := range members.Breaches() {
				t.Error(err)
			}
			commits, answers, _ := members.Counts()
			if answers < 20 {
				t.Errorf("only %d offset responses: too few to test anything", answers)
			}
			t.Logf("%d records delivered, %d commits, %d answers with offsets", len(acks), commits, answers)
		})
	}
}
