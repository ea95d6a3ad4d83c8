package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// Limits of backups (I13).
const (
	// MaxPoints limits the points that a cluster keeps.
	MaxPoints = 2000
	// MaxAbandonedPoints is the number of unfinished points that are remembered; the oldest is forgotten first.
	MaxAbandonedPoints = 64
	// MaxPointDeletions limits the topics whose last point one point is.
	MaxPointDeletions = 32
)

// Backups says which points the cluster has written to its store. The points themselves, and the objects that they
// refer to, are only in the store. Section 17 of docs/internals/protocol.md has the rules.
type Backups struct {
	// Points are the finished points that have not expired, in the order in which they were added.
	Points []Point `cbor:"1,keyasint,omitempty"`
	// Last is the point that this cluster finished last. It is zero before the first.
	Last Point `cbor:"2,keyasint,omitempty"`
	// Open is the only point that can still be finished, or zero. No compaction pass starts meanwhile.
	Open Point `cbor:"3,keyasint,omitempty"`
	// Abandoned has the ids of points that were begun and never finished. The store may have them.
	Abandoned []uint64 `cbor:"4,keyasint,omitempty"`
	// Requested is the Raft index of the last RequestPoint.
	Requested uint64 `cbor:"5,keyasint,omitempty"`
	// Failure says why the last attempt failed, and is empty after a success. Failed is its Raft index.
	Failure string `cbor:"6,keyasint,omitempty"`
	Failed  uint64 `cbor:"7,keyasint,omitempty"`
	// Stuck says why expired objects are not being deleted; empty if they are.
	Stuck string `cbor:"8,keyasint,omitempty"`
	// Deleting lists the topics that accept no more records, and are deleted once a point has all that they accepted.
	Deleting []vtop.TopicID `cbor:"9,keyasint,omitempty"`
}

// Point describes one backup of the cluster.
type Point struct {
	// ID is random, so that a copy of the cluster chooses other ids. Index is the Raft index of BeginPoint.
	ID    uint64 `cbor:"1,keyasint,omitempty"`
	Index uint64 `cbor:"2,keyasint,omitempty"`
	// At is a time before the point began, in Unix milliseconds. It has all records that were acknowledged until then.
	At int64 `cbor:"3,keyasint,omitempty"`
	// Topics counts its topics, and Bytes the size of their segments.
	Topics int32 `cbor:"4,keyasint,omitempty"`
	Bytes  int64 `cbor:"5,keyasint,omitempty"`
	// Stale counts the ranges that had no leader. They are as in the previous point, and the point is partial.
	Stale int32 `cbor:"6,keyasint,omitempty"`
	// Deleted names the topics that were deleted after this point.
	Deleted []string `cbor:"7,keyasint,omitempty"`
}

// Backups returns the state of the backups. The slices are shared: do not write to them.
func (s *State) Backups() Backups { return s.backups }

// Deleting reports whether a topic only waits for its last point. It does not allocate.
func (s *State) Deleting(id vtop.TopicID) bool { return slices.Contains(s.backups.Deleting, id) }

// LastComplete returns the newest point that is not partial.
func (b Backups) LastComplete() (last Point, ok bool) {
	for _, p := range b.Points {
		if p.Stale == 0 && p.At >= last.At {
			last, ok = p, true
		}
	}
	return last, ok
}

// Has reports whether a point is in Points.
func (b Backups) Has(id uint64) bool {
	return slices.ContainsFunc(b.Points, func(p Point) bool { return p.ID == id })
}

// abandonOpen ends the open point, if one exists.
func (b *Backups) abandonOpen() {
	if b.Open.ID != 0 {
		b.Abandoned, b.Open = appendCapped(b.Abandoned, b.Open.ID, MaxAbandonedPoints), Point{}
	}
}

// without returns a new list without the elements that drop accepts, or nil.
func without[T any](list []T, drop func(T) bool) (out []T) {
	for _, v := range list {
		if !drop(v) {
			out = append(out, v)
		}
	}
	return out
}

func (s *shape) point(p Point) {
	s.must(p.ID != 0 && p.Index != 0, "point has id %d and index %d: neither may be 0", p.ID, p.Index)
	s.atMost("deleted topics of a point", len(p.Deleted), MaxPointDeletions)
	for _, name := range p.Deleted {
		s.topicName(name)
	}
}

func (s *State) checkBackups() error {
	b := &s.backups
	if len(b.Points) > MaxPoints || len(b.Abandoned) > MaxAbandonedPoints {
		return fmt.Errorf("I13: %d points and %d abandoned ones", len(b.Points), len(b.Abandoned))
	}
	for _, id := range b.Deleting {
		if _, ok := s.Topic(id); !ok {
			return fmt.Errorf("topic %s waits for its deletion, but does not exist", id)
		}
	}
	return nil
}
