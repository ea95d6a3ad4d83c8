package restore

import (
	"fmt"
	"sync"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage/manifest"
)

// A range with few writes has dozens of small slices, and each segment costs two files and four syncs. So consecutive
// slices become one segment. Every node builds it from the slices and reports its root, which no point has.
//
// A new Raft leader must choose the same segments as the last one, so a change of segmentsOf or of its limits needs a
// new feature.

// joinSlices is the most slices in one order (I13).
const joinSlices = 256

// segment is one segment of a restored range. The copies of all replicas share it.
type segment struct {
	// sources are consecutive objects of the point. Several are always slices.
	sources []archive.Object

	mu sync.Mutex
	// object describes the segment. If that is joined, it has no key, and no root until a node has reported one.
	object archive.Object
}

// segmentsOf returns the segments that the objects of a range become.
func segmentsOf(objects []archive.Object, join bool) (segments []*segment) {
	for len(objects) > 0 {
		o, n := objects[0], 1
		for ; join && joinable(objects) && joinable(objects[n:]) && n < joinSlices; n++ {
			next := objects[n]
			if o.Bytes+next.Bytes > archive.MaxJoined {
				break
			}
			// Retention counts from the latest slice, so that no record expires earlier.
			o = archive.Object{Base: o.Base, End: next.End, Bytes: o.Bytes + next.Bytes,
				SealedAt: max(o.SealedAt, next.SealedAt)}
		}
		segments, objects = append(segments, &segment{sources: objects[:n], object: o}), objects[n:]
	}
	return segments
}

// joinable reports whether the first of a range's remaining objects may lose its root. archive.Coverage recognises a
// restored range by the last root that it shares with a point of the source. So the last slice keeps its root, and so
// does the last one before the packed ones, which later points still have when those are merged.
func joinable(rest []archive.Object) bool {
	return len(rest) > 1 && rest[0].IsSlice() && (rest[0].IsPacked() || !rest[1].IsPacked())
}

// objectsOf describes segments as far as they are known.
func objectsOf(segments []*segment) []archive.Object {
	objects := make([]archive.Object, len(segments))
	for i, s := range segments {
		objects[i] = s.describe()
	}
	return objects
}

func (s *segment) describe() archive.Object {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.object
}

// order returns the order to stage the segment.
func (s *segment) order() *order {
	o := &order{Object: new(s.describe())}
	if len(s.sources) > 1 {
		o.Slices = s.sources
	}
	return o
}

// agree takes the root that a node has reported for a joined segment. All nodes must report the same (I9).
func (s *segment) agree(root []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch o := &s.object; {
	case len(s.sources) == 1:
	case len(root) != len(o.Root):
		return fmt.Errorf("got a root of %d bytes for offsets %d to %d, want %d", len(root), o.Base, o.End-1,
			len(o.Root))
	case o.Root == manifest.Hash{}:
		o.Root = manifest.Hash(root)
	case o.Root != manifest.Hash(root):
		return refusef("offsets %d to %d have root %x, but %x on another node", o.Base, o.End-1, root, o.Root)
	}
	return nil
}
