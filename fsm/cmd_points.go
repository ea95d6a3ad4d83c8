package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
)

// RequestPoint asks the Raft leader to take a point now.
//
//	op            43, since level 3
//	proposed by   any node for an operator, or for a client that deletes a topic
//	precondition  the topic Delete exists and is not protected, if it is set
//	effect        a point with a higher index is due. The topic Delete accepts no more records, and the Raft leader
//	              deletes it after that point. Its open transactions are aborted, as they would be in that point
//	refused       CodeUnknownRange; CodeProtected
//	a repeat      can cause one more point
type RequestPoint struct {
	Delete vtop.TopicID `cbor:"1,keyasint,omitempty"`
}

func (c *RequestPoint) check(*shape) {}

func (c *RequestPoint) apply(d *draft) Outcome {
	b := &d.s.backups
	if !c.Delete.IsZero() && !d.s.Deleting(c.Delete) && !d.s.Deleted(c.Delete) {
		topic, refusal := d.topic(c.Delete)
		if refusal == nil {
			refusal = d.s.mayDelete(topic)
		}
		if refusal != nil {
			return Outcome{Refusal: refusal}
		}
		b.Deleting = appendCapped(b.Deleting, c.Delete, MaxTopics)
		for _, t := range slices.Collect(d.s.OpenTransactions()) {
			if slices.ContainsFunc(t.Open.Ranges, func(r vtop.Range) bool { return r.Topic == c.Delete }) {
				d.putTransaction(d.end(t, forcedAbort, t.UsedAt), t.UsedAt)
			}
		}
	}
	b.Requested, d.backups = d.index, true
	return Outcome{}
}

// BeginPoint opens a point.
//
//	op            44, since level 3
//	proposed by   the Raft leader
//	precondition  After is the id of the last finished point, whose objects the proposer uses again
//	effect        the point is open. A point that was open can no longer be finished
//	refused       CodeConflict
//	a repeat      changes nothing while the point is open
type BeginPoint struct {
	ID    uint64 `cbor:"1,keyasint,omitempty"`
	After uint64 `cbor:"2,keyasint,omitempty"`
	At    int64  `cbor:"3,keyasint,omitempty"`
}

func (c *BeginPoint) check(s *shape) { s.must(c.ID != 0, "point id is 0") }

func (c *BeginPoint) apply(d *draft) Outcome {
	b := &d.s.backups
	switch {
	case b.Open.ID == c.ID:
		return Outcome{}
	case b.Last.ID != c.After || slices.Contains(b.Abandoned, c.ID):
		return Outcome{Refusal: refusef(CodeConflict, "cannot begin point %x: another one was begun meanwhile", c.ID)}
	}
	b.abandonOpen()
	b.Open, d.backups = Point{ID: c.ID, Index: d.index, At: c.At}, true
	return Outcome{}
}

// EndPoint finishes a point, or records why an attempt has failed.
//
//	op            45, since level 3
//	proposed by   the Raft leader, once the store has the point and all its objects; or after a failure
//	precondition  without Failure: Point is open
//	effect        adds the point and makes it the last one. With Failure, it abandons the point if that is open
//	refused       CodeConflict; CodeLimit (MaxPoints)
//	a repeat      changes nothing but the index of the failure
type EndPoint struct {
	Point   Point  `cbor:"1,keyasint,omitempty"`
	Failure string `cbor:"2,keyasint,omitempty"`
}

func (c *EndPoint) check(s *shape) {
	if s.text("failure", c.Failure); c.Failure == "" {
		s.point(c.Point)
	}
}

func (c *EndPoint) apply(d *draft) Outcome {
	b := &d.s.backups
	switch {
	case c.Point.ID != 0 && b.Last.ID == c.Point.ID:
	case c.Failure != "":
		if b.Open.ID == c.Point.ID {
			b.abandonOpen()
		}
		b.Failure, b.Failed = c.Failure, d.index
	case b.Open.ID != c.Point.ID || b.Open.Index != c.Point.Index:
		return Outcome{Refusal: refusef(CodeConflict, "cannot finish point %x: it is not open", c.Point.ID)}
	case len(b.Points) >= MaxPoints:
		return Outcome{Refusal: refusef(CodeLimit, "%d points exist, at most %d: old ones must be deleted first",
			len(b.Points), MaxPoints)}
	default:
		b.Points = appendCapped(b.Points, c.Point, MaxPoints)
		b.Last, b.Open, b.Failure = c.Point, Point{}, ""
	}
	d.backups = true
	return Outcome{}
}

// UpdatePoints brings the list of points in line with the store.
//
//	op            46, since level 3
//	proposed by   the Raft leader, after it has deleted points; any node for an operator who claims the store
//	precondition  none
//	effect        removes the points Forget, adds the points Claim, and replaces Backups.Stuck
//	refused       CodeLimit (MaxPoints)
//	a repeat      changes nothing
type UpdatePoints struct {
	Forget []uint64 `cbor:"1,keyasint,omitempty"`
	Claim  []Point  `cbor:"2,keyasint,omitempty"`
	Stuck  string   `cbor:"3,keyasint,omitempty"`
}

func (c *UpdatePoints) check(s *shape) {
	s.atMost("points", max(len(c.Forget), len(c.Claim)), MaxPoints)
	s.text("reason", c.Stuck)
	for _, p := range c.Claim {
		s.point(p)
	}
}

func (c *UpdatePoints) apply(d *draft) Outcome {
	b := d.s.backups
	b.Points = without(b.Points, func(p Point) bool { return slices.Contains(c.Forget, p.ID) })
	for _, p := range c.Claim {
		if !b.Has(p.ID) {
			b.Points = append(b.Points, p)
		}
	}
	if len(b.Points) > MaxPoints {
		return Outcome{Refusal: refusef(CodeLimit, "%d points would exist, at most %d: delete old ones from the store",
			len(b.Points), MaxPoints)}
	}
	b.Stuck = c.Stuck
	d.s.backups, d.backups = b, true
	return Outcome{}
}
