package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

// The Raft leader searches every searchEvery, searchAgain after a failure, and searchAsked for an operator who waits.
const searchEvery, searchAgain, searchAsked = 30 * time.Second, 5 * time.Second, time.Second

// search keeps the topics of an import in line with the source, while this node is the Raft leader.
type search struct {
	job *job
	// last is nil unless this node has searched as the present leader.
	last atomic.Pointer[searched]
}

// searched is the result of one search.
type searched struct {
	// routing is the RoutingIndex from before. It changes when a topic is deleted, which is then copied again.
	routing   uint64
	began, at time.Time
	// outdated is set if an operator waits for a later search.
	outdated atomic.Bool
	failures []failure
	// failing says since when each subject of failures has had one.
	failing map[string]time.Time
}

func (s *search) run(ctx context.Context) {
	for range wait.Ticks(ctx, routeEvery) {
		last, routing := cmp.Or(s.last.Load(), &searched{}), s.job.state().RoutingIndex()
		if age := time.Since(last.at); !s.job.service.cfg.Leads() {
			s.last.Store(nil)
		} else if routing != last.routing || age > searchEvery || age > searchAgain && len(last.failures) > 0 ||
			age > searchAsked && last.outdated.Load() {
			began := time.Now()
			next := last.next(routing, s.once(ctx), time.Now())
			next.began = began
			s.last.Store(next)
		}
	}
}

func (s *searched) next(routing uint64, failures []failure, now time.Time) *searched {
	next := &searched{routing: routing, at: now, failures: failures, failing: map[string]time.Time{}}
	for _, f := range failures {
		next.failing[f.subject] = cmp.Or(s.failing[f.subject], now)
	}
	return next
}

// problems returns the failures that have lasted. complete is false if a topic may be missing that they omit.
func (s *searched) problems(routing uint64) (lasting []failure, complete bool) {
	lasting = slices.DeleteFunc(slices.Clone(s.failures), func(f failure) bool {
		return s.at.Sub(s.failing[f.subject]) < errorGrace
	})
	return lasting, routing == s.routing && len(lasting) == len(s.failures)
}

func (s *search) once(ctx context.Context) (failures []failure) {
	j := s.job
	if st := j.state(); st.Moves().Of(j.Name).FinishedAt != 0 && len(imports.ClosedTopics(st, j.Name)) == 0 {
		return nil
	}
	meta, err := j.client.Metadata(ctx)
	var found []match
	if err = cmp.Or(err, meta.CheckCluster(j.Cluster)); err == nil {
		found, err = matchTopics(ctx, j.client, meta, j.state(), j.Import)
	}
	if err != nil {
		return []failure{{"the search for new topics", err}}
	}
	for _, m := range found {
		if m.err == nil && ctx.Err() == nil {
			m.err = s.update(ctx, m)
		}
		if m.err != nil {
			failures = append(failures, failure{m.Name, m.err})
		}
	}
	return failures
}

// match is a topic of the source that an import copies, unless err is set.
type match struct {
	imports.SourceTopic
	settings map[string]string
	// here is nil until the topic is created.
	here *fsm.Topic
	err  error
}

// matchTopics returns the selected topics that were not opened, and those from an earlier selection, by name.
func matchTopics(ctx context.Context, client *imports.Source, meta imports.SourceMetadata, st *fsm.State,
	i *fsm.Import) (found []match, _ error) {
	selection, err := imports.Select(i.Topics, i.Exclude)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(meta.Topics)), func(name string) bool {
		here, exists := st.TopicByName(name)
		selected := selection.Has(name) && st.Moves().Of(i.Name).Opened[name].ID.IsZero()
		return meta.Topics[name].Internal || !selected && (!exists || here.ImportName() != i.Name)
	})
	described, err := client.Settings(ctx, names, imports.Described)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		m := match{SourceTopic: meta.Topics[name]}
		m.here, _ = st.TopicByName(name)
		if m.settings, err = imports.SourceSettings(described[name].Values); err != nil {
			err = imports.Refuse("change the setting at the source, or leave the topic out with --exclude", err.Error())
		}
		m.err = cmp.Or(m.Err, m.checkName(i), described[name].Err, err)
		found = append(found, m)
	}
	return found, nil
}

// checkName refuses a topic whose name is taken by anything but its own copy.
func (m match) checkName(i *fsm.Import) error {
	if m.here == nil {
		return nil
	}
	const leaveOut = "leave it out with vtopctl import start --exclude"
	switch from := m.here.Source; {
	case from == nil || from.Cluster != i.Cluster || from.Name != m.Name:
		return imports.Refuse(leaveOut+", or delete it in this cluster", "this cluster has another topic with that name")
	case from.Import != "" && from.Import != i.Name:
		return imports.Refuse(leaveOut, fmt.Sprintf("import %s copies the topic already", from.Import))
	default:
		return m.CheckID(from.ID)
	}
}

// update creates or changes the copy of a topic, if necessary.
func (s *search) update(ctx context.Context, m match) (err error) {
	cmd := m.command(s.job.state(), s.job.Import)
	added := len(m.Leaders) - int(cmd.Expected)
	if added > fsm.MaxRangesPerTopic {
		return failedHere("create the topic", fmt.Errorf("it has more than %d partitions", fsm.MaxRangesPerTopic))
	} else if added > 0 {
		cmd.Ranges, cmd.Factor, err = s.job.service.cfg.Place(ctx, added, cmd.Factor)
	} else if len(cmd.Set) == 0 && m.here.Source.Import != "" && m.here.Source.ID == m.ID {
		return nil
	}
	if err == nil {
		_, err = s.job.service.propose(ctx, cmd)
	}
	if err != nil {
		return failedHere("create or update the topic", err)
	}
	s.job.service.cfg.Log.Info("copied a topic's ranges and settings", "import", s.job.Name, "topic", m.Name,
		"ranges", len(m.Leaders), "settings", cmd.Set)
	return nil
}

// command lacks only the new ranges. A new topic keeps its id if it can, for clients that remember it.
func (m match) command(st *fsm.State, i *fsm.Import) *fsm.ImportTopic {
	cmd := &fsm.ImportTopic{ID: m.ID, Factor: i.Factor, At: time.Now().UnixMilli(),
		Source: fsm.TopicSource{Import: i.Name, Cluster: i.Cluster, Name: m.Name, ID: m.ID, Settings: m.settings}}
	for _, l := range m.Leaders {
		cmd.SourceEpoch = max(cmd.SourceEpoch, vtop.Epoch(l.Epoch))
	}
	if m.here != nil {
		cmd.ID, cmd.Expected = m.here.ID, m.here.Ranges
		cmd.Set = imports.ChangedSettings(m.here.Source.Settings, m.settings)
		cmd.Set = defaults.Fitted(st.DefaultsOf(m.here.Name), m.here.Config, cmd.Set)
		if first, ok := st.Range(vtop.Range{Topic: cmd.ID}); ok {
			cmd.Factor = first.Factor
		}
		return cmd
	}
	if _, taken := st.Topic(m.ID); taken || m.ID.IsZero() || st.Deleted(m.ID) {
		cmd.ID = vtop.NewUUID()
	}
	cmd.Set = imports.InitialSettings(m.settings, st.DefaultsOf(m.Name))
	cmd.Set = defaults.Fitted(st.DefaultsOf(m.Name), nil, cmd.Set)
	return cmd
}
