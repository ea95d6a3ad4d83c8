package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// ErrNoPurge marks the refusal of a purge.
var ErrNoPurge = errors.New("cannot purge")

// Purge removes all deleted topics with a name from all points, and deletes their objects, which are dead then. If it
// is interrupted, a repeat or a sweep deletes the rest.
func (s *Service) Purge(ctx context.Context, name string) (total Deleted, _ error) {
	purges, st, err := s.findPurges(ctx, name)
	for err == nil && len(hiddenAs(st, name)) > 0 { // only after the checks, because a refused purge changes nothing
		for _, t := range hiddenAs(st, name) {
			if err := s.Commit(ctx, &fsm.DropTopic{ID: t.ID, Deletion: t.Deletion.Index}); err != nil {
				return total, fmt.Errorf("remove %s: %w", t.Name, err)
			}
		}
		purges, st, err = s.findPurges(ctx, name)
	}
	if err == nil {
		err = s.writePurges(ctx, purges, name)
	}
	if err != nil {
		return total, err
	}
	var all deletion
	for _, purge := range purges {
		d, err := s.deletePurged(ctx, st, purge)
		all = deletion{Deleted{all.Objects + d.Objects, all.Bytes + d.Bytes}, append(all.left, d.left...),
			cmp.Or(all.lock, d.lock), cmp.Or(all.failure, err, d.failure)}
	}
	switch {
	case all.failure != nil:
		return all.Deleted, fmt.Errorf("some objects are left, so purge again: %w", all.failure)
	case all.lock != nil:
		return all.Deleted, fmt.Errorf("the points no longer have %q, but the store keeps %s of it. vtop deletes the rest "+
			"once the lock has ended: %w", name, phrase.Counted(len(all.left), "object"), all.lock)
	}
	return all.Deleted, nil
}

// deletePurged deletes the objects of a purged topic. It then lists them again, because a deletion has an empty answer,
// which a proxy can give too.
func (s *Service) deletePurged(ctx context.Context, st *fsm.State, purge archive.Purge) (deletion, error) {
	folder, deleted := archive.TopicFolder(s.Cluster(), purge.Topic), map[string]bool{}
	d, err := deleteWhere(ctx, s.Store, folder, func(key string) bool {
		deleted[key] = dead(st, nil, []archive.Purge{purge}, key)
		return deleted[key]
	})
	if err != nil || len(d.left) > 0 {
		return d, err
	}
	err = s.Store.List(ctx, folder, func(e objstore.Entry) {
		if deleted[e.Key] {
			d.failure = stillListed(e.Key)
		}
	})
	return d, err
}

// writePurges stores purges, and then looks for restores again. A restore reads the purges after it has begun, so
// one of the two always sees the other.
func (s *Service) writePurges(ctx context.Context, purges map[vtop.TopicID]archive.Purge, name string) error {
	earlier, err := archive.ListPurges(ctx, s.Store, s.Cluster())
	if err != nil {
		return err
	}
	for id, purge := range purges {
		for slices.Contains(earlier, purge) { // a point may have outlived that one
			purge.Index++
		}
		if purges[id] = purge; err == nil {
			err = purge.Write(ctx, s.Store)
		}
	}
	if err == nil {
		err = s.findWritten(ctx, purges)
	}
	if err = cmp.Or(err, s.CatchUp(ctx)); err == nil && lends(s.Machine.State(), purges) {
		return fmt.Errorf("the points no longer have %q, but a restore has begun meanwhile and may need its objects. Purge "+
			"again when vtopctl status mentions neither a restore nor a copy of tiered records", name)
	}
	return err
}

// findWritten returns an error unless the store lists the purges. Without them, the deletions would break the points.
func (s *Service) findWritten(ctx context.Context, purges map[vtop.TopicID]archive.Purge) error {
	listed, err := archive.ListPurges(ctx, s.Store, s.Cluster())
	for _, purge := range purges {
		if err == nil && !slices.Contains(listed, purge) {
			err = fmt.Errorf("the store does not list the new object %s, so nothing was deleted: purge again", purge)
		}
	}
	return err
}

// outlive exempts a new point from the purges of its topics that were in the store before it began. Those are from
// another history, whose Raft indexes can be above this one's.
func outlive(p *archive.Point, earlier []archive.Purge, level fsm.Level) {
	for _, purge := range earlier {
		i := slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.ID == purge.Topic })
		if i < 0 || purge.Index < p.Index {
			continue
		}
		err := feature.Require(feature.OutlivedPurges, level, "a backup of a topic that was purged before a recovery")
		if err == nil {
			p.Outlived = append(p.Outlived, purge)
			continue
		}
		for j := range p.Contents[i].Ranges {
			p.Contents[i].Ranges[j].Stale = err.Error()
		}
	}
}

// findPurges plans the purges in a state that agrees with the store.
func (s *Service) findPurges(ctx context.Context, name string) (map[vtop.TopicID]archive.Purge, *fsm.State, error) {
	keys, st, disagreement, err := s.listBetween(ctx)
	if err != nil {
		return nil, nil, err
	} else if disagreement != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNoPurge, disagreement)
	}
	points, err := archive.ReadSummaries(ctx, s.Store, keys)
	if archive.Lost(err) {
		return nil, nil, fmt.Errorf("%w: %w. Delete that point, run vtopctl store claim, and purge again", ErrNoPurge, err)
	} else if err != nil {
		return nil, nil, err
	}
	purges, err := s.planPurges(st, points, name)
	if err == nil && st.Restore() != nil {
		err = s.checkDeletedBorrowers(ctx, st, keys, purges)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNoPurge, err)
	}
	return purges, st, nil
}

// planPurges returns one purge for each deleted topic with a name.
func (s *Service) planPurges(st *fsm.State, points []*archive.Summary,
	name string) (map[vtop.TopicID]archive.Purge, error) {
	purges := map[vtop.TopicID]archive.Purge{}
	var doubt time.Duration
	for _, p := range points {
		for stored, id := range p.Names {
			former, _ := fsm.FormerName(stored)
			if _, exists := st.ReadableTopic(id); former != name || exists {
				continue
			}
			doubt = max(doubt, s.untilSureOf(p.At))
			index := max(st.Index(), p.Index, purges[id].Index) // a claimed point can have any index
			purges[id] = archive.Purge{Cluster: p.Cluster, Topic: id, Index: index}
		}
	}
	for _, t := range st.DeletedTopics(name) { // a failed or running attempt may have uploaded a topic that no point has
		if _, planned := purges[t.Topic]; !planned {
			purges[t.Topic], doubt = archive.Purge{Cluster: s.Cluster(), Topic: t.Topic, Index: st.Index()},
				max(doubt, s.untilSureOf(st.Cluster().CreatedAt))
		}
	}
	switch _, exists := st.TopicByName(name); {
	case lends(st, purges):
		return nil, fmt.Errorf("a restored topic still needs the objects of %q. Try again when vtopctl status mentions "+
			"neither a restore nor a copy of tiered records", name)
	case doubt > 0:
		return nil, fmt.Errorf("node %s has started recently, so it cannot know yet whether a copy of this cluster needs "+
			"the topic. Try again in %s; or if no copy exists, run vtopctl store claim", s.Self, doubt.Round(time.Second))
	case len(purges) > 0:
		return purges, nil
	case exists:
		return nil, fmt.Errorf("topic %q exists; delete it first", name)
	}
	return nil, fmt.Errorf("no backup has a topic %q", name)
}
