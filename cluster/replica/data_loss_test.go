package replica

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A topic is created and written to while one of its nodes is down. That node's replica has never existed, so it cannot
// have lost data (I10). When the node starts, the replica follows and is not reported as lost.
func TestNewReplica_CreatedWhileItsNodeWasDown(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.kill("c")
	cmd := &fsm.CreateTopic{ID: uuid(), Name: "during", Ranges: [][]vtop.NodeName{{"a", "b", "c"}}}
	c.mustPropose(cmd)
	r := vtop.Range{Topic: cmd.ID}
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "one")
	c.duties("a")
	c.start("c")
	c.await("the new replica to follow", func() bool {
		if losses := c.rangeOf(r).Losses; len(losses) > 0 {
			t.Fatalf("replica %d on node %q was reported as lost: %s", losses[0].Replica.ID, losses[0].Replica.Node,
				losses[0].Reason)
		}
		log := c.nodes["c"].store.Get(r)
		return log != nil && log.Durable() == 1
	})
}

// A node is killed, its disk is rolled back to a snapshot taken while it ran, and it restarts. It had acknowledged
// records that are not in the snapshot, so the replica is lost until it is rebuilt with a new id (I10).
func TestDataLoss_DiskRolledBack(t *testing.T) {
	for _, tc := range []struct {
		name     string
		reported bool
	}{
		{"the metadata knows what it acknowledged", true},
		{"only the leader knows", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, 3, 1, withRepairs())
			r := c.r(0)
			c.lead("a", r)
			a := c.nodes["a"]
			for i := range 10 {
				a.mustProduce(r, fmt.Sprint(i))
			}
			c.awaitSame("a", r)
			if tc.reported {
				c.duties("a")
			}
			old, _ := c.rangeOf(r).On("c")
			c.kill("c")
			c.shorten("c", r, 4)
			c.start("c")
			c.await("the replica to be reported as lost", func() bool {
				rep, _ := c.rangeOf(r).Replica(old.ID)
				return strings.Contains(rep.Lost, "it acknowledged all records below")
			})
			c.move(r, "a", "b", "c")
			if got := c.awaitSame("a", r); len(got) != 10 {
				t.Fatalf("I1: %d of 10 records are left", len(got))
			}
		})
	}
}

// A disk error at the start hides that a log is too short. The replica must not vote after it was reopened (I10).
func TestDataLoss_FoundWhenTheLogIsReopened(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "kept")
	c.awaitSame("a", r)
	earlier := crashFS(c, "c").KillClone()
	c.nodes["a"].mustProduce(r, "forgotten")
	mine, _ := c.rangeOf(r).On("c")
	c.await("the acknowledgement to be reported", func() bool {
		c.duties("a")
		return c.rangeOf(r).AckedBy(mine.ID) == 2
	})
	c.kill("a")
	c.kill("c")
	earlier.SetHook(vfs.Fail(vfs.On(vfs.OpSync, "*.log"), syscall.EIO))
	c.fs["c"] = earlier
	c.tune = func(_ vtop.NodeName, cfg *Config) { cfg.CaughtUp = func() bool { return false } } // no other slow step runs
	n := c.start("c")
	c.await("the metadata", func() bool { return n.machine.Applied() >= n.goal })
	earlier.SetHook(nil)
	_, err := n.engine.openSlow(n.engine.slots.get(r, true), c.state(), c.rangeOf(r), mine)
	if !errors.Is(err, vtop.ErrReplicaLost) {
		t.Fatalf("got %v, want a lost replica", err)
	}
}

// Records that only a minority acknowledged are truncated if the next epoch starts below them. The replica then has
// fewer records than it acknowledged, but that is not data loss.
func TestDataLoss_TruncationByALaterEpochIsNoLoss(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	a.mustProduce(r, "committed")
	c.awaitSame("a", r)
	a.isolate()
	c.nodes["b"].cutOff("a")         // it does not ask a for its promise, either
	a.send(r, 1, plain("only here")) // acknowledged by the leader's own replica alone
	c.await("the record to be durable", func() bool { return a.store.Get(r).Durable() == 2 })
	c.duties("a")
	if id, _ := c.rangeOf(r).On("a"); c.rangeOf(r).AckedBy(id.ID) != 2 {
		t.Fatalf("the metadata knows of %d records that a acknowledged, want 2", c.rangeOf(r).AckedBy(id.ID))
	}
	c.lead("b", r)
	c.nodes["b"].mustProduce(r, "next")
	a.rejoin()
	c.nodes["b"].rejoin()
	if got := c.awaitSame("b", r); len(got) != 2 {
		t.Fatalf("%v", got)
	}
	c.kill("a")
	c.start("a")
	c.nodes["b"].mustProduce(r, "last")
	c.awaitSame("b", r)
	if losses := c.rangeOf(r).Losses; len(losses) > 0 {
		t.Fatalf("replica %d was reported as lost: %s", losses[0].Replica.ID, losses[0].Reason)
	}
}
