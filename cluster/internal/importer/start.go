package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/registrytopic"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// connect returns a client of a source, and all its topics.
func (s *Service) connect(ctx context.Context,
	from adminapi.ImportSource) (*imports.Source, imports.SourceMetadata, error) {
	if len(from.From) == 0 { // the library would choose one
		return nil, imports.SourceMetadata{}, adminapi.Errorf(adminapi.CodeInvalid, "--from is empty: want HOST:PORT")
	}
	login, err := s.login(from.Login)
	if err != nil {
		return nil, imports.SourceMetadata{}, err
	}
	client, err := imports.NewSource(from.From, login.Options())
	if err != nil {
		return nil, imports.SourceMetadata{}, adminapi.Errorf(adminapi.CodeInvalid, "--from: %v", err)
	}
	meta, err := client.Metadata(ctx)
	if meta.Cluster == s.cfg.Machine.State().Cluster().ID.String() {
		err = imports.Refuse("--from takes the source, and --endpoint the cluster that gets the copy",
			"the addresses belong to this cluster")
	}
	if err != nil {
		client.Close()
		return nil, meta, imports.Explain(err)
	}
	return client, meta, nil
}

// Probe returns the id of the cluster that this node finds at some addresses.
func (s *Service) Probe(ctx context.Context, from adminapi.ImportSource) (cluster string, _ error) {
	client, meta, err := s.connect(ctx, from)
	if err == nil {
		client.Close()
	}
	return meta.Cluster, err
}

// Probes has the results of Probe on all nodes of the cluster. Self has made the plan.
type Probes struct {
	Self  vtop.NodeName
	Nodes []vtop.NodeName
	Found map[vtop.NodeName]string
	Errs  map[vtop.NodeName]error
}

// Check refuses a source that a node cannot use, because any node may come to lead a range. It adds notes to out.
func (p Probes) Check(replicas int, out *adminapi.ImportStart) error {
	for _, node := range p.Nodes {
		switch refusal, ok := errors.AsType[*adminapi.Error](p.Errs[node]); {
		case ok && refusal.Code == adminapi.CodeConflict:
			return adminapi.Errorf(refusal.Code, "node %s: %s", node, refusal.Message).WithHint("%s", refusal.Hint)
		case p.Errs[node] != nil:
			out.Notes = append(out.Notes, fmt.Sprintf("node %s did not answer, so its access to the source is unknown", node))
		case p.Found[node] != out.SourceCluster:
			return adminapi.Errorf(adminapi.CodeConflict, "node %s finds cluster %s at these addresses, and node %s cluster %s",
				node, p.Found[node], p.Self, out.SourceCluster).WithHint("give addresses of one cluster that all nodes can use")
		}
	}
	if replicas > len(p.Nodes) {
		out.Notes = append(out.Notes, fmt.Sprintf("the topics have %d of %d replicas until more nodes join", len(p.Nodes),
			replicas))
	}
	return nil
}

// Plan checks a request against both clusters, and returns the command that starts it. A new import is refused if any
// of its topics cannot be copied. For a running one that is only a note, so that its settings can always be corrected.
func (s *Service) Plan(ctx context.Context,
	req adminapi.ImportRequest) (*fsm.StartImport, *adminapi.ImportStart, error) {
	st := s.cfg.Machine.State()
	if err := feature.Require(feature.Imports, st.Cluster().Level, "an import"); err != nil {
		return nil, nil, imports.Refuse("", err.Error())
	}
	selection, err := imports.Select(req.Topics, req.Exclude)
	if err = cmp.Or(checkRequest(req), err); err != nil {
		return nil, nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	client, meta, err := s.connect(ctx, req.ImportSource)
	if err != nil {
		return nil, nil, err
	}
	defer client.Close()
	cmd := &fsm.StartImport{Import: fsm.Import{Name: req.Name, Cluster: meta.Cluster, Brokers: req.From, Login: req.Login,
		Topics: req.Topics, Exclude: req.Exclude, Factor: int32(req.Replicas), Rate: req.MaxRate, SkipMissed: req.SkipMissed,
		NextProducerID: imports.NextProducerID(st.Cluster().ID), StartedAt: time.Now().UnixMilli()}}
	if err := try(st, cmd); err != nil {
		return nil, nil, err
	}
	p := plan{st: st, selection: selection, meta: meta, out: &adminapi.ImportStart{Name: req.Name,
		SourceCluster: meta.Cluster, DryRun: req.DryRun, NewTopics: []string{}, ContinuedTopics: []string{},
		Notes: []string{}}}
	if err := p.find(ctx, client, &cmd.Import); err != nil {
		return nil, nil, imports.Explain(err)
	}
	err = p.describe()
	cmd.Resume = st.Moves().Of(req.Name).FinishedAt != 0 && len(p.found) > 0
	return cmd, p.out, err
}

func checkRequest(req adminapi.ImportRequest) error {
	switch {
	case input.CheckTopic(req.Name, false) != nil:
		return fmt.Errorf("import %q: want a name of letters, digits, dots, dashes and underscores", req.Name)
	case req.Replicas < 0 || req.Replicas > fsm.MaxReplicas:
		return fmt.Errorf("--replicas %d: want 1 to %d", req.Replicas, fsm.MaxReplicas)
	}
	return nil
}

// plan is one run of Plan.
type plan struct {
	st        *fsm.State
	selection imports.Selection
	meta      imports.SourceMetadata
	found     []match
	out       *adminapi.ImportStart
}

func (p *plan) note(text string) { p.out.Notes = append(p.out.Notes, text) }

func (p *plan) find(ctx context.Context, client *imports.Source, i *fsm.Import) (err error) {
	if p.found, err = matchTopics(ctx, client, p.meta, p.st, i); err != nil {
		return err
	}
	return p.tryFetch(ctx, client)
}

// tryFetch finds the topics that the login may see, but not read. Any broker checks that, before it looks at an offset.
func (p *plan) tryFetch(ctx context.Context, client *imports.Source) (err error) {
	var positions []imports.FetchPosition
	for _, m := range p.found {
		positions = append(positions, imports.FetchPosition{Offset: math.MaxInt64, LastEpoch: -1,
			SourcePartition: imports.SourcePartition{Topic: m.Name, ID: m.ID, Leader: imports.SourceLeader{Epoch: -1}}})
	}
	var got imports.Fetched
	for _, broker := range p.meta.Brokers[:min(len(p.meta.Brokers), 3)] { // one may have just failed
		if got, err = client.Fetch(ctx, broker, positions, imports.FetchLimits{Bytes: 1, PartitionBytes: 1}); err == nil {
			break
		}
	}
	for i, part := range got.Parts {
		if part != nil && errors.Is(kerr.ErrorForCode(part.ErrorCode), kerr.TopicAuthorizationFailed) {
			p.found[i].err = kerr.TopicAuthorizationFailed
		}
	}
	if !got.ChecksEpochs || slices.ContainsFunc(p.found, func(m match) bool { return m.ID.IsZero() }) {
		p.note("the source's protocol is older than Kafka 2.8, so the import may not notice if it loses records or " +
			"creates a topic again: run vtopctl import verify")
	}
	return err
}

// sortOut lists the topics in the result, and returns those that cannot be copied.
func (p *plan) sortOut() (failures []failure) {
	for _, pattern := range p.selection.Unused(slices.Collect(maps.Keys(p.meta.Topics))) {
		failures = append(failures, failure{"--topics " + pattern, errNoMatch})
	}
	var earlier, hasty []string
	for _, m := range p.found {
		switch {
		case m.err != nil:
			failures = append(failures, failure{m.Name, m.err})
			continue
		case m.here == nil:
			p.out.NewTopics = append(p.out.NewTopics, m.Name)
		default:
			p.out.ContinuedTopics = append(p.out.ContinuedTopics, m.Name)
		}
		if m.Name == registrytopic.Name {
			p.note(registrytopic.DuringImport)
		}
		if cfg := topicconfig.Parse(m.settings); cfg.Compact && cfg.DeleteRetention < time.Hour {
			hasty = append(hasty, m.Name)
		}
		if p.out.Ranges += len(m.Leaders); !p.selection.Has(m.Name) {
			earlier = append(earlier, m.Name)
		}
	}
	if len(hasty) > 0 {
		p.note("a compacted copy can stop permanently if it is behind for longer than delete.retention.ms. That is less " +
			"than an hour for " + phrase.SomeOf(hasty) + ": raise it at the source")
	}
	if len(earlier) > 0 {
		p.note("topics that are no longer selected are copied until you delete them here: " + phrase.SomeOf(earlier))
	}
	opened := slices.DeleteFunc(slices.Sorted(maps.Keys(p.st.Moves().Of(p.out.Name).Opened)),
		func(name string) bool { return !p.selection.Has(name) })
	if len(opened) > 0 {
		p.note("topics that have had their cut-over are not copied again: " + phrase.SomeOf(opened) + ". For that, " +
			"cancel the import and delete them here")
	} else if len(p.found)+len(failures) == 0 {
		failures = []failure{{"--topics", imports.Refuse("change --topics or --exclude",
			"all topics that match are excluded or internal")}}
	}
	return failures
}

func (p *plan) describe() error {
	_, running := p.st.Import(p.out.Name)
	for _, r := range reasonsOf(p.sortOut()) {
		if !running {
			return imports.Refuse(r.Hint, r.Subject+": "+r.Message)
		}
		p.note(r.Subject + ": " + r.Message + "; " + r.Hint)
	}
	return nil
}

var errNoMatch = imports.Refuse("a pattern must match the complete name, as in 'orders-.*'. The source also hides the "+
	"topics for which the login's user lacks Read", "the source lists no such topic")

// Cancel ends an import, and returns its topics.
func (s *Service) Cancel(ctx context.Context, name string) (topics []string, err error) {
	st := s.cfg.Machine.State()
	if _, err := findImport(st, name); err != nil {
		return nil, err
	}
	for t := range st.Topics() {
		if t.ImportName() == name {
			topics = append(topics, t.Name)
		}
	}
	_, err = s.propose(ctx, &fsm.CancelImport{Name: name})
	return topics, err
}
