package opsim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// store is a bucket, and what the operator knows about it.
type store struct {
	url    string
	bucket *bucket
	// points has all points that were ever written, oldest first.
	points []*point
}

// point is a point that a cluster has written.
type point struct {
	key  archive.PointKey
	name string
	// complete is set if the cluster has reported it as complete. Only then is it compared with the model.
	complete bool
	// topics are those of the model at its time. contents is what the store had when the point was last read.
	topics   []*topic
	contents contents
	// purged has the topics that the operator has removed from it.
	purged map[vtop.TopicID]bool
}

func (w *world) newStore() *store {
	st := &store{url: "/" + w.newName("store"), bucket: &bucket{objects: map[string][]byte{}}}
	w.stores = append(w.stores, st)
	return st
}

// copyFrom fills an empty store with the objects of another one.
func (st *store) copyFrom(other *store) {
	st.bucket.objects = other.bucket.content()
	for _, p := range other.points {
		c := *p
		c.purged = maps.Clone(p.purged)
		st.points = append(st.points, &c)
	}
}

// kept returns the points that the store still has.
func (st *store) kept() []*point {
	return slices.DeleteFunc(slices.Clone(st.points), func(p *point) bool { return !st.bucket.has(p.key) })
}

func (p *point) at() time.Time { return time.UnixMilli(p.key.At) }

// restorable returns the topics that a restore must find under their names. A deleted topic has another name.
func (p *point) restorable() []*topic {
	return slices.DeleteFunc(slices.Clone(p.topics), func(t *topic) bool {
		return !p.complete || p.purged[t.id] || !t.isLive()
	})
}

// checkNewPoints compares the points that the cluster has written during the last action with the model.
func (s *site) checkNewPoints() (err error) {
	for _, key := range s.uploads.newPoints() {
		if !s.store.bucket.has(key) { // it is from the last moment before a pause, and has expired
			continue
		}
		p := &point{key: key, name: s.world.newName("point"), purged: map[vtop.TopicID]bool{},
			complete: !key.Partial && s.node.State().Backups().Keeps(key.ID)}
		s.note("has written " + p.name)
		if p.contents, err = readPoint(s.store.bucket, key); err == nil {
			err = p.match(s.settled, s.model)
		}
		if err != nil {
			return fmt.Errorf("the new %s: %w", p.name, err)
		}
		s.store.points, s.model.points = append(s.store.points, p), append(s.model.points, key)
	}
	return nil
}

// match gives a new point the topics of the model from before or after an action, whichever it equals.
func (p *point) match(before, after *model) error {
	if p.topics = before.topics; p.compare() == nil {
		return nil
	}
	p.topics = after.clone().topics
	return p.compare()
}

// compare returns an error unless a complete point has its topics, and no others. It may lack a deleted topic.
func (p *point) compare() error {
	if !p.complete {
		return nil
	}
	unknown := maps.Clone(p.contents)
	for _, t := range p.topics {
		got, ok := p.contents[t.id]
		if delete(unknown, t.id); p.purged[t.id] || !ok && !t.isLive() {
			continue
		} else if !ok {
			return fmt.Errorf("it is complete, but lacks topic %s", t.name)
		}
		if t.isLive() && got.name != t.name || !t.isLive() && got.name == t.name {
			return fmt.Errorf("it has topic %s under the name %s", t.name, got.name)
		}
		if err := got.compare(t.restored().view()); err != nil {
			return fmt.Errorf("topic %s: %w", t.name, err)
		}
	}
	if len(unknown) > 0 {
		return fmt.Errorf("it has the unknown topics %v", slices.Collect(maps.Keys(unknown)))
	}
	return nil
}

// checkOldPoints reads all points again if objects were deleted.
func (st *store) checkOldPoints() (err error) {
	if !st.bucket.hasDeleted() {
		return nil
	}
	for _, p := range st.kept() {
		if p.contents, err = readPoint(st.bucket, p.key); err == nil {
			err = p.compare()
		}
		if err != nil && st.bucket.has(p.key) {
			return fmt.Errorf("%s in %s: %w", p.name, st.url, err)
		}
	}
	return nil
}
