package backup

import (
	"context"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// smallPoints is the sum of the weights up to which a sweep reads all kept points again. Above it, it reads one.
const smallPoints = 100_000

// references knows the objects of some points, so that not every sweep has to read them. It may count an object for a
// point that lies between two that refer to it, which only delays the deletion. The zero value knows no points.
type references struct {
	points map[archive.PointKey]knownPoint
	added  int
	// purges were in the store before the points were read.
	purges map[archive.Purge]bool
	// lifetimes has the times of the first and the last point that refer to an object.
	lifetimes map[archive.KeyHash]lifetime
}

// knownPoint has the weight of a point, and its place in the order in which they were added.
type knownPoint struct{ weight, place int }

type lifetime struct{ first, last int64 }

// add records a point that was just read or written.
func (r *references) add(p *archive.Point) {
	if r.points == nil {
		r.points, r.lifetimes = map[archive.PointKey]knownPoint{}, map[archive.KeyHash]lifetime{}
	}
	objects := archive.Inventory{}
	for key := range p.Objects() {
		objects.Add(objstore.Entry{Key: key})
	}
	addTiered(objects, p.Cluster, p.Tiered())
	for object := range objects {
		life, known := r.lifetimes[object]
		if !known {
			life = lifetime{p.At, p.At}
		}
		r.lifetimes[object] = lifetime{min(life.first, p.At), max(life.last, p.At)}
	}
	r.added++
	r.points[p.Key()] = knownPoint{p.Weight(), r.added}
}

// retain forgets all other points. If the purges have changed, it forgets all, because they have other topics now.
func (r *references) retain(points []archive.PointKey, purges []archive.Purge) {
	if present := keySet(purges); len(points) == 0 || !maps.Equal(present, r.purges) {
		*r = references{purges: present}
	}
	stays := keySet(points)
	maps.DeleteFunc(r.points, func(key archive.PointKey, _ knownPoint) bool { return !stays[key] })
}

func (r *references) weight() (sum int) {
	for _, p := range r.points {
		sum += p.weight
	}
	return sum
}

// forgetLeastRecent forgets the point that was added first, so that all are read again in turn.
func (r *references) forgetLeastRecent() {
	if keys := slices.Collect(maps.Keys(r.points)); len(keys) > 0 {
		delete(r.points, slices.MinFunc(keys, func(a, b archive.PointKey) int {
			return r.points[a].place - r.points[b].place
		}))
	}
}

// addObjects reads those of some points that are not known, and then adds the objects of all known ones to referenced.
// failed receives the error of a read, and returns nil to do without that point.
func (r *references) addObjects(ctx context.Context, store objstore.Store, points []archive.PointKey,
	referenced archive.Inventory, failed func(error) error) error {
	unread := slices.DeleteFunc(slices.Clone(points), func(key archive.PointKey) bool {
		_, known := r.points[key]
		return known
	})
	if err := archive.EachPoint(ctx, store, unread, func(_ archive.PointKey, p *archive.Point, err error) error {
		if err != nil {
			return failed(err)
		}
		r.add(p)
		return nil
	}); err != nil {
		return err
	}
	var times []int64
	for key := range r.points {
		times = append(times, key.At)
	}
	slices.Sort(times)
	for object, life := range r.lifetimes {
		if i, _ := slices.BinarySearch(times, life.first); i < len(times) && times[i] <= life.last {
			referenced[object] = 0 // a sweep needs no size
		} else {
			delete(r.lifetimes, object)
		}
	}
	return nil
}

func keySet[T comparable](items []T) map[T]bool {
	set := make(map[T]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}
