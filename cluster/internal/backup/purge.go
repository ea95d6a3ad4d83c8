package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// ErrNoPurge marks the refusal of a purge.
var ErrNoPurge = errors.New("cannot purge")

// Purge removes all deleted topics with a name from all points, and deletes their objects, whose number and size it
// returns. If it is interrupted after the first step, a sweep deletes the rest.
func (s *Service) Purge(ctx context.Context, name string) (objects int, bytes int64, _ error) {
	purges, err := s.planPurge(ctx, name)
	if err != nil {
		return 0, 0, err
	}
	for _, purge := range purges {
		if err := purge.Write(ctx, s.store); err != nil {
			return 0, 0, err
		}
	}
	sizes, err := archive.Sizes(ctx, s.store, s.cluster())
	if err != nil {
		return 0, 0, err
	}
	var dead []string
	for name, size := range sizes {
		key, ok := archive.ParseObjectKey(name)
		if purge, purged := purges[key.Range.Topic]; ok && purged && key.Index <= purge.Index {
			dead, bytes = append(dead, name), bytes+size
		}
	}
	return len(dead), bytes, forEach(ctx, dead, s.store.Delete)
}

// planPurge finds the deleted topics with a name in the store's points.
func (s *Service) planPurge(ctx context.Context, name string) (map[vtop.TopicID]archive.Purge, error) {
	if s.store == nil {
		return nil, ErrNoStore
	}
	keys, err := archive.ListPoints(ctx, s.store, s.cluster())
	if err == nil {
		err = s.CatchUp(ctx)
	}
	if err != nil {
		return nil, err
	}
	st, purges := s.Machine.State(), map[vtop.TopicID]archive.Purge{}
	if err := checkOwner(st.Backups(), keys); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoPurge, err)
	}
	for _, key := range keys {
		p, err := archive.ReadPoint(ctx, s.store, key)
		if errors.Is(err, objstore.ErrNotFound) {
			continue // it has expired
		} else if err != nil {
			return nil, err
		}
		for _, t := range p.Contents {
			if _, exists := st.Topic(t.ID); t.Name == name && !exists {
				index := max(st.Index(), key.Index, purges[t.ID].Index) // a claimed point can have any index
				purges[t.ID] = archive.Purge{Cluster: s.cluster(), Topic: t.ID, Index: index}
			}
		}
	}
	if len(purges) == 0 {
		return nil, fmt.Errorf("%w: no backup has a deleted topic %q; only deleted topics can be purged", ErrNoPurge, name)
	}
	held, err := s.heldPoints(ctx, s.Clock.Now())
	for hold, p := range held {
		if slices.ContainsFunc(p.Contents, func(t archive.Topic) bool { return purges[t.ID].Index != 0 }) {
			return nil, fmt.Errorf("%w: a restore is reading the topic. If its cluster no longer exists, delete the "+
				"object %s", ErrNoPurge, hold)
		}
	}
	return purges, err
}

// forgetPurges deletes the purges that apply to no point in the store.
func (s *Service) forgetPurges(ctx context.Context, points []archive.PointKey) error {
	purges, err := archive.ListPurges(ctx, s.store, s.cluster())
	for _, purge := range purges {
		if !slices.ContainsFunc(points, func(k archive.PointKey) bool { return k.Index <= purge.Index }) {
			err = errors.Join(err, s.store.Delete(ctx, purge.String()))
		}
	}
	return err
}
