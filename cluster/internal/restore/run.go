package restore

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/wait"
)

// retry is the pause after an error that may pass.
var retry = wait.Backoff{Min: 200 * time.Millisecond, Max: 5 * time.Second}

// lead runs the restore of the applied state whenever this node is the Raft leader. It keeps nothing between two runs,
// because the nodes keep what they have downloaded.
func (s *Service) lead(ctx context.Context) {
	changed, pause := wait.NewSignal(), retry
	s.Machine.Observe(func(c fsm.Change) {
		if c.Restore {
			changed.Send()
		}
	})
	for ; ctx.Err() == nil; changed.WaitAtMost(ctx, wait.UntilTick(time.Second)) {
		job := s.Machine.State().Restore()
		if !job.Running() || !s.Leads() || !s.Engine.Active() {
			pause.Reset()
			continue
		}
		runCtx, stop := parallel.While(ctx, func() bool {
			now := s.Machine.State().Restore()
			return s.Leads() && now.Running() && now.ID == job.ID
		})
		switch err := s.run(runCtx, job); {
		case err == nil:
			s.Log.Info("restored a backup", "point", keyOf(job).Name(), "topics", len(job.Topics), "bytes", job.Bytes)
			if s.Store != nil { // the source may be about to disappear
				_ = s.Commit(ctx, &fsm.RequestPoint{}) // or the next interval takes one
			}
		case runCtx.Err() != nil:
		case errors.Is(err, ErrRefused):
			s.Log.Error("failed to restore a backup", "point", keyOf(job).Name(), "error", err)
			_ = s.fail(runCtx, job, err.Error()) // or the next run fails again
		default:
			s.Log.Warn("a restore waits", "point", keyOf(job).Name(), "error", err)
			_ = s.Commit(runCtx, &fsm.ReportRestore{ID: job.ID, Copied: job.Copied, Waiting: fsm.Clip(err.Error())})
			_ = pause.Sleep(runCtx)
		}
		stop()
	}
}

func keyOf(job *fsm.Restore) archive.PointKey { return archive.KeyOf(job.Source, job.Point) }

// run does all that is left of a restore.
func (s *Service) run(ctx context.Context, job *fsm.Restore) error {
	store, err := s.open(job.Store)
	if err != nil {
		return err
	}
	p, err := archive.ReadPoint(ctx, store, keyOf(job))
	if err != nil {
		return classify(err)
	}
	topics, err := topicsOf(job, p)
	if err != nil {
		return err
	}
	var users []fsm.User
	if job.Users {
		if users, err = s.users(p); err != nil {
			return err
		}
	}
	if err := s.checkProducers(ctx, store, s.Machine.State(), p, topics); err != nil {
		return err
	}
	c := newCopier(s, job, topics)
	absent, err := c.run(ctx)
	if err != nil {
		return err
	}
	for r, segments := range c.segments { // a majority of each range has reported the roots
		r.Objects = objectsOf(segments)
	}
	here := s.target(&job.RestorePlan, s.Machine.State())
	for i, t := range topics {
		t.Config = here.settingsOf(p, t, job.Topics[i]).own
	}
	return s.finish(ctx, job, partsOf(job, p, topics, users, s.URL), absent)
}

// topicsOf returns the point's topics in the order of the restore's.
func topicsOf(job *fsm.Restore, p *archive.Point) ([]*archive.Topic, error) {
	byID := p.TopicsByID()
	topics := make([]*archive.Topic, len(job.Topics))
	for i, t := range job.Topics {
		if topics[i] = byID[t.From]; topics[i] == nil || len(topics[i].Ranges) != len(t.Ranges) {
			return nil, refusef("the point no longer has topic %s: it was purged", t.Name)
		}
	}
	return topics, nil
}

// finish proposes the metadata, and then the end.
func (s *Service) finish(ctx context.Context, job *fsm.Restore, parts []fsm.RestorePart, absent []vtop.NodeName) error {
	load := rand.Uint64() | 1
	for i, part := range parts {
		if err := s.Commit(ctx, &fsm.LoadRestore{ID: job.ID, Load: load, Number: i, Part: part}); err != nil {
			return finalUnlessConflict(err)
		}
	}
	return finalUnlessConflict(s.Commit(ctx,
		&fsm.FinishRestore{ID: job.ID, Load: load, Parts: len(parts), Absent: absent, At: s.Clock.Now().UnixMilli()}))
}

// finalUnlessConflict makes a refusal of the state machine match ErrRefused, unless another leader has interfered.
func finalUnlessConflict(err error) error {
	if r, refused := errors.AsType[*fsm.Refusal](err); refused && r.Code != fsm.CodeConflict {
		return refusef("%s", r.Message)
	}
	return err
}
