package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// Limits of backups (I13). Beyond them, the oldest points are forgotten. The cluster then takes those for the points of
// a copy, so it deletes nothing until an operator claims them.
const (
	// maxAbandonedPoints limits the unfinished points that the state lists. Older ones count as expired.
	maxAbandonedPoints = 64
	// maxExpiredPoints limits those that wait for their deletion.
	maxExpiredPoints = limits.ExpiredPoints
)

// Backups says which points the cluster has written to its store. The points themselves, and the objects that they
// refer to, are only in the store. Section 18 of docs/internals/protocol.md has the rules.
type Backups struct {
	// Points are the finished points that have not expired, in the order in which they were added.
	Points []Point `cbor:"1,keyasint,omitempty"`
	// Last is the point that this cluster finished last, and Complete the last one that is not partial. Each may be zero.
	Last     Point `cbor:"2,keyasint,omitempty"`
	Complete Point `cbor:"3,keyasint,omitempty"`
	// Open is the only point that can still be finished, or zero. While it HoldsCompaction, no pass starts.
	Open            Point `cbor:"4,keyasint,omitempty"`
	HoldsCompaction bool  `cbor:"5,keyasint,omitempty"`
	// Abandoned has the ids of points that were begun and never finished. The store may have them.
	Abandoned []uint64 `cbor:"6,keyasint,omitempty"`
	// Requested is the Raft index of the last RequestPoint without Routine.
	Requested uint64 `cbor:"7,keyasint,omitempty"`
	// Progress is that of the running attempt. It is for display only.
	Progress PointProgress `cbor:"8,keyasint,omitempty"`
	// Failure says why the last attempt failed or is partial, and is empty otherwise. Failed is that of EndPoint.
	Failure string `cbor:"9,keyasint,omitempty"`
	Failed  uint64 `cbor:"10,keyasint,omitempty"`
	// Stuck says why expired objects are not being deleted; empty if they are.
	Stuck string `cbor:"11,keyasint,omitempty"`
	// Expired has the ids of points that are no longer kept, until they are deleted from the store.
	Expired []uint64 `cbor:"12,keyasint,omitempty"`
	// Final has the ids of the points that are the last ones of deleted topics. They are not thinned.
	Final []uint64 `cbor:"13,keyasint,omitempty" since:"undelete"`
	// Held has the kept or open points after which records were lost.
	Held []HeldPoint `cbor:"14,keyasint,omitempty" since:"held-points"`
	// Views says which nodes have seen the store that has Last.
	Views []StoreView `cbor:"15,keyasint,omitempty" since:"store-views"`
	// RoutineRequested is the Raft index of the last RequestPoint with Routine.
	RoutineRequested uint64 `cbor:"16,keyasint,omitempty" since:"routine-points"`
	// KeylessFrom and KeylessTo are the indexes of the first and the last point that lacked the passwords of its users.
	// All points between them count as such.
	KeylessFrom uint64 `cbor:"17,keyasint,omitempty" since:"point-passwords"`
	KeylessTo   uint64 `cbor:"18,keyasint,omitempty" since:"point-passwords"`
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
	// Stale counts the ranges that could not be read. They are as in the previous point, and the point is partial.
	Stale int32 `cbor:"6,keyasint,omitempty"`
}

// PointProgress counts the bytes that an attempt has uploaded, and those of the sealed segments that it has yet to.
type PointProgress struct {
	Uploaded int64 `cbor:"1,keyasint,omitempty"`
	Waiting  int64 `cbor:"2,keyasint,omitempty"`
	// Running is set in every report.
	Running bool `cbor:"3,keyasint,omitempty"`
}

const recordBackups = 20

// The record exists only after the first command about backups, so older builds read the snapshots until then.
var backupDomain = domain{
	create:  func(*State) {},
	fork:    func(from, to *State) { to.backups = from.backups },
	check:   func(s *State) error { return s.Backups().check() },
	records: []recordKind{singleRecord(recordBackups, func(s *State) **Backups { return &s.backups }, "the backups")},
}

// Backups returns the state of the backups. The slices are shared: do not write to them.
func (s *State) Backups() Backups {
	if s.backups == nil {
		return Backups{}
	}
	return *s.backups
}

// NextProducerID returns the lowest producer id that was never allocated.
func (s *State) NextProducerID() int64 { return s.nextProducerID }

// Keeps reports whether a point is in Points.
func (b Backups) Keeps(id uint64) bool {
	return slices.ContainsFunc(b.Points, func(p Point) bool { return p.ID == id })
}

// abandonOpen ends the open point, if one exists.
func (b *Backups) abandonOpen() {
	if b.Open.ID != 0 {
		if len(b.Abandoned) == maxAbandonedPoints {
			b.Expired = slices.Concat(b.Abandoned[:1], b.Expired[:min(len(b.Expired), maxExpiredPoints-1)])
		}
		b.Abandoned = appendCapped(b.Abandoned, b.Open.ID, maxAbandonedPoints)
	}
	b.Open, b.HoldsCompaction = Point{}, false
}

func (d *draft) putBackups(b Backups) Outcome {
	d.s.backups, d.backups = &b, true
	return Outcome{}
}

func (s *shape) point(p Point) {
	s.must(p.ID != 0 && p.Index != 0, "point has id %d and index %d: neither may be 0", p.ID, p.Index)
}

func (b Backups) check() error {
	if len(b.Points) > limits.Points || len(b.Abandoned) > maxAbandonedPoints || len(b.Expired) > maxExpiredPoints {
		return fmt.Errorf("I13: %d points, %d abandoned and %d expired", len(b.Points), len(b.Abandoned), len(b.Expired))
	}
	if b.HoldsCompaction && b.Open.ID == 0 {
		return errors.New("compaction waits for a point, but none is open")
	}
	return nil
}

// StoreView says whether a node has found a point of the cluster in its own store.
type StoreView struct {
	Node vtop.NodeName `cbor:"1,keyasint,omitempty"`
	// Failure is empty if it has. Silent is set if the node has not responded, so that nothing is known of its store.
	Failure string `cbor:"2,keyasint,omitempty"`
	Silent  bool   `cbor:"3,keyasint,omitempty"`
}

// StoreViews has one view for each node.
type StoreViews struct {
	Nodes []StoreView `cbor:"1,keyasint,omitempty"`
}

func (v *StoreViews) list() []StoreView {
	if v == nil {
		return nil
	}
	return v.Nodes
}

// Unseen returns the views of the nodes that have a replica of a range, and have not seen the store. The view of a node
// that was not asked yet has no Failure. Below the feature level, no node is asked, and the result is empty.
func (b Backups) Unseen(r *Range, level Level) (views []StoreView) {
	if !feature.Enabled(feature.StoreViews, level) {
		return nil
	}
	for _, rep := range r.Replicas {
		i := slices.IndexFunc(b.Views, func(v StoreView) bool { return v.Node == rep.Node })
		switch {
		case rep.Lost != "":
		case i < 0:
			views = append(views, StoreView{Node: rep.Node, Silent: true})
		case b.Views[i].Failure != "":
			views = append(views, b.Views[i])
		}
	}
	return views
}
