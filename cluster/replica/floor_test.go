package replica

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// floorCluster returns a range with one record, which a leads and b follows.
func floorCluster(t *testing.T) (*cluster, vtop.Range, *slot) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x")
	c.awaitSame("a", r)
	c.rest("the first floor", func() bool { return c.rangeOf(r).Floor == 1 })
	return c, r, c.nodes["b"].engine.slots.get(r, false)
}

// reportFloor proposes the report of a log in which a replica has acknowledged all records below end.
func (c *cluster) reportFloor(r vtop.Range, on vtop.NodeName, end vtop.Offset) {
	rg := c.rangeOf(r)
	rep, _ := rg.On(on)
	c.mustPropose(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r, Epoch: rg.Lease.Epoch, Config: rg.ConfigVersion,
		Floor: rg.Floor, LogEnd: rg.LogEnd + 10, Acked: []fsm.ReplicaEnd{{ID: rep.ID, End: end}}}}})
}

func TestFloor_NeedsNoSlowStep(t *testing.T) {
	c, r, s := floorCluster(t)
	idle := func(w *work) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.waiting)+len(w.taken) == 0
	}
	c.await("the slow steps to end", func() bool { return idle(s.engine.dirty) && idle(s.engine.slow) })
	c.rest("the slot to rest", func() bool { return true })
	s.slow.Lock() // a slow step could not end
	defer s.slow.Unlock()
	c.reportFloor(r, "b", 1)
	c.await("the slot to become active", s.touched.Load)
	if c.nudge(); !idle(s.engine.slow) {
		t.Error("the floor has caused a slow step")
	}
}

func TestFloor_OfARangeOnOtherNodesNeedsNoWork(t *testing.T) {
	_, _, s := floorCluster(t)
	if !s.engine.absorbFloor(vtop.Range{Topic: uuid()}) {
		t.Error("the floor of a range without a replica here is queued for the slow step")
	}
}

// I10.
func TestFloor_RevealsMissingRecords(t *testing.T) {
	c, r, _ := floorCluster(t)
	c.reportFloor(r, "b", 2)
	c.await("the replica to be lost", func() bool {
		_, lost := lostOn(c.rangeOf(r), "b")
		return lost
	})
}

// A follower cannot always delete records when the log start moves. Later floors make it try again.
func TestFloor_RetriesTheLogStart(t *testing.T) {
	c, r, s := floorCluster(t)
	if !s.engine.absorbFloor(r) {
		t.Fatal("a floor needs a slow step, although nothing was deleted")
	}
	if _, err := c.nodes["a"].engine.DeleteRecords(t.Context(), r, 1); err != nil {
		t.Fatal(err)
	}
	c.await("the log start to be applied", func() bool { return s.opened().Start() == 1 })
	if s.engine.absorbFloor(r) {
		t.Error("a floor needs no slow step, although the first segment begins below the log start")
	}
}
