package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// HeldPoint is a point that may have the only copy of records. It is not thinned, and its age counts from Since.
type HeldPoint struct {
	ID uint64 `cbor:"1,keyasint,omitempty"`
	// Since is the time of the loss, in Unix milliseconds. Reason says what happened then, for display.
	Since  int64  `cbor:"2,keyasint,omitempty"`
	Reason string `cbor:"3,keyasint,omitempty"`
}

// holdLastPoints holds the points that have the most of what the cluster loses in this entry: the last complete one,
// the last one, and the open one, which may have uploaded the records already.
func (d *draft) holdLastPoints(reason string, at int64) {
	if d.s.backups == nil || !feature.Enabled(feature.HeldPoints, d.s.cluster.Level) {
		return
	}
	b := d.s.Backups()
	b.hold(HeldPoint{b.Complete.ID, at, reason}, HeldPoint{b.Last.ID, at, reason}, HeldPoint{b.Open.ID, at, reason})
	d.putBackups(b)
}

// earlierComplete returns the point that replaces Backups.Complete, or zero. While a range is unavailable, no new point
// is complete, and that one may have its only copy.
func (s *State) earlierComplete(gone map[uint64]bool) (last Point) {
	if !feature.Enabled(feature.HeldPoints, s.cluster.Level) {
		return last
	}
	b := s.Backups()
	for _, p := range b.Points {
		if !gone[p.ID] && p.Stale == 0 && last.At <= p.At && p.At <= b.Complete.At {
			last = p
		}
	}
	return last
}

// hold adds to Held, and removes the points that are neither kept nor open. Of two holds of a point, the later stays.
func (b *Backups) hold(more ...HeldPoint) {
	latest := map[uint64]HeldPoint{}
	for _, h := range slices.Concat(b.Held, more) {
		if old, held := latest[h.ID]; h.ID != 0 && (!held || h.Since > old.Since) {
			latest[h.ID] = h
		}
	}
	b.Held = nil
	for _, p := range append(slices.Clip(b.Points), b.Open) {
		if h, held := latest[p.ID]; held {
			b.Held = append(b.Held, h)
		}
	}
}

// keepPoints protects the store from a recovery of the metadata. Lost entries may have finished the open point, so it
// is forgotten instead of abandoned: if the store has it, it waits for a claim like the later ones.
func (r recovering) keepPoints() {
	if b := r.s.Backups(); b.Open.ID != 0 {
		b.Open, b.HoldsCompaction = Point{}, false
		r.putBackups(b)
	}
	r.holdLastPoints("the metadata was recovered", r.from.At)
}

// LastCopy is a range of which a node may have the only complete copy.
type LastCopy struct {
	Range vtop.Range
	// [From, To) are the offsets that may be lost with the node, as far as the metadata knows. A few more may have been
	// written in the last second.
	From, To vtop.Offset
	// Others is the number of other voters that can vote. They may lack some of the records.
	Others int
}

// LastCopies lists the ranges that can lose acknowledged records if a node loses all its data. Everything that gives
// up a copy uses this rule: healing, admitting another data directory under the node's name, and their dry runs.
//
// Voters on the offline nodes do not count as copies, because their disks may be lost too. The state machine cannot
// know which nodes are offline, so the proposer of AdmitPending checks that.
func (s *State) LastCopies(node vtop.NodeName, offline ...vtop.NodeName) (out []LastCopy) {
	for r := range s.RangesOf(node) {
		if others, last := r.lastCopyOn(node, offline...); last {
			out = append(out, LastCopy{Range: r.ID, From: r.LogStart, To: max(r.Floor, r.LogEnd, r.LogStart), Others: others})
		}
	}
	return out
}

// lastCopyOn reports whether a majority of the voters exists that includes none of the other voters that can vote.
// Records that such a majority acknowledged are, apart from lost voters, only on this node (I1, I10).
func (r *Range) lastCopyOn(node vtop.NodeName, offline ...vtop.NodeName) (others int, last bool) {
	if _, votes := r.VoterOn(node); !votes || !r.EverStarted() {
		return 0, false
	}
	voters := r.Voters()
	for _, rep := range voters {
		if rep.Node != node && rep.CanVote() && !slices.Contains(offline, rep.Node) {
			others++
		}
	}
	return others, len(voters)-others > len(voters)/2
}

// refuseLoss refuses to give up the node's copies if ranges would lose records.
func (d *draft) refuseLoss(node vtop.NodeName) *Refusal {
	copies := d.s.LastCopies(node)
	if len(copies) == 0 {
		return nil
	}
	var names []string
	for _, c := range copies {
		names = append(names, fmt.Sprintf("%s [%d, %d)", d.s.RangeName(c.Range), c.From, c.To))
	}
	return refusef(CodeLastCopy, "the registered data directory of node %q may have the last copy of %s: bring it back, "+
		"or accept the loss", node, someOf(names))
}
