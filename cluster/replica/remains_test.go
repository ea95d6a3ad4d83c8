package replica

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// tear shortens the first segment of a running node by some bytes, and waits until the replica counts as lost.
func (n *node) tear(r vtop.Range, bytes int64) {
	n.c.t.Helper()
	n.shorten(r, bytes)
	log := n.store.Get(r)
	_, _, _, _ = log.Read(0, 1<<20, log.End(), nil) // finds the damage
	n.engine.slow.add(r)
	n.awaitLost(r)
}

func (n *node) shorten(r vtop.Range, bytes int64) {
	n.c.t.Helper()
	f, err := n.c.fs[n.name].OpenRW(filepath.Join(layout.RangePath(n.c.dirs[n.name], r), layout.FileName(0, layout.Log)))
	if err != nil {
		n.c.t.Fatal(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		err = f.Truncate(size - bytes)
	}
	if err != nil {
		n.c.t.Fatal(err)
	}
}

func (n *node) awaitLost(r vtop.Range) {
	n.c.t.Helper()
	n.c.await("the replica to count as lost", func() bool {
		_, lost := lostOn(n.c.rangeOf(r), n.name)
		return lost && n.machine.Applied() == n.c.state().Index()
	})
}

// recoveryFrom measures a node's replica, and returns the command that continues from it.
func (n *node) recoveryFrom(r vtop.Range) *fsm.RecoverRange {
	n.c.t.Helper()
	rg := n.c.rangeOf(r)
	own := rg.Replicas[slices.IndexFunc(rg.Replicas, func(rep fsm.Replica) bool { return rep.Node == n.name })]
	p, err := n.engine.Prefix(n.c.t.Context(), r, own.ID)
	if err != nil {
		n.c.t.Fatal(err)
	}
	return &fsm.RecoverRange{Range: r, Keep: own.ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch, From: p.End,
		To: max(p.Reached, rg.Floor), Reason: "test"}
}

// tornCluster has one node, whose replica is lost because the last of three batches is damaged.
func tornCluster(t *testing.T) (*cluster, vtop.Range, *node) {
	c := newCluster(t, 1, 1, withCrashFS())
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	for i := range int32(3) {
		if result := c.answer(a.send(r, -1, idempotent(7, i, "old"))); result.Err != nil {
			t.Fatal(result.Err)
		}
	}
	a.tear(r, 1)
	return c, r, a
}

// I10: a recovery accepts one loss. The records that are acknowledged after it are never cut unasked.
func TestRecover_ALaterLossNeedsAnotherRecovery(t *testing.T) {
	c, r, a := tornCluster(t)
	c.mustPropose(a.recoveryFrom(r))
	c.lead("a", r)
	if retry := c.answer(a.send(r, -1, idempotent(7, 1, "old"))); retry.Err != nil || retry.Base != 1 {
		t.Errorf("the retry of a kept batch is answered with %+v", retry)
	}
	a.mustProduce(r, "new")
	a.mustProduce(r, "torn")
	a.tear(r, 1)

	c.mustPropose(a.recoveryFrom(r))
	c.lead("a", r)
	a.mustProduce(r, "torn while the node is down")
	if err := a.store.Tick(); err != nil {
		t.Fatal(err)
	}
	c.kill("a")
	a.shorten(r, 1)
	a = c.start("a")
	a.awaitLost(r)

	c.mustPropose(a.recoveryFrom(r))
	c.lead("a", r)
	want := []string{"0@1=old", "1@1=old", fmt.Sprint(3+gap.Fallback, "@2=new")}
	if got := a.readLog(r); !slices.Equal(got, want) {
		t.Errorf("the log has %v, want %v", got, want)
	}
}

// The reporter may look at the state only after both the loss and its recovery have been applied.
func TestRecover_EndsTheReportOfItsLoss(t *testing.T) {
	c := newCluster(t, 1, 1, withCrashFS())
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	a.mustProduce(r, "kept")
	a.mustProduce(r, "torn")
	late := newReporter(a.engine.env)
	late.lost("a", fsm.LostReplica{Range: r, ReplicaID: a.store.Get(r).ReplicaID()}, "its file is too short")
	a.tear(r, 1)
	c.mustPropose(a.recoveryFrom(r))
	c.lead("a", r)

	if late.once() {
		t.Error("the report is still pending")
	}
	if why, lost := lostOn(c.rangeOf(r), "a"); lost {
		t.Errorf("the recovered replica is lost again: %s", why)
	}
}

func TestRecover_RefusesAPrefixThatHasShrunk(t *testing.T) {
	c, r, a := tornCluster(t)
	cmd := a.recoveryFrom(r)
	a.shorten(r, int64(len(idempotent(7, 2, "old"))))
	c.mustPropose(cmd)
	a.awaitLost(r)
	if again := a.recoveryFrom(r); cmd.From != 2 || again.From != 1 {
		t.Errorf("the recoveries keep %d and %d records, want 2 and 1", cmd.From, again.From)
	}
}

// Without the file `replica` and the promise journal, nothing says whose files these are.
func TestRecover_AnEmptyReplicaTakesNoOldFiles(t *testing.T) {
	c := newCluster(t, 1, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "given up")
	c.kill("a")
	for _, file := range []string{filepath.Join(c.dirs["a"], journal.FileName),
		filepath.Join(layout.RangePath(c.dirs["a"], r), layout.ReplicaFile)} {
		if err := c.fs["a"].Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	a := c.start("a")
	a.awaitLost(r)
	cmd := a.recoveryFrom(r)
	cmd.Keep, cmd.Empty = 0, "a"
	c.mustPropose(cmd)
	c.lead("a", r)
	if log := a.store.Get(r); log.Base() != 1 || log.End() != 1+gap.Fallback {
		t.Errorf("the new replica has the offsets [%d, %d), want only the gap from 1 on", log.Base(), log.End())
	}
}

// As TestTransactions_RecoveryLosesAMarker, but the marker is lost to damage in the kept replica.
func TestTransactions_PrefixEndsBeforeAMarker(t *testing.T) {
	c, r, a, _ := txnCluster(t)
	x := c.txnClient("x", false)
	x.write(a, "x=aborted")
	x.abort()
	c.awaitNoDueMarker("a")
	c.kill("b")
	c.kill("c")
	a.tear(r, 1)
	c.mustPropose(a.recoveryFrom(r))
	x.add()
	c.lead("a", r)
	x.write(a, "x=committed")
	x.commit()
	c.wantCommitted(a.fetchLeader, 4, "x=committed")
}

// I12: a recovery that waits for its disk is a problem of that replica, until a retry succeeds.
func TestRecover_ReportsACutThatFails(t *testing.T) {
	t.Parallel()
	c, r, a := tornCluster(t)
	cmd := a.recoveryFrom(r)
	crashFS(c, "a").SetHook(func(op vfs.Op) error {
		if vfs.On(vfs.OpWrite, "*"+vfs.TempSuffix)(op) {
			return syscall.ENOSPC
		}
		return nil
	})
	c.mustPropose(cmd)
	c.await("the failure to be reported", func() bool {
		info := a.engine.Replicas()[0]
		return info.State == storage.StateFailed && strings.Contains(info.Reason, syscall.ENOSPC.Error())
	})
	crashFS(c, "a").SetHook(nil)
	c.await("the retry", func() bool { return a.engine.Replicas()[0].State == storage.StateHealthy })
}
