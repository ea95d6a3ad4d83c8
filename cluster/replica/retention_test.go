package replica

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/retention"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// repairing creates a repair job in its copying step. The destination does nothing; the test reports the progress.
func (c *cluster) repairing(r vtop.Range, to vtop.NodeName) (report func(copiedTo vtop.Offset)) {
	c.t.Helper()
	c.setTarget(r, append(c.rangeOf(r).Target[:2:2], to)...)
	step := func(copiedTo vtop.Offset) {
		c.t.Helper()
		job, ok := c.state().ActiveRepair(r, to)
		if !ok {
			c.t.Fatal("no repair")
		}
		p := job.RepairProgress
		p.CopiedTo = copiedTo
		node, _ := c.state().Node(to)
		c.mustPropose(&fsm.UpdateRepairs{Node: to, Incarnation: node.Incarnation, At: time.Now().UnixMilli(),
			Items: []fsm.RepairUpdate{{ID: job.ID, StepVersion: job.StepVersion, Step: fsm.RepairTransferring, Progress: p}}})
	}
	step(0)
	return step
}

// F1: retention keeps the segments that a repair has yet to copy. So does the next leader, because the progress is in
// the metadata. A client's DeleteRecords does not wait.
func TestRetention_KeepsSegmentsThatARepairNeeds(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.topic = c.createTopic("short", 1, map[string]string{"retention.bytes": "1"}, "a", "b", "c")
	r := c.r(0)
	c.lead("a", r)
	report := c.repairing(r, "d")
	for i := range 3 {
		c.nodes["a"].fill(r, 4<<10)
		resp, err := c.sealAt(waiting(t), "b", "a", c.sealRequest(r))
		if err != nil {
			t.Fatal(err)
		}
		if s := c.wantSealed("a", r, resp, vtop.Offset(4*(i+1)), 4); len(s.Segments) != i+1 {
			t.Fatalf("retention deleted a segment that the repair needs: %+v", s)
		}
	}
	c.nodes["a"].mustProduce(r, "tail")
	wantStart := func(leader vtop.NodeName, want vtop.Offset) {
		t.Helper()
		if err := c.nodes[leader].machine.WaitApplied(waiting(t), c.state().Index()); err != nil {
			t.Fatal(err)
		}
		c.duties(leader)
		c.duties(leader)
		if start := c.rangeOf(r).LogStart; start != want {
			t.Fatalf("the log starts at %d, want %d", start, want)
		}
	}
	wantStart("a", 0)
	report(4)
	wantStart("a", 4)
	c.lead("b", r)
	wantStart("b", 4)
	if start, err := c.nodes["b"].engine.DeleteRecords(waiting(t), r, 8); err != nil || start != 8 {
		t.Fatalf("a client deletes records: %d, %v", start, err)
	}
	job, _ := c.state().ActiveRepair(r, "d")
	c.mustPropose(&fsm.CancelRepairs{IDs: []fsm.RepairID{job.ID}, Reason: "test"})
	wantStart("b", 12)
}

// Retention waits until a repair has made no progress for a while, or until a disk is full, and names the reason.
func TestRepairWatch_WaitsWithinLimits(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.topic = c.createTopic("moving", 1, nil, "a", "b", "c")
	r := c.r(0)
	c.lead("a", r)
	report := c.repairing(r, "d")
	report(4)
	var w repairWatch
	now := time.Now()
	look := func(after time.Duration, full string, waits bool, why string) {
		t.Helper()
		now = now.Add(after)
		got := w.check(c.state(), c.rangeOf(r), now, now, time.Minute, full)
		want := hold{until: math.MaxInt64, overtakes: 4, why: got.why}
		if waits {
			want = hold{until: 4, overtakes: math.MaxInt64}
		}
		if got != want || !strings.Contains(got.why, why) {
			t.Fatalf("holds %+v", got)
		}
	}
	look(0, "", true, "")
	look(time.Minute-1, "", true, "")
	look(1, "", false, `to node "d" made no progress for 1m0s`)
	report(5)
	report(4) // only a change counts as progress
	look(0, "", false, "no progress")
	look(0, "the disk of node a is nearly full", false, "nearly full")
	c.setTarget(r, "a", "b", "c")
	got := w.check(c.state(), c.rangeOf(r), now, now, time.Minute, "")
	if got != (hold{until: math.MaxInt64, overtakes: math.MaxInt64}) {
		t.Fatalf("holds %+v for a repair that has ended", got)
	}
}

// A new leader continues to count the time without progress, but a wrong clock does not stop a repair that moves.
func TestRepairWatch_CountsAcrossFailovers(t *testing.T) {
	c := newCluster(t, 4, 1)
	c.topic = c.createTopic("moving", 1, nil, "a", "b", "c")
	r := c.r(0)
	c.lead("a", r)
	report := c.repairing(r, "d")
	c.lead("b", r)
	var w repairWatch
	began := time.Now()
	look := func(name string, after time.Duration, wall time.Time, waits bool) {
		t.Helper()
		if got := w.check(c.state(), c.rangeOf(r), began.Add(after), wall, time.Hour, ""); (got.why == "") != waits {
			t.Errorf("%s: holds %+v", name, got)
		}
	}
	late := began.Add(2 * time.Hour)
	look("the leader has not watched it yet", 0, late, true)
	look("the last report is recent", minStall, began, true)
	look("the clock is in doubt", minStall, time.Time{}, true)
	look("the last report is old", minStall, late, false)
	report(4)
	look("it has moved", 2*minStall, late, true)
	look("it has moved under this leader", 4*minStall, late, true)
}

// Retention keeps less than retention.bytes only if the limit is lowered while the range lacks space.
func TestLimitWatch_NeedsALowerLimitOnFullDisks(t *testing.T) {
	const none = math.MaxInt64
	var w limitWatch
	for _, step := range []struct {
		what, limit string
		full        bool
		want        int64
	}{
		{"a new leader on a full disk", "90000000", true, none},
		{"a lower limit with space", "80000000", false, none},
		{"the disks fill up afterwards", "80000000", true, none},
		{"a lower limit on full disks", "5000000", true, 10000000},
		{"the next round, after the seal", "5000000", true, 10000000},
		{"a higher limit", "6000000", true, none},
		{"no limit", "-1", true, none},
		{"a first limit", "4000000", true, 8000000},
		{"space is free", "4000000", false, none},
		{"the disks fill up again", "4000000", true, none},
	} {
		cfg := topicconfig.Parse(map[string]string{"retention.bytes": step.limit})
		if got := w.oversize(cfg, step.full); got != step.want {
			t.Errorf("%s: segments above %d bytes are deleted, want %d", step.what, got, step.want)
		}
	}
}

// The leader's tail is just above the size from which it is deleted, and the follower's just below.
func TestSizeAtLeader_CountsTheRecordsThatAFollowerLacks(t *testing.T) {
	const record, oversize = 65_600, 18_400_000
	tail := storage.SegmentInfo{State: storage.SegmentTail, Base: 100, End: 380, Bytes: 280 * record}
	if size := sizeAtLeader(tail, &fsm.Range{LogEnd: 382}); size <= oversize {
		t.Errorf("two records behind: %d bytes, want more than %d", size, oversize)
	}
	if size := sizeAtLeader(tail, &fsm.Range{LogEnd: 380}); size != tail.Bytes {
		t.Errorf("up to date: %d bytes, want %d", size, tail.Bytes)
	}
}

func TestLimitWatch_SeesAChangeBeforeTheFirstDuties(t *testing.T) {
	c := newCluster(t, 1, 1)
	c.lead("a", c.r(0))
	w := &c.nodes["a"].engine.slots.get(c.r(0), false).limit
	if w.oversize(topicconfig.Parse(map[string]string{"retention.bytes": "3000000"}), true) == retention.NoOversize {
		t.Error("the lower limit was not noticed")
	}
}
