package importer

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// longestViewPause is for a source that needs long for a view.
	longestViewPause = 30 * time.Second
	// renewStaged is how often the time of the staged offsets is stored while they don't change.
	renewStaged = 30 * time.Second
)

// watch follows the clients of the source, while this node is the Raft leader. It stages their offsets, says what would
// keep the import from finishing, and finds the clients that have stayed behind.
type watch struct {
	job    *job
	before *imports.View
	// last is nil until this leader has two views, or an error.
	last atomic.Pointer[watched]
}

type watched struct {
	obstacles []adminapi.Reason
	// unwatched says why a client may have stayed behind unnoticed.
	unwatched error
}

func (w *watch) run(ctx context.Context) {
	var due time.Time
	for range wait.Ticks(ctx, routeEvery) {
		if !w.job.service.cfg.Leads() || requireMoves(w.job.state()) != nil {
			w.before = nil
			w.last.Store(nil)
		} else if began := time.Now(); began.After(due) {
			w.once(ctx)
			due = time.Now().Add(min(max(imports.Quiet, 3*time.Since(began)), longestViewPause))
		}
	}
}

func (w *watch) once(ctx context.Context) {
	j, older := w.job, w.job.state()
	view, err := j.client.View(ctx, imports.QueryOf(older, j.Import))
	st := j.state()
	check := imports.NewCutover(st, j.Import, imports.ClosedTopics(st, j.Name), w.before, view)
	if err == nil {
		err = w.store(ctx, check, imports.LeftBehind(older, j.Import, view))
	}
	result := &watched{unwatched: err}
	if err != nil {
		check.Refuse("the import", err)
	} else {
		result.unwatched = imports.Unseen(st.Moves().Of(j.Name), view)
	}
	if w.before != nil || err != nil {
		_, out := check.Finish(adminapi.FinishRequest{}, nil, time.Now())
		result.obstacles = out.Obstacles
		w.last.Store(result)
	}
	w.before = view
	w.endIfDue(ctx)
}

func (w *watch) store(ctx context.Context, check *imports.Cutover, behind []fsm.SourceFinding) error {
	j, report := w.job, check.Staged()
	var commands []fsm.Command
	for _, cmd := range check.Stage() {
		commands = append(commands, cmd)
	}
	old := j.state().Moves().Of(j.Name).Report
	if report.Behind = behind; len(commands) > 0 || report.Except != old.Except || !slices.Equal(behind, old.Behind) ||
		report.Uncopied != old.Uncopied ||
		time.UnixMilli(report.StagedAt).Sub(time.UnixMilli(old.StagedAt)).Abs() > renewStaged {
		commands = append(commands, &fsm.StageOffsets{Import: j.Name, Report: &report})
	}
	if cmd := check.Extend(time.Now()); cmd != nil {
		commands = append(commands, cmd)
	}
	for _, cmd := range commands {
		if _, err := j.service.propose(ctx, cmd); err != nil {
			return failedHere("store the offsets of groups", err)
		}
	}
	for _, f := range behind {
		if !slices.ContainsFunc(old.Behind, func(o fsm.SourceFinding) bool { return o.Subject == f.Subject }) {
			j.service.cfg.Log.Warn("a client has stayed at the source of an import", "import", j.Name, "affected",
				plain.Line(f.Subject), "reason", plain.Line(f.Message), "hint", f.Hint)
		}
	}
	return nil
}

func (w *watch) endIfDue(ctx context.Context) {
	if j := w.job; imports.WatchIsOver(j.state(), j.Name, time.Now()) {
		_, err := j.service.Cancel(ctx, j.Name)
		j.service.cfg.Log.Info("ending the watch of an import's source", "import", j.Name, "error", err)
	}
}
