package importer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// openTime is how long Finish waits for the first leaders of the opened ranges.
const openTime = 8 * time.Second

// Finish opens copies, unless the result has obstacles. progress asks all nodes about the import, and makes the Raft
// leader search the source again.
func (s *Service) Finish(ctx context.Context, req adminapi.FinishRequest,
	progress func() []adminapi.ImportedTopic) (*adminapi.ImportMove, error) {
	f := &finish{Service: s, req: req, imported: &fsm.Import{}}
	st := s.cfg.Machine.State()
	if err := cmp.Or(requireMoves(st), f.parse(st)); err != nil {
		return nil, err
	}
	if f.isDone(st) {
		return imports.Finished(st, req), nil
	}
	reported := progress()
	var before, now *imports.View
	client, err := s.reach(ctx, f.imported)
	if err == nil {
		defer client.Close()
		before, now, err = viewTwice(ctx, client, imports.QueryOf(st, f.imported), func(first *imports.View) {
			reported = progress()
			f.checkTopics(ctx, client, first.SourceMetadata)
		})
	}
	if st = s.cfg.Machine.State(); err != nil {
		f.failures = []failure{{"the import", err}}
	}
	if f.isDone(st) {
		return imports.Finished(st, req), nil
	}
	check := imports.NewCutover(st, f.imported, f.topics(st), before, now)
	for _, failed := range f.failures {
		check.Refuse(failed.subject, failed.err)
	}
	cmd, out := check.Finish(req, reported, time.Now())
	out.Notes = append(out.Notes, f.notes...)
	if err := s.decide(ctx, cmd, out, req.DryRun); err != nil || !out.Done {
		return out, err
	}
	for _, t := range out.Topics {
		s.cfg.Log.Info("opened an imported topic", "import", req.Import, "topic", t.Name, "forced", req.Force)
	}
	f.awaitLeaders(ctx, cmd, out)
	return out, nil
}

// finish is one run of Finish.
type finish struct {
	*Service
	req       adminapi.FinishRequest
	imported  *fsm.Import
	selection imports.Selection
	failures  []failure
	notes     []adminapi.Reason
}

func (f *finish) parse(st *fsm.State) (err error) {
	if f.selection, err = imports.Select(cmp.Or(f.req.Topics, ".*"), ""); err != nil {
		return adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	if f.req.Import == "" && (f.req.Topics == "" || !f.req.Force) {
		return adminapi.Errorf(adminapi.CodeInvalid, "name an import; copies without one need --topics and --force").
			WithHint("vtopctl import status lists both")
	} else if f.req.Import != "" {
		f.imported, err = findImport(st, f.req.Import)
	}
	names := slices.Collect(maps.Keys(st.Moves().Of(f.req.Import).Opened))
	for _, t := range f.topics(st) {
		names = append(names, t.Name)
	}
	if unused := f.selection.Unused(names); err == nil && len(unused) > 0 {
		return imports.Refuse("vtopctl import status lists the copies, and their imports",
			"no copy matches "+phrase.SomeOf(unused))
	}
	return err
}

func (f *finish) topics(st *fsm.State) []*fsm.Topic {
	return slices.DeleteFunc(imports.ClosedTopics(st, f.req.Import),
		func(t *fsm.Topic) bool { return !f.selection.Has(t.Name) })
}

// isDone reports whether an earlier request has done everything. Its answer may have been lost.
func (f *finish) isDone(st *fsm.State) bool {
	move := st.Moves().Of(f.req.Import)
	if slices.ContainsFunc(f.req.IgnoreGroups, func(id string) bool { return !slices.Contains(move.Ignored, id) }) {
		return false
	}
	return len(f.topics(st)) == 0 && len(move.Opened) > 0 && (f.req.Topics != "" || move.FinishedAt != 0)
}

// checkTopics finds what a view does not show: changed or different settings, and topics that the login may not see.
func (f *finish) checkTopics(ctx context.Context, client *imports.Source, meta imports.SourceMetadata) {
	st := f.cfg.Machine.State()
	found, err := matchTopics(ctx, client, meta, st, f.imported)
	if err != nil {
		f.failures = append(f.failures, failure{"the import", err})
	}
	for _, m := range found {
		if m.err == nil && m.here != nil && len(m.command(st, f.imported).Set) > 0 {
			m.err = imports.Refuse("try again", "its new settings are not copied yet")
		}
		if m.err != nil && f.selection.Has(m.Name) {
			f.failures = append(f.failures, failure{m.Name, m.err})
		}
	}
	f.notes = f.differences(ctx, client, meta,
		slices.DeleteFunc(found, func(m match) bool { return m.err != nil || !f.selection.Has(m.Name) }))
	sizes, _ := client.Sizes(ctx) // some services don't offer the request
	selected := imports.Uncopied(st, f.imported, f.req.Topics, maps.Keys(sizes))
	f.failures = append(f.failures, hiddenTopics(meta, selected)...)
}

func hiddenTopics(meta imports.SourceMetadata, onDisks []string) (failures []failure) {
	for _, name := range onDisks {
		if _, listed := meta.Topics[name]; !listed {
			failures = append(failures, failure{name, imports.Refuse("at the source, allow the login's user Read and "+
				"DescribeConfigs on it, or leave it out with vtopctl import start --exclude",
				"the topic is selected, but the source hides it from the login")})
		}
	}
	return failures
}

// awaitLeaders lets an operator start producers that hardly retry.
func (f *finish) awaitLeaders(ctx context.Context, cmd *fsm.FinishImport, out *adminapi.ImportMove) {
	ctx, cancel := context.WithTimeout(ctx, openTime)
	defer cancel()
	waits := func(t fsm.TopicCutOver) bool {
		return slices.ContainsFunc(slices.Collect(f.cfg.Machine.State().RangesOfTopic(t.ID)),
			func(rg *fsm.Range) bool { return !rg.Started || rg.Copy.Version > 0 })
	}
	for slices.ContainsFunc(cmd.Topics, waits) {
		if wait.Sleep(ctx, gatherTime) != nil {
			out.Notes = append(out.Notes, adminapi.Reason{Subject: "this cluster", Message: "some ranges have no leader yet",
				Hint: "see vtopctl status"})
			return
		}
	}
}
