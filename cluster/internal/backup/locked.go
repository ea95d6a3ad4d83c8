package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// lockedPoints knows the objects of the expired points that the store has refused to delete. A lock defeats thinning,
// so there can be thousands. Each is therefore read only once, and not by every sweep. The zero value knows none.
type lockedPoints struct {
	read map[archive.PointKey]bool
	// purges were in the store when the points were read.
	purges map[archive.Purge]bool
	// lifetimes has the times of the first and the last point that refer to an object.
	lifetimes map[archive.KeyHash]lifetime
}

type lifetime struct{ first, last int64 }

// addObjects adds the objects of some points to referenced, and forgets all other points.
func (l *lockedPoints) addObjects(ctx context.Context, store objstore.Store, points []archive.PointKey,
	purges []archive.Purge, referenced archive.Inventory) error {
	if present := keySet(purges); l.read == nil || len(points) == 0 || !maps.Equal(present, l.purges) {
		*l = lockedPoints{map[archive.PointKey]bool{}, present, map[archive.KeyHash]lifetime{}}
	}
	locked := keySet(points)
	maps.DeleteFunc(l.read, func(key archive.PointKey, _ bool) bool { return !locked[key] })
	if err := l.readNew(ctx, store, points); err != nil {
		return err
	}
	var times []int64
	for key := range l.read {
		times = append(times, key.At)
	}
	slices.Sort(times)
	for object, life := range l.lifetimes {
		if i, _ := slices.BinarySearch(times, life.first); i < len(times) && times[i] <= life.last {
			referenced[object] = 0 // a sweep needs no size
		} else {
			delete(l.lifetimes, object)
		}
	}
	return nil
}

// readNew fails on a damaged point, as a sweep does on a kept one: the damage may be only in the answer.
func (l *lockedPoints) readNew(ctx context.Context, store objstore.Store, points []archive.PointKey) error {
	unread := slices.DeleteFunc(slices.Clone(points), func(key archive.PointKey) bool { return l.read[key] })
	return archive.EachPoint(ctx, store, unread, func(key archive.PointKey, p *archive.Point, err error) error {
		if errors.Is(err, objstore.ErrNotFound) {
			return nil
		} else if err != nil {
			return fmt.Errorf("an expired point can neither be deleted nor be read: %w", err)
		}
		objects := archive.Inventory{}
		addPoint(objects, p)
		for object := range objects {
			life, known := l.lifetimes[object]
			if !known {
				life = lifetime{key.At, key.At}
			}
			l.lifetimes[object] = lifetime{min(life.first, key.At), max(life.last, key.At)}
		}
		l.read[key] = true
		return nil
	})
}

func keySet[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}
