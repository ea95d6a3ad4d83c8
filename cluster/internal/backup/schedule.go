package backup

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/wait"
)

// crowded is the number of new points after which a sweep does not wait for its time.
const crowded = 200

// scheduler decides on the Raft leader when to take a point, and when to sweep.
type scheduler struct {
	*Service
	// leading is when this node became the Raft leader, and zero while it is not. ended is when its last attempt ended.
	leading, ended time.Time
	// final is the pause after a point that has left a topic hidden, for an unavailable range or an open transaction.
	retry, final wait.Retry
	// swept is when the last sweep succeeded, and unswept counts the attempts since then.
	swept   time.Time
	unswept int
	// kept and locked know the objects of the kept points, and of the expired ones that the store has not deleted.
	kept, locked references
	checked      lastCheck
}

func (s *scheduler) run(ctx context.Context) {
	changed := wait.NewSignal()
	s.Machine.Observe(func(c fsm.Change) {
		if c.Backups {
			changed.Send()
		}
	})
	for ; ctx.Err() == nil; changed.WaitAtMost(ctx, wait.UntilTick(time.Second)) {
		st := s.Machine.State()
		if !feature.Enabled(feature.Backups, st.Cluster().Level) || !s.Engine.Active() {
			continue
		}
		if s.onSince.CompareAndSwap(nil, new(time.Now())); s.Leads() {
			s.step(ctx, st)
		} else {
			*s = scheduler{Service: s.Service}
		}
	}
}

func (s *scheduler) step(ctx context.Context, st *fsm.State) {
	if s.leading.IsZero() {
		if s.Store != nil && s.CatchUp(ctx) != nil {
			return
		}
		s.leading, st = time.Now(), s.Machine.State()
	}
	b := st.Backups()
	if b.Open.ID != 0 || b.Progress.Running { // an attempt has died, and compaction may wait for it
		_ = s.Commit(ctx, &fsm.EndPoint{Point: b.Open, Abandon: true, Failure: b.Failure, Failed: b.Failed})
		return
	}
	if !s.due(st, b) {
		return
	}
	ctx, stop := parallel.While(ctx, s.Leads)
	defer stop()
	p := s.take(ctx, st)
	if s.ended = time.Now(); s.Store != nil && ctx.Err() == nil {
		s.tidy(ctx, p)
	}
}

func (s *scheduler) due(st *fsm.State, b fsm.Backups) bool {
	switch {
	case max(b.Requested, b.RoutineRequested) > max(b.Last.Index, b.Failed):
		return true
	case s.Store == nil || s.retry.Left() > 0:
		return false
	case b.Failure != "", s.checked.lacks:
		return true
	case hasHidden(st) && s.final.Left() == 0 && time.Since(s.ended) >= finalPause:
		return true
	case !b.Keeps(b.Last.ID):
		return st.TopicCount() > 0 || time.Since(s.leading) >= s.Interval
	}
	// A point from the future is due too, because the clock has been corrected.
	age := s.Clock.Now().Sub(time.UnixMilli(b.Last.At)).Abs().Round(time.Second)
	return age >= s.Interval && time.Since(s.ended) >= s.Interval/10
}

// take makes one attempt, and returns its point, or nil.
func (s *scheduler) take(ctx context.Context, st *fsm.State) *archive.Point {
	a, began := newAttempt(s.Service, s.checked.allowsRoutine(st.Backups())), time.Now()
	p, err := a.run(ctx, st)
	switch {
	case ctx.Err() != nil || !s.Leads():
	case err != nil:
		s.Log.Error("failed to take a backup", "error", err)
		s.retry.Failed(time.Second, min(time.Minute, s.Interval))
		failed := &fsm.EndPoint{Point: fsm.Point{ID: a.id}, Abandon: true, Failure: fsm.Clip(err.Error()),
			Failed: st.Index()}
		_ = s.Commit(ctx, failed) // or the next attempt reports it
	case p.Stale > 0:
		s.Log.Warn("took a partial backup", "point", p.Key().Name(), "reason", whyPartial(p))
		s.retry.Failed(min(5*time.Second, s.Interval), s.Interval)
	default:
		s.Log.Info("took a backup", "point", p.Key().Name(), "topics", p.Topics, "bytes", p.Bytes)
		s.retry = wait.Retry{}
	}
	if err != nil {
		s.checked = lastCheck{} // only a list finds the segments that the attempt has uploaded
		return nil
	}
	if s.checked.point = p.ID; !a.routine {
		s.checked = lastCheck{point: p.ID, at: began, small: s.isSmall(a.listed, smallStore)}
	}
	if a.dropBackedUp(ctx, p) {
		s.final = wait.Retry{}
	} else {
		s.final.Failed(min(2*finalPause, s.Interval), s.Interval)
	}
	return p
}

// tidy looks for points of a copy of this cluster, and sweeps if that is due. It also runs after a failed attempt,
// because the store may be full. p is nil then.
func (s *scheduler) tidy(ctx context.Context, p *archive.Point) {
	st, finished := s.Machine.State(), p != nil
	b := st.Backups()
	if s.unswept++; finished && s.unswept <= crowded { // only a sweep forgets points (I13)
		s.kept.add(p)
	}
	settled := time.Since(s.leading) >= s.settleTime()
	due := settled && (time.Since(s.swept) >= min(time.Hour, s.Keep/4) || s.unswept >= crowded || b.Stuck != "")
	if b.Open.ID != 0 || !finished && !due {
		return
	}
	points, err := listOwnPoints(ctx, s.Store, st)
	if err == nil && due {
		err = sweep{s.Config, st, points, &s.kept, &s.locked, s.checkerOf(p)}.run(ctx)
	} else if err == nil {
		err = checkComplete(b, s.Cluster(), points)
	}
	if isDisagreement(textOf(err)) && len(b.Points) > limits.Points-crowded {
		s.expireWithoutDeleting(ctx, st)
	}
	stuck := ""
	switch {
	case err == nil && due:
		s.swept, s.unswept = time.Now(), 0
	case err == nil && isDisagreement(b.Stuck): // it has ended
	case !isDisagreement(textOf(err)) && !due, !finished, ctx.Err() != nil: // no news about deletions
		return
	default:
		stuck = fsm.Clip(err.Error())
		s.Log.Warn("expired backups are not deleted", "error", err)
	}
	if stuck != b.Stuck {
		_ = s.Commit(ctx, &fsm.UpdatePoints{Stuck: stuck}) // or after the next point
	}
}

// expireWithoutDeleting keeps the list of points below its limit while the store waits for a claim. Otherwise the
// cluster would forget its oldest points, and the claim would take them for those of another history.
func (s *scheduler) expireWithoutDeleting(ctx context.Context, st *fsm.State) {
	if clock, err := s.Clock.Expiry(); err == nil {
		cmd := &fsm.UpdatePoints{Expire: s.expiredIn(st, clock.Now), Stuck: st.Backups().Stuck}
		_ = s.Commit(ctx, cmd) // or after the next point
	}
}

// The slices of an abandoned point are dead, so the next attempt would have to upload all of them again. Therefore an
// open point waits for a store that is unavailable.
const (
	// maxOutage ends that wait, because nothing is deleted while a point is open.
	maxOutage = 10 * time.Minute
	// After longOutage, neither compaction nor an operator waits for the point any more.
	longOutage = time.Minute
)

// outage is the last failure for which an attempt has waited.
type outage struct {
	cause error
	// answers is the index up to which the requests for a point have failed, or 0.
	answers uint64
}

// rideOut repeats a step of the open point while the store is unavailable.
func (a *attempt) rideOut(ctx context.Context, step func() error) error {
	var began time.Time
	for pause := (wait.Backoff{Min: time.Second, Max: 5 * time.Second}); ; {
		index := a.Machine.Applied()
		err := step()
		if began.IsZero() {
			began = time.Now()
		}
		if !errors.Is(err, objstore.ErrUnavailable) || time.Since(began) > maxOutage {
			return err
		}
		if time.Since(began) > longOutage {
			a.released.Store(true)
		} else {
			index = 0
		}
		if a.outage.Store(&outage{err, index}); pause.Sleep(ctx) != nil {
			return err
		}
	}
}

// reportOutage publishes a new failure. The command names no point, so the open one stays open.
func (a *attempt) reportOutage(ctx context.Context) {
	o := a.outage.Swap(nil)
	if o == nil {
		return
	}
	a.Log.Warn("a backup waits for the store", "error", o.cause)
	_ = a.Commit(ctx, &fsm.EndPoint{Abandon: true, Failed: max(o.answers, a.Machine.State().Backups().Failed),
		Failure: fsm.Clip("the point continues when the store is back: " + o.cause.Error())}) // or after the next failure
}
