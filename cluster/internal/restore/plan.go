package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/registrytopic"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// skippedProducerIDs is far more than another cluster can have allocated since its point.
	// A random multiple is skipped, so that neither a recovery that loses the restore nor a copy allocates the same ids.
	skippedProducerIDs, maxSkips = 1_000_000_000, 1000
	// listTime limits the search for missing objects. The download finds the others.
	listTime = 20 * time.Second
	// settleTime limits the wait for a Raft leader, and for all nodes to be alive.
	settleTime = 5 * time.Second
)

// Begin plans a restore, and starts it unless the request is a dry run. If the same restore is running, it returns
// that.
//
// Errors: ErrRefused, *fsm.Refusal, the store's.
func (s *Service) Begin(ctx context.Context, req adminapi.RestoreRequest) (*adminapi.RestorePlan, error) {
	p, err := s.newPlanner(ctx, feature.Restore, req)
	if err != nil {
		return nil, err
	}
	var source vtop.ClusterID
	if req.Cluster != "" {
		if source, err = vtop.ParseUUID(req.Cluster); err != nil {
			return nil, refusef("--cluster: %w", err)
		}
	}
	if err := p.openStore(); err != nil {
		return nil, err
	}
	keys, err := archive.ListPoints(ctx, p.store, source)
	if err != nil {
		return nil, s.cannotRead(err)
	}
	if len(keys) == 0 {
		return nil, refusef("node %s: %w", s.Self, archive.NoPoint(p.out.Store, req.Cluster))
	}
	if err := newSearch(p, keys).run(ctx); err != nil {
		return nil, err
	}
	return p.begin(ctx)
}

// addNamed adds a topic that the request names.
func (p *planner) addNamed(t *archive.Topic, name string) error {
	if err := checkName(name, cmp.Or(p.req.As, name)); err != nil {
		return err
	}
	p.add(t, cmp.Or(p.req.As, name))
	p.noteDeletion(name)
	return nil
}

// checkName keeps other records out of the audit trail.
func checkName(from, to string) error {
	if to == audit.Topic && from != to {
		return refusef("%s is the audit trail: choose another name", to)
	}
	return nil
}

// noteDeletion points to undelete, which may have more than the chosen point.
func (p *planner) noteDeletion(name string) {
	if deleted := p.st.DeletedTopics(name); len(deleted) > 0 && p.point.Cluster == p.st.Cluster().ID {
		p.notef("a topic %s was deleted %s; vtopctl topic undelete brings back all that it had then", name,
			archive.TimeText(deleted[0].DeletedAt))
	}
}

// planner turns one request into fsm.BeginRestore.
type planner struct {
	*Service
	req   adminapi.RestoreRequest
	st    *fsm.State
	store objstore.Store
	point *archive.Point
	// topics are those to restore, in the order of out.Topics.
	topics []*archive.Topic
	out    *adminapi.RestorePlan
	// undeleted is the topic of an undelete, or nil. lacksGaps is set once the notes say that the level has no gaps.
	undeleted *fsm.Tombstone
	lacksGaps bool
}

func (s *Service) newPlanner(ctx context.Context, needs feature.Feature,
	req adminapi.RestoreRequest) (*planner, error) {
	if err := s.settle(ctx); err != nil {
		return nil, err
	}
	p := &planner{Service: s, req: req, st: s.Machine.State(),
		out: &adminapi.RestorePlan{Store: s.URL, Topics: []adminapi.RestoredTopic{}, Notes: []string{}}}
	if err := feature.Require(needs, p.st.Cluster().Level, needs.String()); err != nil {
		return nil, refusal{err}
	}
	return p, nil
}

// settle catches up with the metadata. It waits a moment for an election, and for nodes that have only just started.
func (s *Service) settle(ctx context.Context) error {
	for began := time.Now(); ; {
		err := s.CatchUp(ctx)
		st := s.Machine.State()
		if err == nil && len(s.Sites(st, false)) == len(s.Sites(st, true)) || time.Since(began) > settleTime {
			return err
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

func (p *planner) openStore() (err error) {
	if p.req.From != "" {
		at, err := objstore.Parse(p.req.From)
		if err != nil {
			return refusef("--from: %w", err)
		}
		p.out.Store = at.String()
	}
	p.store, err = p.open(p.out.Store)
	return err
}

func (p *planner) notef(format string, args ...any) {
	p.out.Notes = append(p.out.Notes, fmt.Sprintf(format, args...))
}

func (p *planner) add(t *archive.Topic, name string) {
	described := adminapi.RestoredTopic{Name: name, From: t.Name, Ranges: len(t.Ranges),
		Gap: p.getsGap(name, t.Source)}
	groups := map[string]bool{}
	for _, r := range t.Ranges {
		described.Offsets += r.Count(r.Start(), r.End())
		for _, o := range r.Objects {
			described.Bytes += o.Bytes
		}
		for _, o := range r.Offsets {
			groups[o.Group] = true
		}
		for _, s := range r.Shares {
			groups[s.Group] = true
		}
	}
	if bringsGroups(p.req) {
		described.Groups = len(groups)
	} else if len(groups) > 0 {
		p.notef("the groups' offsets for %s are left out; --groups restores them", t.Name)
		if slices.ContainsFunc(t.Ranges, func(r archive.Range) bool { return len(r.Shares) > 0 }) {
			p.notef("share groups will skip their unfinished records of %s, unless they begin at the earliest", t.Name)
		}
	}
	if !t.Complete() {
		p.notef("the point is partial: %s lacks records of that time, and its transactions may be torn", t.Name)
	}
	if name == registrytopic.Name {
		p.notef("%s", registrytopic.AfterRestore)
	}
	p.topics, p.out.Topics = append(p.topics, t), append(p.out.Topics, described)
}

// addAllTopics leaves out the deleted topics. The target may have an audit trail of its own.
func (p *planner) addAllTopics() {
	for i := range p.point.Contents {
		t := &p.point.Contents[i]
		if t.Deleted() {
			continue
		}
		name := t.Name
		if _, taken := p.st.TopicByName(name); taken && name == audit.Topic {
			name += "." + p.point.Cluster.String()
			p.notef("the cluster has an audit trail already, so the restored one is called %s", name)
		}
		p.add(t, name)
	}
}

func (p *planner) begin(ctx context.Context) (*adminapi.RestorePlan, error) {
	whole := len(p.req.Topics) == 0
	cmd := &fsm.BeginRestore{At: p.Clock.Now().UnixMilli(), RestorePlan: fsm.RestorePlan{
		ID: rand.Uint64() | 1, Store: p.out.Store, Source: p.point.Cluster, Point: p.point.Point, Cluster: whole,
		Offsets: bringsGroups(p.req), Set: p.req.Config, NextProducerID: p.point.NextProducerID,
		JoinSlices: feature.Enabled(feature.JoinedSlices, p.st.Cluster().Level),
	}}
	if p.isOtherHistory() {
		cmd.NextProducerID += skippedProducerIDs + rand.Int64N(maxSkips*skippedProducerIDs)
	}
	p.out.Point = new(p.point.Describe())
	if err := cmp.Or(p.checkLevel(), p.place(cmd), p.addSettings(cmd), p.planTopicSettings(cmd), p.planTiers()); err != nil {
		return nil, err
	}
	if running := p.st.Restore(); running.Running() && sameRestore(running.RestorePlan, cmd.RestorePlan) && !p.req.DryRun {
		p.out.ID = idText(running.ID)
		p.notef("this restore is running already")
		return p.out, nil
	}
	if _, trial := p.st.Apply(p.st.Index()+1, cmd); trial[0].Refusal != nil {
		return nil, p.explain(trial[0].Refusal)
	}
	for i, t := range p.topics {
		if err := imports.CheckRestorable(p.st, p.out.Topics[i].Name, t.Source); err != nil {
			return nil, refusal{err}
		}
	}
	if _, err := fsm.Encode(cmd); err != nil {
		return nil, refusef("the point has too many ranges for one restore, so restore some topics at a time: %w", err)
	}
	if err := p.checkObjects(ctx); err != nil {
		return nil, err
	}
	if err := p.checkProducers(ctx, p.store, p.st, p.point, p.topics); err != nil {
		return nil, err
	}
	if p.req.DryRun {
		return p.out, nil
	}
	p.out.ID = idText(cmd.ID)
	return p.out, p.Commit(ctx, cmd)
}

// isOtherHistory reports whether the point has something that this cluster never had, so that clients may have producer
// ids from after it. A copy of the cluster has the same id.
func (p *planner) isOtherHistory() bool {
	return p.point.Cluster != p.st.Cluster().ID || p.point.NextProducerID > p.st.NextProducerID() ||
		slices.ContainsFunc(p.topics, func(t *archive.Topic) bool {
			_, exists := p.st.Topic(t.ID)
			return !exists && !p.st.Deleted(t.ID)
		})
}

// noteUnknownPoint warns that the last point with the cluster's id need not be the cluster's.
func (p *planner) noteUnknownPoint() {
	switch b := p.st.Backups(); {
	case p.point.Cluster != p.st.Cluster().ID || b.Keeps(p.point.ID) || b.Open.ID == p.point.ID:
	case slices.Contains(b.Expired, p.point.ID):
		p.notef("the point has expired, but the store still has it")
	default:
		p.notef("the point has this cluster's id, but is not in its list: it may be of a copy, or from before a recovery")
	}
}

func idText(id uint64) string { return fmt.Sprintf("%016x", id) }

func sameRestore(a, b fsm.RestorePlan) bool {
	type origin struct {
		id  vtop.TopicID
		gap bool
	}
	names := func(plan fsm.RestorePlan) map[string]origin {
		from := map[string]origin{}
		for _, t := range plan.Topics {
			from[t.Name] = origin{t.From, t.Gap}
		}
		return from
	}
	return a.Point == b.Point && a.Cluster == b.Cluster && a.Offsets == b.Offsets && a.Users == b.Users &&
		maps.Equal(a.Set, b.Set) && maps.Equal(names(a), names(b))
}

func (p *planner) explain(r *fsm.Refusal) error {
	if r.Code == fsm.CodeTopicExists && len(p.req.Topics) > 0 {
		return refusef("%s. Nothing is overwritten: choose another name with --as", r.Message)
	}
	return r
}

func (p *planner) checkLevel() error {
	level := p.st.Cluster().Level
	if p.point.Level > level {
		return refusef("the point is of feature level %d, but the cluster is at %d: upgrade it first", p.point.Level, level)
	}
	if err := topicconfig.ValidateAt(uint32(level), p.req.Config, 0); err != nil {
		return refusal{err}
	}
	return nil
}

// place gives the topics their ids and nodes. A topic of another cluster keeps its id if it keeps its name.
func (p *planner) place(cmd *fsm.BeginRestore) error {
	sites, short := p.Sites(p.st, false), 0
	for i, t := range p.topics {
		described := &p.out.Topics[i]
		factor := cmp.Or(p.req.Replicas, int(t.Factor))
		described.Replicas = max(min(factor, len(sites)), 1)
		nodes, err := placement.Assign(sites, len(t.Ranges), described.Replicas)
		if err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
		addLoad(sites, nodes)
		id := t.ID
		if _, used := p.st.Topic(id); used || p.st.Deleted(id) || described.Name != t.Name ||
			cmd.Source == p.st.Cluster().ID {
			id = vtop.NewUUID()
		}
		cmd.Topics = append(cmd.Topics, fsm.RestoreTopic{From: t.ID, ID: id, Name: described.Name, Ranges: nodes,
			Factor: int32(factor), Gap: described.Gap})
		if cmd.Bytes += described.Bytes * int64(described.Replicas); described.Replicas < factor {
			short = max(short, factor)
		}
	}
	slices.SortFunc(cmd.Topics, func(a, b fsm.RestoreTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	if p.out.Bytes = cmd.Bytes; short > 0 {
		p.notef("topics keep their replication factor of up to %d, and get the missing replicas when nodes join; "+
			"--replicas lowers it", short)
	}
	return nil
}

func addLoad(sites []placement.Site, ranges [][]vtop.NodeName) {
	for _, nodes := range ranges {
		for i := range sites {
			if at := slices.Index(nodes, sites[i].Name); at >= 0 {
				sites[i].Replicas++
				sites[i].First += 1 - min(at, 1)
			}
		}
	}
}

// checkObjects looks for missing and truncated objects before anything is downloaded.
func (p *planner) checkObjects(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	err := p.findObjects(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		p.notef("the store was not listed within %s, so a missing object is found only by the download", listTime)
		return nil
	}
	return err
}

func (p *planner) findObjects(ctx context.Context) error {
	folder, stored := archive.SegmentsFolder(p.point.Cluster), archive.NewListing(p.store)
	if len(p.topics) == 1 {
		folder = archive.TopicFolder(p.point.Cluster, p.topics[0].ID)
	}
	if err := stored.List(ctx, folder); err != nil {
		return err
	}
	for _, t := range p.topics {
		for i, r := range t.Ranges {
			for _, o := range r.Objects {
				key := o.Key(p.point.Cluster, vtop.Range{Topic: t.ID, Index: int32(i)})
				if err := stored.Check(ctx, []archive.Place{{Key: key}}, o.StoredSize()); err != nil {
					return refusef("offsets %d to %d of %s/%d: %w. %s", o.Base, o.End-1, t.Name, i, err, brokenPointAdvice)
				}
			}
		}
		if err := p.checkTiered(ctx, stored, t); err != nil {
			return err
		}
	}
	return nil
}

const brokenPointAdvice = "Put the object back, or choose a point that vtopctl backup verify --deep finds intact"
