package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// I9: a leader with a damaged segment releases its lease for a healthy voter, and a job fetches only that segment.
func TestRepair_DamagedLeaderStepsDownAndIsRepaired(t *testing.T) {
	c := newCluster(t, 3, 1, withRepairs(), withCrashFS())
	r := c.written("a", "a", "b", "c")
	c.awaitSame("a", r)
	for _, n := range c.nodes {
		c.await("all to have sealed", func() bool {
			_ = n.engine.Duties(context.Background())
			return sealedBelow(n.store.Get(
				r), 6)
		})
	}
	a := c.nodes["a"]
	c.flip("a", r, 3)
	if err := a.store.Get(r).VerifySegment(waiting(t), 3); !errors.Is(err, vtop.ErrDamaged) {
		t.Fatalf("the flipped bit: %v", err)
	}
	before := c.rangeOf(r).LastEpoch
	if d, err := a.engine.Describe(r); err != nil || d.Damaged == "" {
		t.Fatalf("description %+v, %v", d, err)
	}
	c.duties("a")
	c.await("the lease to be released", func() bool { return !c.rangeOf(r).Lease.HeldBy("a", a.self.Incarnation) })
	if rg := c.rangeOf(r); rg.LastEpoch != before ||
		!strings.Contains(rg.Changes[len(rg.Changes)-1].Reason, "is healthy") {
		t.Fatalf("last change %+v", rg.Changes[len(rg.Changes)-1])
	}
	c.lead("b", r)
	var job *fsm.RepairJob
	c.await("a job for the hole", func() bool {
		for j := range c.state().Repairs() {
			job = j
		}
		return job != nil
	})
	if !job.Holes || job.Destination != "a" || job.Origin != fsm.OriginHeal {
		t.Fatalf("job %+v", job)
	}
	c.awaitRepaired(job.ID)
	if holes := a.store.Get(r).Holes(); len(holes) != 0 {
		t.Fatalf("holes %+v", holes)
	}
	c.wantSegments(r, "b", "a")
	if c.changes(r) != nil {
		t.Fatal("the replica must keep its id and its vote")
	}
}

// If no other voter is healthy, the leader keeps the lease.
func TestRepair_DamagedLeaderStaysWithoutAHealthyVoter(t *testing.T) {
	c := newCluster(t, 2, 1, withCrashFS())
	r := c.written("a", "a", "b")
	c.awaitSame("a", r)
	for _, n := range c.nodes {
		c.await("all to have sealed", func() bool {
			_ = n.engine.Duties(context.Background())
			return sealedBelow(n.store.Get(
				r), 6)
		})
		c.flip(n.name, r, 0)
		if err := n.store.Get(r).VerifySegment(waiting(t), 0); !errors.Is(err, vtop.ErrDamaged) {
			t.Fatal(err)
		}
	}
	c.duties("a")
	c.nodes["a"].mustProduce(r, "still led by a")
}

// A majority is permanently lost, and an operator accepts the data loss. An old high watermark within the lost offsets
// must not prevent a node from leading.
func TestRecover_IgnoresHighWatermarkOfLostOffsets(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("b", r)
	c.nodes["b"].mustProduce(r, "kept")
	c.awaitSame("b", r)
	resume := c.stallFollower("b", "a")
	defer resume()
	c.nodes["b"].mustProduce(r, "lost", "lost too")
	c.duties("b")
	if f := c.rangeOf(r).Floor; f != 3 {
		t.Fatalf("floor %d", f)
	}
	a := c.nodes["a"]
	a.engine.slots.get(r, false).noteCommitted(c.rangeOf(r).LastEpoch, 3) // received before a's log was truncated
	c.kill("b")
	c.kill("c")
	own, _ := c.rangeOf(r).On("a")
	rg := c.rangeOf(r)
	c.mustPropose(&fsm.RecoverRange{Range: r, Keep: own.ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch, From: 1, To: 3,
		Reason: "test"})
	c.lead("a", r)
	if o := a.mustProduce(r, "goes on"); o != 3+gap.Fallback {
		t.Fatalf("appended at %d", o)
	}
	c.duties("a")
	if f := c.rangeOf(r).Floor; f != 4+gap.Fallback {
		t.Fatalf("floor %d", f)
	}
}

func TestSlot_CommittedAfterALoss(t *testing.T) {
	s := newSlot(&Engine{}, vtop.Range{})
	loss := func(index uint64, epoch vtop.Epoch, from vtop.Offset) *fsm.Range {
		return &fsm.Range{LostOffsets: []fsm.LostOffsets{{From: from, To: from + 1, Epoch: epoch, Index: index}}}
	}
	s.noteCommitted(3, 10)
	s.applyAcceptedLoss(&fsm.Range{})
	if s.committed != 10 {
		t.Fatalf("committed %d without a loss", s.committed)
	}
	s.applyAcceptedLoss(loss(7, 3, 5))
	s.noteCommitted(3, 9) // in flight when the loss was accepted
	if s.committed != 5 {
		t.Fatalf("committed %d, want 5", s.committed)
	}
	s.noteCommitted(4, 8)
	s.applyAcceptedLoss(loss(7, 3, 5)) // applying the same loss again does not affect later epochs
	if s.committed != 8 {
		t.Fatalf("committed %d, want 8", s.committed)
	}
	s.applyAcceptedLoss(loss(9, 4, 6))
	if s.committed != 6 {
		t.Fatalf("committed %d, want 6", s.committed)
	}
}

// A follower loses a sealed segment in which an epoch begins, and its manifest, so it no longer knows the epochs of
// those records. That does not contradict the metadata: the replica keeps its vote and its id, and only that segment is
// fetched again.
func TestRepair_SegmentInWhichAnEpochBeginsIsLost(t *testing.T) {
	c := newCluster(t, 3, 1, withRepairs(), withCrashFS())
	c.topic = c.createTopic("written", 1, nil, "a", "b", "c")
	r := c.r(0)
	fill := func(leader vtop.NodeName, seal bool) {
		c.nodes[leader].fill(r, 3<<10)
		if !seal {
			return
		}
		if _, err := c.sealAt(waiting(t), leader, leader, c.sealRequest(r)); err != nil {
			t.Fatal(err)
		}
	}
	c.lead("a", r)
	fill("a", true)
	fill("a", false)
	c.lead("b", r)
	fill("b", true)
	fill("b", true)
	c.nodes["b"].mustProduce(r, "tail")
	c.duties("b")
	c.awaitSame("b", r)
	c.await("c to have sealed all", func() bool {
		_ = c.nodes["c"].engine.Duties(context.Background())
		return len(c.nodes["c"].store.Get(r).Closed()) == 0
	})
	lost := c.nodes["c"].store.Get(r).Segments()[1]
	if runs := c.nodes["c"].store.Get(r).Runs(); len(runs) != 2 || runs[1].Start <= lost.Base ||
		runs[1].Start >= lost.End {
		t.Fatalf("no epoch begins in segment %d to %d: %v", lost.Base, lost.End, runs)
	}
	c.kill("c")
	for _, suffix := range []string{"log", "manifest"} {
		path := filepath.Join(c.dirs["c"], "ranges", fmt.Sprintf("%s-%d", r.Topic, r.Index),
			fmt.Sprintf("%020d.%s", lost.Base, suffix))
		if err := crashFS(c, "c").Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	c.start("c")
	var job *fsm.RepairJob
	c.await("a job for the hole", func() bool {
		c.duties("c")
		for j := range c.state().Repairs() {
			job = j
		}
		return job != nil
	})
	if !job.Holes || job.Destination != "c" {
		t.Fatalf("job %+v", job)
	}
	c.awaitRepaired(job.ID)
	c.wantSegments(r, "b", "c")
	c.awaitSame("b", r)
	if c.changes(r) != nil {
		t.Fatal("the replica must keep its id and its vote")
	}
}
