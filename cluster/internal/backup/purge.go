package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
)

// ErrNoPurge marks the refusal of a purge.
var ErrNoPurge = errors.New("cannot purge")

// Purge removes all deleted topics with a name from all points, and deletes their objects, which are dead then. If it
// is interrupted, a repeat or a sweep deletes the rest.
func (s *Service) Purge(ctx context.Context, name string) (total Deleted, _ error) {
	before := s.Machine.State().Backups()
	keys, err := archive.ListPoints(ctx, s.Store, s.cluster())
	if err = cmp.Or(err, s.CatchUp(ctx)); err != nil {
		return total, err
	}
	st := s.Machine.State()
	if unknown := foreign(before, keys); len(unknown) > 0 {
		if err := checkOwner(st.Backups(), unknown); err != nil {
			return total, fmt.Errorf("%w: %w", ErrNoPurge, err)
		}
	}
	points, err := archive.ReadSummaries(ctx, s.Store, keys)
	if err != nil {
		return total, err
	}
	purges := planPurges(st, points, name)
	if _, exists := st.TopicByName(name); len(purges) == 0 && exists {
		return total, fmt.Errorf("%w: topic %q exists; delete it first", ErrNoPurge, name)
	} else if len(purges) == 0 {
		return total, fmt.Errorf("%w: no backup has a topic %q", ErrNoPurge, name)
	}
	for _, purge := range purges {
		if err := purge.Write(ctx, s.Store); err != nil {
			return total, err
		}
		deleted, err := deleteWhere(ctx, s.Store, archive.SegmentsFolder(s.cluster())+"/"+purge.Topic.String(),
			func(key string) bool { return dead(st, nil, key) })
		if err != nil {
			return total, fmt.Errorf("some objects are left, so purge again: %w", err)
		}
		total = Deleted{total.Objects + deleted.Objects, total.Bytes + deleted.Bytes}
	}
	return total, nil
}

// planPurges returns one purge for each topic with a name that the points have and the state lacks.
func planPurges(st *fsm.State, points []*archive.Summary, name string) map[vtop.TopicID]archive.Purge {
	purges := map[vtop.TopicID]archive.Purge{}
	for _, p := range points {
		id, named := p.Names[name]
		if _, exists := st.Topic(id); named && !exists {
			index := max(st.Index(), p.Index, purges[id].Index) // a claimed point can have any index
			purges[id] = archive.Purge{Cluster: p.Cluster, Topic: id, Index: index}
		}
	}
	return purges
}
