package fsm

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop/internal/base/limits"
)

// RequestPoint asks the Raft leader to take a point now.
//
//	op            43, since level 6
//	proposed by   any node, for an operator or for tiering
//	precondition  none
//	effect        a point with a higher index is due. Unless Routine is set, it looks for missing objects
//	refused       never
//	a repeat      can cause one more point
type RequestPoint struct {
	Routine bool `cbor:"1,keyasint,omitempty" since:"routine-points"`
}

func (c *RequestPoint) check(*shape) {}

func (c *RequestPoint) apply(d *draft) Outcome {
	b := d.s.Backups()
	if c.Routine {
		b.RoutineRequested = d.index
	} else {
		b.Requested = d.index
	}
	return d.putBackups(b)
}

// BeginPoint opens a point.
//
//	op            44, since level 6
//	proposed by   the Raft leader
//	precondition  After is the id of the last finished point, whose objects the proposer uses again
//	effect        the point is open, and holds compaction back. A point that was open can no longer be finished
//	refused       CodeConflict
//	a repeat      changes nothing while the point is open
type BeginPoint struct {
	ID    uint64 `cbor:"1,keyasint,omitempty"`
	After uint64 `cbor:"2,keyasint,omitempty"`
	At    int64  `cbor:"3,keyasint,omitempty"`
}

func (c *BeginPoint) check(s *shape) { s.must(c.ID != 0, "point id is 0") }

func (c *BeginPoint) apply(d *draft) Outcome {
	b := d.s.Backups()
	switch {
	case b.Open.ID == c.ID:
		return Outcome{}
	case b.Last.ID != c.After || slices.Contains(b.Abandoned, c.ID):
		return Outcome{Refusal: refusef(CodeConflict, "cannot begin point %x: another one was begun meanwhile", c.ID)}
	}
	b.abandonOpen()
	b.Open, b.HoldsCompaction = Point{ID: c.ID, Index: d.index, At: c.At}, true
	return d.putBackups(b)
}

// ReportPoint records the progress of an attempt, whose point need not have begun yet.
//
//	op            45, since level 6
//	proposed by   the Raft leader, every few seconds, and when compaction may continue
//	precondition  none
//	effect        replaces Backups.Progress, unless the point has ended. With ReleaseCompaction, the point no longer
//	              holds compaction back
//	refused       never
//	a repeat      changes nothing
type ReportPoint struct {
	ID                uint64        `cbor:"1,keyasint,omitempty"`
	Progress          PointProgress `cbor:"2,keyasint,omitempty"`
	ReleaseCompaction bool          `cbor:"3,keyasint,omitempty"`
}

func (c *ReportPoint) check(s *shape) { s.must(c.ID != 0, "point id is 0") }

func (c *ReportPoint) apply(d *draft) Outcome {
	b := d.s.Backups()
	if b.Keeps(c.ID) || slices.Contains(b.Abandoned, c.ID) {
		return Outcome{}
	}
	b.Progress = c.Progress
	if c.ReleaseCompaction && b.Open.ID == c.ID {
		b.HoldsCompaction = false
	}
	return d.putBackups(b)
}

// EndPoint finishes a point, or records that an attempt has failed.
//
//	op            46, since level 6
//	proposed by   the Raft leader, once the store has the point and all its objects; or after a failure
//	precondition  without Abandon: Point is open
//	effect        adds the point, makes it the last one, and replaces Backups.Views. With Abandon, it abandons the point
//	              if that is open. Both replace Backups.Failure
//	refused       CodeConflict
//	a repeat      changes nothing
type EndPoint struct {
	Point   Point  `cbor:"1,keyasint,omitempty"`
	Abandon bool   `cbor:"2,keyasint,omitempty"`
	Failure string `cbor:"3,keyasint,omitempty"`
	// Failed is the index of the state from which an abandoned attempt started. It answers all requests up to there.
	Failed uint64 `cbor:"4,keyasint,omitempty"`
	// Views is nil if the nodes were not asked.
	Views *StoreViews `cbor:"5,keyasint,omitempty" since:"store-views"`
	// Keyless is true if the point has users, but no key has encrypted their passwords.
	Keyless bool `cbor:"6,keyasint,omitempty" since:"point-passwords"`
}

func (c *EndPoint) check(s *shape) {
	if s.text("failure", c.Failure); !c.Abandon {
		s.point(c.Point)
	}
	s.atMost("views", len(c.Views.list()), MaxNodes)
	for _, v := range c.Views.list() {
		s.utf8("node name", string(v.Node), MaxName)
		s.text("failure", v.Failure)
	}
}

func (c *EndPoint) apply(d *draft) Outcome {
	b := d.s.Backups()
	switch {
	case b.Keeps(c.Point.ID):
		return Outcome{}
	case c.Abandon:
		if b.Open.ID == c.Point.ID {
			b.abandonOpen()
		}
	case b.Open.ID != c.Point.ID || b.Open.Index != c.Point.Index:
		return Outcome{Refusal: refusef(CodeConflict, "cannot finish point %x: it is not open", c.Point.ID)}
	default:
		b.Points = appendCapped(b.Points, c.Point, limits.Points)
		b.Last, b.Open, b.HoldsCompaction, b.Views = c.Point, Point{}, false, c.Views.list()
		if c.Point.Stale == 0 {
			b.Complete = c.Point
		}
		if c.Keyless {
			b.KeylessFrom, b.KeylessTo = cmp.Or(b.KeylessFrom, c.Point.Index), c.Point.Index
		}
	}
	b.Failure, b.Failed, b.Progress = c.Failure, c.Failed, PointProgress{}
	return d.putBackups(b)
}

// UpdatePoints lets points expire, and brings their lists in line with the store.
//
//	op            47, since level 6
//	proposed by   the Raft leader, before and after it deletes points, and to hold one; any node for an operator who
//	              claims the store
//	precondition  none
//	effect        adds the points Claim, moves the points Expire to Backups.Expired, and removes the points Forget from
//	              both lists. It holds those of Hold that are kept, and replaces Backups.Stuck. Backups.Last stays,
//	              because its index must never fall. If that point is forgotten, so are the nodes' views of the store.
//	              From level 10, an earlier point replaces a forgotten Backups.Complete
//	refused       CodeLimit (limits.Points)
//	a repeat      changes nothing
type UpdatePoints struct {
	Claim  []Point     `cbor:"1,keyasint,omitempty"`
	Expire []uint64    `cbor:"2,keyasint,omitempty"`
	Forget []uint64    `cbor:"3,keyasint,omitempty"`
	Stuck  string      `cbor:"4,keyasint,omitempty"`
	Hold   []HeldPoint `cbor:"5,keyasint,omitempty" since:"held-points"`
}

func (c *UpdatePoints) check(s *shape) {
	s.atMost("claimed points", len(c.Claim), limits.Points)
	s.atMost("expired points", max(len(c.Expire), len(c.Forget)), maxExpiredPoints)
	s.text("reason", c.Stuck)
	for _, p := range c.Claim {
		s.point(p)
	}
	s.atMost("held points", len(c.Hold), limits.Points)
	for _, h := range c.Hold {
		s.text("reason", h.Reason)
	}
}

func (c *UpdatePoints) apply(d *draft) Outcome {
	b, placed := d.s.Backups(), map[uint64]bool{}
	expired, kept := slices.Concat(c.Expire, b.Expired), slices.Concat(b.Points, c.Claim)
	b.Expired, b.Points, b.Stuck = nil, nil, c.Stuck
	for _, id := range c.Forget {
		placed[id] = true
	}
	for _, id := range expired {
		if !placed[id] && len(b.Expired) < maxExpiredPoints {
			b.Expired = append(b.Expired, id)
		}
		placed[id] = true
	}
	if placed[b.Complete.ID] {
		b.Complete = d.s.earlierComplete(placed)
	}
	if placed[b.Last.ID] {
		b.Views = nil
	}
	for _, p := range kept {
		if !placed[p.ID] {
			b.Points, placed[p.ID] = append(b.Points, p), true
		}
	}
	if len(b.Points) > limits.Points {
		return Outcome{Refusal: refusef(CodeLimit, "%d points would exist, at most %d: delete old ones from the store",
			len(b.Points), limits.Points)}
	}
	b.hold(c.Hold...)
	return d.putBackups(b)
}
