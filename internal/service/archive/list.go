package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// ListPoints returns the points of a cluster, or of all clusters if the id is zero, oldest first.
func ListPoints(ctx context.Context, store objstore.Store, cluster vtop.ClusterID) (keys []PointKey, err error) {
	folders := []string{cluster.String()}
	if cluster.IsZero() {
		if folders, err = store.Folders(ctx); err != nil {
			return nil, err
		}
	}
	for _, folder := range folders {
		id, err := vtop.ParseUUID(folder)
		if err != nil || id.String() != folder {
			continue
		}
		more, err := listParsed(ctx, store, PointsFolder(id), ParsePointKey)
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	slices.SortFunc(keys, ByTime)
	return keys, nil
}

// ByTime orders points, oldest first.
func ByTime(a, b PointKey) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Index, b.Index)) }

// LastOf returns the last of some points, and then the last complete one if that is another.
func LastOf[P any](points []P, partial func(P) bool) (last []P) {
	for _, p := range slices.Backward(points) {
		if !partial(p) {
			return append(last, p)
		} else if len(last) == 0 {
			last = append(last, p)
		}
	}
	return last
}

// Histories splits the points of a cluster where their Raft index falls, because the cluster has gone back there. They
// are in order of time. The latest part comes first.
func Histories[P any](points []P, index func(P) uint64) (parts [][]P) {
	for i := len(points) - 1; i >= 0; i-- {
		if i == 0 || index(points[i]) <= index(points[i-1]) {
			parts, points = append(parts, points[i:]), points[:i]
		}
	}
	return parts
}

// listParsed returns the keys of the finished objects in a folder that parse accepts, each once.
func listParsed[K comparable](ctx context.Context, store objstore.Store, folder string,
	parse func(string) (K, bool)) (keys []K, err error) {
	seen := map[K]bool{}
	err = store.List(ctx, folder, func(e objstore.Entry) {
		if key, ok := parse(e.Key); ok && !e.Unfinished && !seen[key] {
			keys, seen[key] = append(keys, key), true
		}
	})
	return keys, err
}

// Inventory is a set of objects with their sizes. It has hashes of the keys, which take a tenth of the memory.
type Inventory map[KeyHash]int64

// KeyHash stands for the key of an object.
type KeyHash [16]byte

func hashOf(key string) KeyHash {
	sum := blake3.Sum256([]byte(key))
	return KeyHash(sum[:])
}

// Add adds an object, unless it is unfinished.
func (in Inventory) Add(e objstore.Entry) {
	if !e.Unfinished {
		in[hashOf(e.Key)] = e.Size
	}
}

// Has reports whether the set has an object with the key.
func (in Inventory) Has(key string) bool {
	_, ok := in[hashOf(key)]
	return ok
}

// Check returns an error unless the set has an object with the key and the size.
func (in Inventory) Check(key string, size int64) error {
	switch found, ok := in[hashOf(key)]; {
	case !ok:
		return fmt.Errorf("%w: %s", objstore.ErrNotFound, key)
	case found != size:
		return fmt.Errorf("object %s: %w: it has %d bytes, want %d", key, vtop.ErrDamaged, found, size)
	}
	return nil
}

// Listing looks for objects in a store. It lists the segments of a cluster when it first needs them.
type Listing struct {
	store   objstore.Store
	objects Inventory
	listed  []string
}

// NewListing returns a listing that has listed nothing yet.
func NewListing(store objstore.Store) *Listing { return &Listing{store: store, objects: Inventory{}} }

// List adds a folder. Check then takes the objects below it from this list.
func (l *Listing) List(ctx context.Context, folder string) error {
	l.listed = append(l.listed, folder+"/")
	return l.store.List(ctx, folder, l.objects.Add)
}

// Check returns nil if one of the places in this store has an object of the size. Otherwise it returns the error of
// Inventory.Check for the first place, or the store's.
func (l *Listing) Check(ctx context.Context, places []Place, size int64) error {
	elsewhere := ""
	for _, p := range places {
		if p.Store != "" {
			elsewhere = "; it was not copied yet from " + p.Store
			continue
		}
		if !slices.ContainsFunc(l.listed, func(folder string) bool { return strings.HasPrefix(p.Key, folder) }) {
			key, _ := ParseObjectKey(p.Key) // callers pass only such keys
			if err := l.List(ctx, SegmentsFolder(key.Cluster)); err != nil {
				return err
			}
		}
		if l.objects.Check(p.Key, size) == nil {
			return nil
		}
	}
	return fmt.Errorf("%w%s", l.objects.Check(places[0].Key, size), elsewhere)
}

// NewestPoints keeps each cluster's newest point, and its newest complete one. keys are oldest first.
func NewestPoints(keys []PointKey) []PointKey {
	newest, complete := map[vtop.ClusterID]PointKey{}, map[vtop.ClusterID]PointKey{}
	for _, key := range keys {
		newest[key.Cluster] = key
		if !key.Partial {
			complete[key.Cluster] = key
		}
	}
	return slices.DeleteFunc(keys, func(key PointKey) bool {
		return key != newest[key.Cluster] && key != complete[key.Cluster]
	})
}
