package repair

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// F1: from the moment the leader lists the segments, retention keeps those that the repair has yet to copy.
func TestRunner_RetentionWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(4, 1_200_000)
		w.write(1000)
		early := func() fsm.Command {
			return &fsm.MoveLogStart{Range: w.rng, Epoch: w.state().Lease.Epoch, Start: w.leader.Segments()[3].Base,
				Retention: true}
		}
		w.peers.afterSeal = func() {
			if out, err := w.propose(context.Background(), early()); err != nil || out.Refusal == nil ||
				out.Refusal.Code != fsm.CodeConflict {
				t.Errorf("retention overtook a repair that had just begun: %+v", out)
			}
		}
		w.start()
		job := w.finish(w.submit(sealTail))
		w.wantRepaired(job)
		if len(w.peers.chunks) != 5 {
			t.Errorf("fetched segments %v, want all five that were listed", w.peers.chunks)
		}
		w.must(early())
	})
}

// F1: if retention does not wait, the job reports the size and the cause of the gap. It never succeeds silently.
func TestRunner_RetentionOvertakes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(4, 1_200_000)
		gone := w.leader.Segments()[2].Base
		w.peers.afterSeal = func() { w.overtake(2) }
		w.start()
		job := w.finish(w.submit(sealTail))
		if job.Step != fsm.RepairDone || job.Outcome != fsm.OutcomeGap || job.Gap != int64(gone) || !job.Voter {
			t.Fatalf("ended as %+v", job)
		}
		for _, want := range []string{fmt.Sprintf("[0, %d)", gone), "retention reclaimed", "no progress"} {
			if !strings.Contains(job.Cause, want) {
				t.Errorf("cause %q does not say %q", job.Cause, want)
			}
		}
		w.same()
	})
}

// Records that a client deletes do not count as a gap.
func TestRunner_DeletedRecordsAreNoGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(4, 1_200_000)
		w.peers.afterSeal = func() { w.deleteRecords(2) }
		w.start()
		w.wantRepaired(w.finish(w.submit(sealTail)))
	})
}

// The leader lists a segment that no source can serve because it is damaged. When retention deletes the segment, the
// job stops waiting and reports the gap.
func TestRunner_RetentionDeletesAnUnavailableSegment(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(3, 1_200_000)
		gone := w.leader.Segments()[1].Base
		w.peers.before = func(_ context.Context, _ vtop.NodeName, seg transport.SegmentRef, _ int64) error {
			if seg.Base == 0 {
				return transport.ErrNoSegment
			}
			return nil
		}
		w.start()
		id := w.submit()
		w.await(id, "waiting for the segment",
			func(j *fsm.RepairJob) bool { return strings.Contains(j.Waiting, "no source has segment 0") })
		w.overtake(1)
		job := w.finish(id)
		if job.Outcome != fsm.OutcomeGap || job.Gap != int64(gone) ||
			!strings.Contains(job.Cause, fmt.Sprintf("[0, %d)", gone)) {
			t.Fatalf("ended as %+v", job)
		}
		w.same()
	})
}

// A gap that was recorded before a crash is kept, and one that was not recorded yet is found after the restart.
func TestRunner_RetentionOvertakesAcrossACrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, "d")
		w.segments(5, 1_200_000)
		hold := make(chan struct{})
		w.peers.before = func(ctx context.Context, _ vtop.NodeName, seg transport.SegmentRef, _ int64) error {
			if seg.Base == w.leader.Segments()[0].Base || ctx.Err() != nil {
				return nil
			}
			select {
			case <-hold:
			case <-ctx.Done():
			}
			return ctx.Err()
		}
		first := w.leader.Segments()[1]
		gone := w.leader.Segments()[3].Base
		w.start()
		id := w.submit()
		w.await(id, "one segment staged", func(*fsm.RepairJob) bool { return w.staged()[w.rng] >= 1_200_000 })
		time.Sleep(time.Second)
		w.stop()
		w.overtake(3)
		w.peers.with(func() { w.peers.before = nil })
		w.crash()
		job := w.finish(id)
		if job.Outcome != fsm.OutcomeGap || job.Gap != int64(gone-first.Base) ||
			!strings.Contains(job.Cause, fmt.Sprintf("[%d, %d)", first.Base, gone)) {
			t.Fatalf("ended as %+v", job)
		}
		w.same()
	})
}
