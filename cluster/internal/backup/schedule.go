package backup

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/wait"
)

// scheduler decides on the Raft leader when to take a point, and when to delete old ones.
type scheduler struct {
	*Service
	// leading is when this node became the Raft leader, and zero while it is not. ended is when its last attempt ended.
	leading, ended, swept time.Time
	// answered is the last request for which this node has made an attempt.
	answered uint64
	retry    wait.Retry
}

func (s *scheduler) step(ctx context.Context) {
	st := s.Machine.State()
	if !s.Leads() || !feature.Enabled(feature.Backups, st.Cluster().Level) {
		*s = scheduler{Service: s.Service}
		return
	}
	if s.leading.IsZero() {
		s.leading = time.Now()
	}
	b := st.Backups()
	if !s.due(st, b) {
		return
	}
	ctx, stop := while(ctx, s.Leads)
	defer stop()
	s.answered = b.Requested
	a := &attempt{Service: s.Service, id: rand.Uint64() | 1}
	err := a.run(ctx)
	if s.ended = time.Now(); ctx.Err() != nil {
		return
	}
	if err != nil {
		s.Log.Error("failed to take a backup", "error", err, "retry", s.retry.Failed(2*time.Second, time.Minute))
		_, _ = s.Propose(ctx, &fsm.EndPoint{Point: fsm.Point{ID: a.id}, Failure: fsm.Clip(err.Error())}) // or the next try
		return
	}
	if s.retry = (wait.Retry{}); a.point.Stale > 0 {
		s.retry.Failed(time.Minute, time.Minute)
	}
	s.tidy(ctx)
}

func (s *scheduler) due(st *fsm.State, b fsm.Backups) bool {
	switch {
	case b.Requested > max(b.Last.Index, s.answered):
		return true
	case s.retry.Left() > 0 && (s.store == nil || time.Since(s.ended) < s.Interval):
		return false
	case b.Open.ID != 0 || len(b.Deleting) > 0: // even without a store, so that the failure is recorded
		return true
	case s.store == nil || st.Restore().Settings && st.Restore().Step < fsm.RestoreAdopting: // half of a cluster
		return false
	case b.Last.ID == 0:
		return st.TopicCount() > 0 // so that a cluster that is about to be restored adds nothing to the store
	case b.Failure != "" || b.Last.Stale > 0:
		return true
	}
	// A point from the future is due too, because the clock has been corrected.
	return s.Clock.Now().Sub(time.UnixMilli(b.Last.At)).Abs() >= s.Interval && time.Since(s.ended) >= s.Interval/10
}
