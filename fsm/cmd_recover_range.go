package fsm

import (
	"fmt"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
)

// RecoverRange continues a range from one replica when the majority of its voters is permanently lost. Acknowledged
// records may be lost with them. So only an operator who accepts the loss may request this.
//
//	op            24, since level 1
//	proposed by   any node for an operator, after the lease time has passed since the holder was last heard from, and
//	              after From was measured: the end of the kept log after reconciliation with the epoch table
//	precondition  Config is the range's configuration version, Epoch its LastEpoch. Keep is a replica whose log was
//	              measured; it may be marked lost. It may be a learner only if it is known to be complete from the log
//	              start to From. From is at or above the log start. The loss [From, To) covers all acknowledged offsets
//	              above From
//	effect        Keep becomes the only voter. Learners on other nodes stay if no offset is lost: their logs contain
//	              only records that leaders had, and the next leader compares them like the log of any follower. All
//	              other replicas are removed and recorded as lost. The lease ends, so that the range needs a new one
//	              with a higher epoch.
//	              If the floor was above From, it falls to From; no other command lowers it. Catalogue entries that end
//	              above From are removed, and the catalogue continues where the first of them began. [From, To) is added
//	              to LostOffsets. The configuration version rises. Repair jobs whose replica was removed fail.
//	              Open transactions with the range are aborted. If the floor falls, its earlier due markers are dropped.
//	              From level 10, the last points are held. From level 16, groups note the lost records as never read.
//	              From level 17, new records begin after a gap, unless the topic is imported or Keep is Complete
//	refused       CodeUnknownRange; CodeStaleConfig; CodeStaleEpoch; CodeUnknownReplica; CodeBelowFloor (From is below
//	              the log start: the replica has no record of the range); CodeConflict (the floor is above To: the range
//	              still gets records, so measure again)
//	a repeat      is refused with CodeStaleConfig
//
// The epoch table keeps entries that start above From. No replica of the range has records of those epochs any more,
// and the next StartEpochs removes the entries that start at or above the real end of the kept log. Removing them here
// would be wrong: if the kept replica has more records than were measured, they would be cut although nothing proves
// that they diverge (I8). The data on the disks of the removed replicas carries replica ids that the range no longer
// has. So those replicas are never fenced and never counted. They serve as a source only for segments whose root hash
// is still in the catalogue.
//
// If the range has compacted segments, the kept replica may have an older generation of them, and the catalogued one
// may be lost. So the catalogue is emptied, no learner stays, and the next leader registers the segments that it has.
//
// With Empty instead of Keep, no replica is left to continue from, so all records are lost. The range continues with a
// new, empty replica on that node. Its log begins at To. Tiered segments stay.
type RecoverRange struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Keep is the replica to continue from.
	Keep vtop.ReplicaID `cbor:"2,keyasint,omitempty"`
	// Empty is the node that gets a new, empty replica. It is set only if Keep is 0.
	Empty  vtop.NodeName `cbor:"3,keyasint,omitempty"`
	Config uint64        `cbor:"4,keyasint,omitempty"`
	Epoch  vtop.Epoch    `cbor:"5,keyasint,omitempty"`
	// From is the log end of the kept replica, and [From, To) is the loss. To is the highest log end or floor that any
	// node reports.
	From vtop.Offset `cbor:"6,keyasint,omitempty"`
	To   vtop.Offset `cbor:"7,keyasint,omitempty"`
	// Reason is required. It is displayed to operators.
	Reason string `cbor:"8,keyasint,omitempty"`
	// At is in Unix milliseconds by the proposer's clock. The hold of the last points counts from it, and it gives
	// the end of the gap.
	At int64 `cbor:"9,keyasint,omitempty"`
	// Complete says that Keep had to acknowledge every record, as one of two voters. Nothing is lost, so no gap follows.
	Complete bool `cbor:"10,keyasint,omitempty" since:"offset-gaps"`
}

func (c *RecoverRange) check(s *shape) {
	s.rangeID(c.Range)
	s.must((c.Keep > 0) != (c.Empty != ""),
		"replica id is %d and the node for an empty replica is %q: set exactly one of them", c.Keep, c.Empty)
	s.utf8("node name", string(c.Empty), MaxName)
	s.must(c.Config > 0, "configuration version is 0")
	s.must(c.Epoch >= vtop.NoEpoch, "epoch %d is negative", c.Epoch)
	s.offset("end of the kept log", c.From)
	s.must(c.To >= c.From, "the lost offsets [%d, %d) end before they begin", c.From, c.To)
	s.must(c.Reason != "", "reason is empty")
	s.text("reason", c.Reason)
}

func (c *RecoverRange) apply(d *draft) Outcome {
	old, refusal := d.rangeOf(c.Range)
	if refusal == nil {
		refusal = c.fits(d, old)
	}
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	d.recoverTransactionsOn(c.Range, c.Empty == "" && c.From < old.Floor)
	d.holdLastPoints("a range was recovered", c.At)
	r := old.clone()
	if c.Empty != "" {
		c.startEmpty(d, r)
		return Outcome{ConfigVersion: r.ConfigVersion, ReplicaID: r.Replicas[0].ID}
	}
	c.keepOne(d, r)
	if r.Lease.Holder != "" {
		r.endLease(d, LeaseRevoked, "recovered from a lost majority: "+c.Reason, c.At)
	}
	lost := LostOffsets{
		From: c.From, To: c.To, Epoch: old.LastEpoch, Kept: r.Replicas[0].Replica, Floor: old.Floor, Reason: c.Reason,
		Index: d.index, At: c.At,
	}
	r.LostOffsets = appendCapped(r.LostOffsets, lost, MaxLostOffsets)
	noteLostUnread(d, r, lost)
	if !c.Complete {
		planGap(d, r, c.To, c.At)
	}
	r.Floor = min(old.Floor, c.From)
	r.LogEnd = c.From
	r.noteAcked()
	r.SettleMark = c.From // replaced by the start of the next epoch, before voters can change
	r.ConfigVersion++
	r.CatalogueEnd = min(old.CatalogueEnd, d.cutCatalogue(r.ID, c.From))
	if old.Compacted() {
		r.CatalogueEnd = min(r.CatalogueEnd, d.cutCatalogue(r.ID, 0))
	}
	r.Compaction = Compaction{Rounds: old.Compaction.Rounds, SavedBytes: old.Compaction.SavedBytes,
		Recovered: old.Compaction.Recovered}
	d.putRange(r)
	return Outcome{ConfigVersion: r.ConfigVersion}
}

func (c *RecoverRange) fits(d *draft, r *Range) *Refusal {
	name := d.s.RangeName(r.ID)
	if c.Config != r.ConfigVersion {
		return refusef(CodeStaleConfig, "%s is at configuration version %d, not %d", name, r.ConfigVersion, c.Config)
	}
	if c.Epoch != r.LastEpoch {
		return refusef(CodeStaleEpoch, "recovery of %s expects last epoch %d, but it is %d", name, c.Epoch, r.LastEpoch)
	}
	rep, ok := r.Replica(c.Keep)
	switch {
	case c.Empty != "" && c.To >= max(r.Floor, r.LogEnd):
		return d.takesReplica(c.Empty)
	case c.Empty != "":
		return refusef(CodeConflict,
			"cannot recover %s: it has records up to offset %d, above the start %d of the empty replica",
			name, max(r.Floor, r.LogEnd), c.To)
	case !ok:
		return refusef(CodeUnknownReplica, "cannot recover %s: it has no replica %d", name, c.Keep)
	case c.From < r.LogStart:
		return refusef(CodeBelowFloor,
			"cannot recover %s from replica %d on %q: its log ends at %d, below the log start %d: it has no usable record",
			name, rep.ID, rep.Node, c.From, r.LogStart)
	case c.To < r.Floor:
		return refusef(CodeConflict,
			"cannot recover %s: the floor is %d, above the measured loss [%d, %d): the range still gets records; measure again",
			name, r.Floor, c.From, c.To)
	}
	return nil
}

// startEmpty gives a range one new, empty replica that begins at To. r is not published yet.
func (c *RecoverRange) startEmpty(d *draft, r *Range) {
	d.s.lastReplica++
	fresh := Replica{Replica: vtop.Replica{Node: c.Empty, ID: d.s.lastReplica}, Role: Voter}
	for _, rep := range r.Replicas {
		if rep.Lost == "" {
			r.Losses = appendCapped(r.Losses,
				Loss{Replica: rep.Replica, Reason: "given up: " + c.Reason, Index: d.index, At: c.At}, MaxLosses)
		}
	}
	r.Replicas = []Replica{fresh}
	r.targetWith(c.Empty)
	if r.Lease.Holder != "" {
		r.endLease(d, LeaseRevoked, "given up: "+c.Reason, c.At)
	}
	lost := LostOffsets{
		From: r.LogStart, To: c.To, Epoch: r.LastEpoch, Kept: fresh.Replica, Floor: r.Floor, Reason: c.Reason, Index: d.index,
		At: c.At,
	}
	r.LostOffsets = appendCapped(r.LostOffsets, lost, MaxLostOffsets)
	if onlyGap := r.Tiered() && c.To == r.LogStart+1 && max(r.Floor, r.LogEnd) == r.LogStart; !onlyGap {
		noteLostUnread(d, r, lost)
	}
	if t, _ := d.s.Topic(r.ID.Topic); t.Source != nil && c.To > r.LogStart { // an import cannot fill in earlier offsets
		r.Copy.Stopped = fmt.Sprintf("a recovery has given up the records below offset %d", c.To)
	}
	giveUpAsGap(d, r, lost)
	r.LogStart, r.Floor, r.LogEnd, r.SettleMark = c.To, c.To, c.To, c.To
	r.Epochs, r.Acked = r.Epochs.Trim(r.Start()), nil
	r.ConfigVersion++
	d.dropSegments(r.ID, c.To)
	d.putRange(r)
}

// keepOne makes the kept replica the only voter of a range that is not published yet. Other replicas are recorded as
// lost, unless they already were. Learners on other nodes stay if no offset is lost.
func (c *RecoverRange) keepOne(d *draft, r *Range) {
	kept, _ := r.Replica(c.Keep)
	var learners []Replica
	for _, rep := range r.Replicas {
		switch {
		case rep.ID == c.Keep:
		case rep.Role == Learner && rep.Lost == "" && c.From == c.To && rep.Node != kept.Node && !r.Compacted():
			learners = append(learners, rep)
		case rep.Lost == "":
			reason := fmt.Sprintf("recovered from replica %d on %q: %s", kept.ID, kept.Node, c.Reason)
			r.Losses = appendCapped(r.Losses, Loss{Replica: rep.Replica, Reason: reason, Index: d.index, At: c.At}, MaxLosses)
		}
	}
	kept.Role, kept.Lost = Voter, "" // it has every record that the range still has to have
	r.Replicas = append([]Replica{kept}, learners...)
	r.targetWith(kept.Node)
}

// targetWith adds the node of the only remaining replica to the target.
func (r *Range) targetWith(node vtop.NodeName) {
	if !slices.Contains(r.Target, node) {
		r.Target = slices.Clone(r.Target)
		r.Target[0] = node
	}
}

// cutCatalogue removes the catalogue entries of a range that end above end. It returns the base of the first one
// removed, or the highest possible offset if there was none.
func (d *draft) cutCatalogue(id vtop.Range, end vtop.Offset) vtop.Offset {
	first := vtop.Offset(math.MaxInt64)
	for _, seg := range d.s.SegmentsIn(id, end, math.MaxInt64) {
		first = min(first, seg.Base)
		d.s.segments.Delete(seg)
	}
	return first
}
