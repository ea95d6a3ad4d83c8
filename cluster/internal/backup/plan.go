package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// Request says what to restore. The zero value is the last complete point in the node's own store, with everything.
type Request struct {
	// From is the URL of a store. Cluster selects one of its clusters. Point or At selects the point: see archive.Choose.
	From    string
	Cluster vtop.ClusterID
	Point   string
	At      time.Time
	// Topic restores only one topic, named As if that is set, and with its committed offsets if Groups is true.
	Topic, As string
	Groups    bool
	// Undelete selects the last point of this cluster that has Topic.
	Undelete bool
}

// Plan is a restore that has not begun.
type Plan struct {
	Command fsm.BeginRestore
	// Point has only the topics to restore. Names are the names that they get.
	Point *archive.Point
	Names []string
	// Notes say what the restore does not bring back.
	Notes []string

	store objstore.Store
}

// ErrRefused marks an error in a Request.
var ErrRefused = errors.New("cannot restore")

func refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, fmt.Errorf(format, args...))
}

// Plan finds the point, checks that the store has its objects, and places its ranges. It changes nothing.
func (s *Service) Plan(ctx context.Context, req Request) (*Plan, error) {
	url := cmp.Or(req.From, s.URL)
	if url == "" {
		return nil, refusef("this node has no --store: name the backup's store with --from")
	}
	store, err := objstore.Open(url, s.Access)
	if err != nil {
		return nil, refusef("%w", err)
	}
	if err := s.CatchUp(ctx); err != nil {
		return nil, err
	}
	plan := &Plan{store: store}
	if req.Undelete {
		plan.Point, plan.Notes, err = s.findDeleted(ctx, store, req.Topic)
	} else {
		plan.Point, err = s.findPoint(ctx, store, req)
	}
	if err != nil {
		return nil, err
	}
	all := req.Topic == ""
	plan.Command = fsm.BeginRestore{NextProducerID: plan.Point.NextProducerID, Restore: fsm.Restore{
		ID: rand.Uint64() | 1, Store: url, Key: plan.Point.Key().String(), Groups: all || req.Groups, Settings: all,
		At: s.Clock.Now().UnixMilli(),
	}}
	if all {
		err = s.planCluster(plan)
	} else {
		err = plan.keepTopic(req)
	}
	if err != nil {
		return nil, err
	}
	if err := s.checkObjects(ctx, plan); err != nil {
		return nil, err
	}
	return plan, s.place(ctx, plan)
}

// checkObjects refuses a point that lacks an object, unless that is tiered: every other point would lack it too.
func (s *Service) checkObjects(ctx context.Context, plan *Plan) error {
	lost, err := plan.Point.CheckSizes(ctx, plan.store)
	if lost != nil {
		plan.Notes = append(plan.Notes, fmt.Sprintf("some tiered records cannot be read, and consumers stop there: %v", lost))
	}
	for _, r := range plan.Point.Ranges() {
		if len(r.Tier) == 0 {
			continue
		}
		note := "tiered records are read from the backup while they are copied; keep it while vtopctl store status names it"
		if s.store == nil {
			note = "tiered records are read from the backup; keep it until the nodes have a --store, and have copied them"
		}
		plan.Notes = append(plan.Notes, note)
		break
	}
	return err
}

func (s *Service) findPoint(ctx context.Context, store objstore.Store, req Request) (*archive.Point, error) {
	if req.Topic != "" && req.From == "" && req.Cluster.IsZero() && req.Point == "" {
		req.Cluster = s.cluster()
	}
	keys, err := archive.ListPoints(ctx, store, req.Cluster)
	if err != nil {
		return nil, err
	}
	key, err := archive.Choose(keys, req.Point, req.At)
	if err != nil {
		return nil, refusef("%w", err)
	}
	return archive.ReadPoint(ctx, store, key)
}

// findDeleted returns the newest point that has a topic of that name which no longer exists.
func (s *Service) findDeleted(ctx context.Context, store objstore.Store,
	name string) (*archive.Point, []string, error) {
	st := s.Machine.State()
	for i, kept := range slices.Backward(st.Backups().Points) {
		p, err := archive.ReadPoint(ctx, store, archive.KeyOf(s.cluster(), kept))
		if errors.Is(err, objstore.ErrNotFound) && len(kept.Deleted) == 0 {
			continue // it has just expired
		} else if err != nil {
			return nil, nil, err
		}
		if !slices.ContainsFunc(p.Contents, func(t archive.Topic) bool {
			_, exists := st.Topic(t.ID)
			return t.Name == name && !exists
		}) {
			continue
		}
		var notes []string
		if !slices.Contains(kept.Deleted, name) {
			notes = append(notes, "the topic was deleted without a last backup: records after this point are lost")
		}
		for _, older := range slices.Backward(st.Backups().Points[:i]) {
			if slices.Contains(older.Deleted, name) {
				return p, append(notes, fmt.Sprintf("an earlier topic of this name was deleted too: vtopctl restore --topic "+
					"%s --as NAME --point %s brings that back", name, archive.KeyOf(s.cluster(), older).Name())), nil
			}
		}
		return p, notes, nil
	}
	return nil, nil, refusef("no backup has a deleted topic %q", name)
}

// planCluster prepares to restore everything. The cluster may have started its own audit topic already.
func (s *Service) planCluster(plan *Plan) error {
	st, p := s.Machine.State(), plan.Point
	for t := range st.Topics() {
		if t.Name != audit.Topic {
			return refusef("the cluster is not empty: it has topic %q. Use a new cluster, or restore one topic with --topic",
				t.Name)
		}
	}
	for _, t := range p.Contents {
		name := t.Name
		if name == audit.Topic {
			name += "." + p.Cluster.String()[:8]
			plan.Notes = append(plan.Notes, fmt.Sprintf("topic %s is restored as %s", t.Name, name))
		}
		plan.Names = append(plan.Names, name)
	}
	for _, name := range p.Purged {
		plan.Notes = append(plan.Notes, fmt.Sprintf("topic %s was purged from the backups", name))
	}
	switch {
	case len(p.Users) == 0:
	case len(p.Credentials) == 0 || s.Key == nil:
		plan.Notes = append(plan.Notes, fmt.Sprintf("users are not restored, because both clusters need "+
			"--backup-key-file; create them again: %q", p.Users))
	default:
		if _, err := p.OpenUsers(s.Key); err != nil {
			return refusef("%w", err)
		}
	}
	return nil
}

func (plan *Plan) keepTopic(req Request) error {
	p := plan.Point
	p.Contents = slices.DeleteFunc(p.Contents, func(t archive.Topic) bool { return t.Name != req.Topic })
	if len(p.Contents) == 0 {
		return refusef("point %s has no topic %q: choose another with --at or --point", p.Key().Name(), req.Topic)
	}
	plan.Names = []string{cmp.Or(req.As, req.Topic)}
	return nil
}

// place chooses the ids and the nodes. A topic keeps its id if it keeps its name and this cluster has never used it.
func (s *Service) place(ctx context.Context, plan *Plan) error {
	st, r := s.Machine.State(), &plan.Command.Restore
	ranges := map[int32]int{}
	for _, t := range plan.Point.Contents {
		ranges[t.Factor] += len(t.Ranges)
	}
	placed := map[int32][][]vtop.NodeName{}
	for factor, count := range ranges { // together, because the placement cannot see the topics yet
		var err error
		if placed[factor], err = s.Place(ctx, count, int(factor)); err != nil {
			return err
		}
		if count > 0 && len(placed[factor][0]) < int(factor) {
			plan.Notes = append(plan.Notes, fmt.Sprintf("ranges begin with %d of %d replicas, and get the others once more "+
				"nodes are alive", len(placed[factor][0]), factor))
		}
	}
	totals := map[vtop.NodeName]int64{}
	for i, t := range plan.Point.Contents {
		out := fsm.RestoredTopic{Source: t.ID, ID: t.ID, Name: plan.Names[i], Ranges: placed[t.Factor][:len(t.Ranges)]}
		placed[t.Factor] = placed[t.Factor][len(t.Ranges):]
		if _, exists := st.TopicByName(out.Name); exists {
			return refusef("topic %q exists: choose another name with --as", out.Name)
		}
		if _, exists := st.Topic(t.ID); exists || st.Deleted(t.ID) || out.Name != t.Name {
			out.ID = vtop.NewUUID()
		}
		for index, nodes := range out.Ranges {
			if why := t.Ranges[index].Stale; why != "" {
				plan.Notes = append(plan.Notes, fmt.Sprintf("%s/%d is older than the point: %s", t.Name, index, why))
			}
			for _, node := range nodes {
				totals[node] += t.Ranges[index].Bytes()
			}
		}
		r.Topics = append(r.Topics, out)
	}
	slices.SortFunc(r.Topics, func(a, b fsm.RestoredTopic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	for _, node := range slices.Sorted(maps.Keys(totals)) {
		r.Nodes = append(r.Nodes, fsm.RestoreNode{Name: node, Total: totals[node]})
	}
	_, outcomes := st.Apply(st.Index()+1, &plan.Command)
	return outcomes[0].Err()
}
