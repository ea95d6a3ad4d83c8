package replica

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// I10: the directory of a follower or a leader is removed while its node runs. The next file check marks the replica as
// lost, and it is rebuilt without a restart. No acknowledged record is missing.
func TestFiles_DirectoryRemovedWhileTheNodeRuns(t *testing.T) {
	for _, victim := range []vtop.NodeName{"c", "a"} {
		t.Run(string(victim), func(t *testing.T) {
			c := newCluster(t, 3, 1, withCrashFS(), withRepairs())
			r := c.r(0)
			c.lead("a", r)
			for i := range 20 {
				c.nodes["a"].mustProduce(r, fmt.Sprint(i))
			}
			c.awaitSame("a", r)
			old, _ := c.rangeOf(r).On(victim)
			wipe(t, c, victim, r)
			c.nodes[victim].engine.checkFiles() // the writes have made the check due
			c.await("the loss to be known", func() bool { rep, _ := c.rangeOf(r).Replica(old.ID); return rep.Lost != "" })
			if d, err := c.nodes[victim].engine.Describe(r); err != nil || d.Role == RoleLeading || d.Role == RoleFollowing {
				t.Fatalf("%+v, %v", d, err)
			}
			leader := vtop.NodeName("a")
			if victim == "a" {
				c.await("the lease to end", func() bool { return !c.rangeOf(r).Lease.HeldBy("a", c.nodes["a"].self.Incarnation) })
				leader = "b"
				c.lead(leader, r)
			}
			ld := c.nodes[leader]
			ld.mustProduce(r, "two are enough")
			c.move(r, "a", "b", "c")
			ld.mustProduce(r, "three again")
			if got := c.awaitSame(leader, r); len(got) != 22 {
				t.Fatalf("I1: %d records: %v", len(got), got)
			}
		})
	}
}

// While a disk keeps failing, the attempts to reopen a log back off, however often the range is queued.
func TestFiles_ReopeningBacksOff(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "1")
	c.awaitSame("a", r)
	n := c.nodes["c"]
	var opened atomic.Int64
	fs := crashFS(c, "c")
	fs.SetHook(vfs.Chain(func(op vfs.Op) error {
		if vfs.On(vfs.OpOpen, "*.log")(op) {
			opened.Add(1)
		}
		return nil
	}, vfs.Fail(func(op vfs.Op) bool {
		return vfs.On(vfs.OpOpen, "*.log")(op) || vfs.On(vfs.OpWrite, "*.log")(op)
	}, syscall.EIO)))
	defer fs.SetHook(nil)
	c.nodes["a"].mustProduce(r, "2")
	c.await("the log to fail", func() bool { return errors.Is(n.store.Get(r).Err(), vtop.ErrStorage) })
	c.await("an attempt to reopen it", func() bool { return opened.Swap(0) > 0 })
	began := time.Now()
	for range 300 {
		n.engine.slow.add(r)
		time.Sleep(time.Millisecond)
	}
	files := opened.Load()
	took := time.Since(began) // on a busy machine, several attempts may be due in this time
	if most := 4 * int64(1+took/(reopenFirst/2)); files > most {
		t.Errorf("%d files were opened in %s, want at most %d", files, took, most)
	}
	if err := n.store.Get(r).Err(); errors.Is(err, vtop.ErrReplicaLost) {
		t.Fatalf("EIO must not count as data loss: %v", err)
	}
	fs.SetHook(nil)
	c.awaitSame("a", r)
}

// I10: a voter whose replica id is unreadable must not start again empty under that id, even if the metadata does not
// know yet that it has acknowledged records.
func TestFiles_UnreadableReplicaIDIsALoss(t *testing.T) {
	for name, also := range map[string][]string{"the journal has the id": nil, "damaged journal": {journal.FileName}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1, withCrashFS())
			r := c.r(0)
			c.refuse(func(cmd fsm.Command) error {
				if _, is := cmd.(*fsm.ReportFloors); is {
					return vtop.ErrNotReady
				}
				return nil
			})
			c.lead("a", r)
			c.nodes["a"].mustProduce(r, "1")
			c.awaitSame("a", r)
			c.kill("a") // only the leader knows what c has acknowledged
			c.kill("c")
			for _, file := range append(also, filepath.Join(layout.RangesDir, layout.DirName(r), layout.ReplicaFile)) {
				if err := vfs.WriteFileAtomic(c.fs["c"], filepath.Join(c.dirs["c"], file), []byte("junk")); err != nil {
					t.Fatal(err)
				}
			}
			n := c.start("c")
			c.await("the loss to be known", func() bool {
				if log := n.store.Get(r); log != nil && log.Err() == nil {
					t.Fatalf("replica %d is healthy, and its log ends at %d", log.ReplicaID(), log.End())
				}
				return slices.ContainsFunc(c.rangeOf(r).Replicas, func(rep fsm.Replica) bool { return rep.Lost != "" })
			})
		})
	}
}

// A former leader has a segment with the same offsets as a catalogued one, but with records that a later epoch has
// replaced. They must be truncated (I8), not reported as damage.
func TestFiles_DivergentSegmentIsNotSealed(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, a, b := c.r(0), c.nodes["a"], c.nodes["b"]
	closeTail := func(n *node) {
		if err := n.store.Get(r).CloseAt(2); err != nil {
			t.Fatal(err)
		}
		c.await("a closed segment", func() bool { return len(n.store.Get(r).Closed()) == 1 })
	}
	c.lead("a", r)
	a.mustProduce(r, "committed")
	c.awaitSame("a", r)
	a.isolate()
	b.cutOff("a")
	a.send(r, 1, plain("only here"))
	c.await("the record to be durable", func() bool { return a.store.Get(r).Durable() == 2 })
	closeTail(a)
	c.lead("b", r)
	b.mustProduce(r, "next")
	if err := b.store.Get(r).CloseAt(2); err != nil {
		t.Fatal(err)
	}
	c.catalogued("b", r, 1)

	log := a.store.Get(r)
	a.engine.slots.get(r, false).publish(c.state(), log)
	if info := log.Info(); info.Reason != "" {
		t.Fatalf("the replica is %s: %s", info.State, info.Reason)
	}
	a.rejoin()
	b.rejoin()
	b.mustProduce(r, "last")
	c.awaitSame("b", r)
}
