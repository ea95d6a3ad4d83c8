package replica

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// rest runs the duties of the active slots, without the patrol, until done is true and all slots rest.
func (c *cluster) rest(what string, done func() bool) {
	c.t.Helper()
	c.await(what, func() bool {
		resting := done()
		for _, n := range c.alive() {
			n.engine.checkTimeouts(time.Now())
			_ = n.engine.ReportFloors(c.t.Context())
			n.engine.housekeep(c.t.Context())
			n.engine.FollowTargets(c.t.Context())
			resting = resting && len(n.engine.agenda.slots()) == 0
		}
		return resting
	})
}

// Each event finds the range at rest. Its duties must run, it must rest again, and a round over all ranges must then
// find nothing more to do.
func TestAgenda_DoesWhatAFullScanDoes(t *testing.T) {
	c := newTable(t)
	state := func() string {
		rg := c.rangeOf(c.id)
		return fmt.Sprintf("start %d, sealed %d, floor %d, rounds %d", rg.LogStart, rg.CatalogueEnd, rg.Floor,
			rg.Compaction.Rounds)
	}
	for _, step := range []struct {
		name  string
		event func()
		want  string
	}{
		{"nothing", func() { c.set("min.compaction.lag.ms", "3600000") }, "start 0, sealed 0, floor 0, rounds 0"},
		{"a write", func() { c.put("x=1 x=2 y") }, "start 0, sealed 0, floor 3, rounds 0"},
		{"the tail gets old", func() { c.set("segment.ms", "300") }, "start 0, sealed 3, floor 3, rounds 0"},
		{"a pass becomes due", func() { c.skipDays(1) }, "start 0, sealed 3, floor 3, rounds 1"},
		{"a tombstone expires", func() { c.skipDays(2) }, "start 0, sealed 3, floor 3, rounds 2"},
		{"a new target", func() { c.setTarget(c.id, "a", "b", "d") }, "start 0, sealed 3, floor 3, rounds 2"},
		{"a new leader", func() { c.lead("b", c.id) }, "start 0, sealed 3, floor 3, rounds 2"},
		{"retention is enabled", func() {
			c.set("retention.ms", "864000000")
			c.set("cleanup.policy", "delete")
			c.put("z=1")
		}, "start 0, sealed 4, floor 4, rounds 2"},
		{"a segment expires", func() { c.skipDays(8) }, "start 3, sealed 4, floor 4, rounds 2"},
		{"a shorter retention", func() { c.set("retention.ms", "3600000") }, "start 4, sealed 4, floor 4, rounds 2"},
	} {
		step.event()
		c.rest(step.name, func() bool { return state() == step.want && c.replicasAgree(c.rangeOf(c.id)) })
		if c.nudge(); state() != step.want {
			t.Fatalf("%s: a round over all ranges led to %q, want %q", step.name, state(), step.want)
		}
		c.rest("the slots to rest again", func() bool { return true })
	}
}

// replicasAgree reports whether the nodes of the target vote, know the floor, and have sealed their closed segments.
func (c *cluster) replicasAgree(rg *fsm.Range) bool {
	for _, name := range rg.Target {
		s := c.nodes[name].engine.slots.get(rg.ID, false)
		if s == nil || s.opened() == nil || !sealedBelow(s.opened(), rg.CatalogueEnd) ||
			name != rg.Lease.Holder && s.knownHighWatermark(0) < rg.Floor {
			return false
		}
	}
	return onTarget(rg)
}

// I13: a batch times out although nothing happens to its range after the append.
func TestAgenda_WaitingBatchKeepsItsSlotActive(t *testing.T) {
	c := newCluster(t, 3, 1, withConfig(func(_ vtop.NodeName, cfg *Config) { cfg.AckTimeout = 100 * time.Millisecond }))
	c.lead("a", c.r(0))
	c.kill("b")
	c.kill("c")
	c.rest("the slot to rest without followers", func() bool { return true })
	answer := c.nodes["a"].send(c.r(0), -1, keyed(nil, "x=1"))
	c.rest("an answer", func() bool { return len(answer) > 0 })
	if err := (<-answer).Err; !errors.Is(err, vtop.ErrTimeout) {
		t.Fatalf("got %v, want a timeout", err)
	}
}

func bareEngine() *Engine {
	e := &Engine{env: &env{agenda: newAgenda()}}
	e.slots = &slotTable{engine: e, slots: map[vtop.Range]*slot{}}
	return e
}

func TestAgenda_TouchDuringAVisitIsNotLost(t *testing.T) {
	e := bareEngine()
	s := e.slots.get(vtop.Range{}, true)
	s.touch()
	e.agenda.visit(s, func() alarm { s.touch(); return alarm{} })
	if len(e.agenda.slots()) != 1 {
		t.Fatal("the slot rests")
	}
}

// I10: the files of every replica are checked, even if its slot rests again before the check.
func TestPatrol_ReachesEverySlot(t *testing.T) {
	e := bareEngine()
	for i := range int32(3 * patrolSlots) {
		e.slots.get(vtop.Range{Index: i}, true)
	}
	var tour []*slot
	checks := map[*slot]int{}
	for range 6 {
		tour = e.patrol(tour)
		for _, s := range e.agenda.slots() {
			e.agenda.visit(s, func() alarm { return alarm{} })
		}
		for _, s := range e.agenda.takeUnchecked() {
			if s.checkDue.Swap(false) {
				checks[s]++
			}
		}
	}
	for _, s := range e.slots.all() {
		if checks[s] != 2 {
			t.Fatalf("range %d was checked %d times in two tours", s.r.Index, checks[s])
		}
	}
}

// E9: a deleted range never changes again, so only the patrol can free its space after a disk error.
func TestPatrol_RetriesAFailedRemoval(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	c.rest("the slot to rest", func() bool { return true })
	crashFS(c, "a").SetHook(vfs.FailOnce(vfs.On(vfs.OpRename, "*"), syscall.ENOSPC))
	c.mustPropose(&fsm.DeleteTopic{ID: c.topic})
	c.await("the directory to be removed", func() bool {
		a.engine.patrol(nil)
		return !a.store.Has(r)
	})
}

// G7: a follower is not stalled because its last progress was before a long rest.
func TestWatchdog_RestIsNotAStall(t *testing.T) {
	c, r, a, _ := readCluster(t)
	c.rest("the followers", func() bool { return following(t, a.engine, r) == 2 })
	p := a.engine.sender.peerOf("b")
	p.mu.Lock()
	for _, f := range p.flows {
		f.moved, f.durable = time.Now().Add(-time.Hour), 0 // as if a batch had been appended, but not sent yet
		f.ld.slot.touch()
	}
	p.mu.Unlock()
	if a.engine.checkTimeouts(time.Now()); p.sender.rebuilds.Load() != 0 {
		t.Fatal("the connection was closed")
	}
}
