package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// A list of the store costs what is stored. So a routine attempt takes the objects of the last point for granted, and
// leaves the search for missing ones to the sweep, which lists the store anyway.
const (
	// maxUnchecked is how long attempts stay routine after a list has had all objects. It exceeds the time between sweeps.
	maxUnchecked = 90 * time.Minute
	// smallStore is the number of objects up to which every attempt lists them.
	smallStore = 5000
	// readsInFlight limits the requests with which a routine attempt looks for objects.
	readsInFlight = 32
)

// isSmall reports whether a count is so low that saving requests is not worth a delay.
func (c *Config) isSmall(count, limit int) bool { return count <= limit && c.Shrink == 0 }

// lastCheck is what the Raft leader knows about the objects of the last point. The zero value knows nothing.
type lastCheck struct {
	// point is the id of the last point, if this leader has taken it, and nothing has failed or was missing since.
	point uint64
	// at is a time before the last list that had all objects.
	at    time.Time
	small bool
	// lacks is set from a list without some object until the next attempt.
	lacks bool
}

// allowsRoutine reports whether the next attempt may be routine: this leader has taken the last point, nothing has
// failed since, no operator or restore has asked for a point, and a recent list has had all objects.
func (c lastCheck) allowsRoutine(b fsm.Backups) bool {
	return c.point != 0 && c.point == b.Last.ID && !c.small && time.Since(c.at) < maxUnchecked &&
		b.Requested <= b.Last.Index
}

// checkerOf returns the function that compares a sweep's list with the last point, which may be nil.
func (s *scheduler) checkerOf(p *archive.Point) func(archive.Inventory) {
	began := time.Now()
	return func(objects archive.Inventory) {
		if p == nil {
			return
		}
		s.findLost(p, objects)
		st := s.Machine.State()
		stored := &listing{cluster: p.Cluster, all: true, objects: objects}
		if err := stored.checkPoint(p, func(id vtop.Range) bool { _, exists := st.Range(id); return exists }); err != nil {
			s.Log.Warn("the store has lost an object: taking a backup to upload it again", "error", err)
			s.checked = lastCheck{lacks: true}
			return
		}
		s.checked.at, s.checked.small = began, s.isSmall(len(objects), smallStore)
	}
}

// observedStore passes each complete list to a function.
type observedStore struct {
	objstore.Store
	listed func(archive.Inventory)
}

// List implements objstore.Store.
func (s observedStore) List(ctx context.Context, folder string, found func(objstore.Entry)) error {
	objects := archive.Inventory{}
	err := s.Store.List(ctx, folder, func(e objstore.Entry) {
		objects.Add(e)
		found(e)
	})
	if err == nil {
		s.listed(objects)
	}
	return err
}

// listing has the objects that the store lists for all topics, or only for the hidden ones. Those leave the disks
// after a point, so even a routine one must be sure of them.
type listing struct {
	cluster vtop.ClusterID
	all     bool
	hidden  map[vtop.TopicID]bool
	objects archive.Inventory
}

func newListing(st *fsm.State, routine bool) *listing {
	l := &listing{cluster: st.Cluster().ID, all: !routine, hidden: map[vtop.TopicID]bool{}, objects: archive.Inventory{}}
	for t := range st.HiddenTopics() {
		l.hidden[t.ID] = true
	}
	return l
}

// read lists the store, and also passes each object to found.
func (l *listing) read(ctx context.Context, store objstore.Store, found func(objstore.Entry)) error {
	var mu sync.Mutex
	add := func(e objstore.Entry) {
		mu.Lock()
		defer mu.Unlock()
		l.objects.Add(e)
		found(e)
	}
	if l.all {
		return store.List(ctx, archive.SegmentsFolder(l.cluster), add)
	}
	return parallel.Each(ctx, slices.Collect(maps.Keys(l.hidden)), readsInFlight,
		func(ctx context.Context, topic vtop.TopicID) error {
			return store.List(ctx, archive.TopicFolder(l.cluster, topic), add)
		})
}

// check returns an error if the listing shows that an object of a range is missing, or has the wrong size.
func (l *listing) check(id vtop.Range, o archive.Object) error {
	if !l.all && !l.hidden[id.Topic] {
		return nil
	}
	return l.objects.Check(o.Key(l.cluster, id), o.StoredSize())
}

// checkPoint is check for the objects of some ranges of a point, without the tiered ones.
func (l *listing) checkPoint(p *archive.Point, matters func(vtop.Range) bool) error {
	for id, r := range p.Ranges() {
		for _, o := range r.Objects {
			if err := l.check(id, o); err != nil && matters(id) {
				return err
			}
		}
	}
	return nil
}

// lastUploads has the last upload of each node. The zero value has none. It is safe for concurrent use.
type lastUploads struct {
	mu     sync.Mutex
	byNode map[vtop.NodeName]sample
}

type sample struct {
	id vtop.Range
	archive.Object
}

func (s *lastUploads) add(node vtop.NodeName, id vtop.Range, o archive.Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byNode == nil {
		s.byNode = map[vtop.NodeName]sample{}
	}
	s.byNode[node] = sample{id, o}
}

func (s *lastUploads) list() []sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.byNode))
}

// findUploads looks for the objects of a new point, which a node with another store would have put elsewhere. A routine
// attempt looks for one of each node. The error for a missing one satisfies archive.Lost.
func (a *attempt) findUploads(ctx context.Context, st *fsm.State, p *archive.Point) error {
	stored := newListing(st, a.routine)
	if err := stored.read(ctx, a.Store, func(objstore.Entry) {}); err != nil {
		return err
	}
	if err := stored.checkPoint(p, func(vtop.Range) bool { return true }); err != nil {
		return err
	}
	if !a.routine {
		a.listed = len(stored.objects)
		a.findLost(p, stored.objects)
		return nil
	}
	topics := p.TopicsByID()
	return parallel.Each(ctx, a.samples.list(), readsInFlight, func(ctx context.Context, s sample) error {
		if topics[s.id.Topic] == nil { // it may have been purged
			return nil
		}
		return findLastByte(ctx, a.Store, s.Key(p.Cluster, s.id), s.StoredSize())
	})
}

func findLastByte(ctx context.Context, store objstore.Store, key string, size int64) error {
	body, err := store.Get(ctx, key, size-1, 1)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := archive.ReadPart(body, make([]byte, 1)); err != nil {
		return fmt.Errorf("object %s: %w", key, err)
	}
	return nil
}
