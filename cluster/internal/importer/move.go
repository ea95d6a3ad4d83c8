package importer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

func requireMoves(st *fsm.State) error {
	if err := feature.Require(feature.ImportMoves, st.Cluster().Level, "the move of clients"); err != nil {
		return imports.Refuse("", err.Error())
	}
	return nil
}

func findImport(st *fsm.State, name string) (*fsm.Import, error) {
	if i, ok := st.Import(name); ok {
		return i, nil
	}
	return nil, adminapi.Errorf(adminapi.CodeNotFound, "import %q not found", name).
		WithHint("vtopctl import status lists the imports")
}

// reach returns a client of an import's source.
func (s *Service) reach(ctx context.Context, i *fsm.Import) (*imports.Source, error) {
	switch {
	case i.Name == "":
		return nil, imports.Refuse("if the source still runs, continue them with vtopctl import start",
			"no import continues these copies")
	case i.Paused:
		return nil, paused(i)
	}
	client, meta, err := s.connect(ctx, adminapi.ImportSource{From: i.Brokers, Login: i.Login})
	if err == nil {
		if err = meta.CheckCluster(i.Cluster); err != nil {
			client.Close()
		}
	}
	return client, err
}

// viewTwice returns two views that are imports.Quiet apart, or an error and none.
func viewTwice(ctx context.Context, client *imports.Source, q imports.Query, between func(*imports.View)) (before,
	now *imports.View, err error) {
	if before, err = client.View(ctx, q); err != nil {
		return nil, nil, err
	}
	if err := wait.Sleep(ctx, imports.Quiet); err != nil {
		return nil, nil, err
	}
	between(before)
	q.Groups = slices.Collect(maps.Keys(before.Groups))
	if now, err = client.View(ctx, q); err != nil {
		return nil, nil, err
	}
	return before, now, nil
}

// MoveGroups makes this cluster the owner of some groups' offsets, unless the result has obstacles.
func (s *Service) MoveGroups(ctx context.Context, req adminapi.MoveGroupsRequest) (*adminapi.ImportMove, error) {
	st := s.cfg.Machine.State()
	i, err := findImport(st, req.Name)
	if err = cmp.Or(requireMoves(st), err, checkMoveRequest(st, req)); err != nil {
		return nil, err
	}
	q := imports.QueryOf(st, i)
	q.Groups, q.AllGroups = req.Groups, false
	var before, now *imports.View
	client, err := s.reach(ctx, i)
	if err == nil {
		defer client.Close()
		before, now, err = viewTwice(ctx, client, q, func(*imports.View) {})
	}
	st = s.cfg.Machine.State()
	check := imports.NewCutover(st, i, imports.ClosedTopics(st, i.Name), before, now)
	if err != nil {
		check.Refuse("the import", err)
	}
	cmd, out := check.MoveGroups(req, time.Now())
	return out, s.decide(ctx, cmd, out, req.DryRun)
}

func checkMoveRequest(st *fsm.State, req adminapi.MoveGroupsRequest) error {
	switch {
	case len(req.Groups) == 0 || slices.Contains(req.Groups, ""):
		return adminapi.Errorf(adminapi.CodeInvalid, "the name of a group is missing")
	case !slices.Contains([]string{"", adminapi.KeepHere, adminapi.KeepSource}, req.Keep):
		return adminapi.Errorf(adminapi.CodeInvalid, "--keep %q: want here or source", req.Keep)
	case len(imports.ClosedTopics(st, req.Name)) == 0:
		return imports.Refuse("all groups have moved with their topics; vtopctl group offsets reset changes a position",
			"the import has no closed topics")
	}
	return nil
}

// decide proposes a command without obstacles. A dry run gets the same refusals from the state machine.
func (s *Service) decide(ctx context.Context, cmd fsm.Command, out *adminapi.ImportMove, dryRun bool) error {
	if out.DryRun = dryRun; len(out.Obstacles) > 0 && !out.Forced {
		return nil
	}
	if _, err := fsm.Encode(cmd); err != nil {
		return imports.Refuse("if it is too large, name fewer groups or --topics at a time", err.Error())
	}
	if dryRun {
		return try(s.cfg.Machine.State(), cmd)
	}
	_, err := s.propose(ctx, cmd)
	out.Done = err == nil
	return err
}

// try returns the first refusal that commands would get.
func try(st *fsm.State, commands ...fsm.Command) (err error) {
	_, outcomes := st.Apply(st.Index()+1, commands...)
	for _, out := range outcomes {
		for _, item := range out.Items {
			err = cmp.Or(err, item.Err())
		}
		err = cmp.Or(err, out.Err())
	}
	return err
}
