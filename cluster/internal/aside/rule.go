package aside

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// verdict is what the metadata says about an item.
type verdict struct {
	fate   Fate
	reason string
	// With MayGo, a majority of the voters must still confirm that it has synced everything below need. It is 0 if no
	// record is needed.
	need vtop.Offset
	// keep has the files that stay even so, and keepReason says why.
	keep       []string
	keepReason string
	// lasting is true if the reason to stay must be remembered, because the metadata will forget it.
	lasting bool
	// verifying is true if the item waits for voters that are reading their records, or must be repaired.
	verifying bool
}

// facts has all that the rule knows in addition to an item.
type facts struct {
	self  vtop.NodeName
	state *fsm.State
	// wasCommitted is History.WasCommitted.
	wasCommitted func(r vtop.Range, at vtop.Offset, runs []vtop.EpochRun) bool
	// compare is needed only for segments whose epochs prove nothing.
	compare func(*segment, *fsm.Range) likeness
}

// deleted reports whether the metadata proves that all records of a range were deleted on purpose (E4).
func deleted(st *fsm.State, r vtop.Range) bool {
	_, exists := st.Topic(r.Topic)
	return r != vtop.Range{} && (st.Deleted(r.Topic) || !exists && st.Restore().Discarded(r.Topic))
}

// judge applies the rule to an item. It does no I/O of its own.
func (f facts) judge(it *item) verdict {
	switch {
	case it.failure != nil:
		return verdict{fate: Stays, reason: "it cannot be read: " + it.failure.Error()}
	case it.inUse:
		return verdict{fate: Stays, reason: "it is in use: a link makes it this node's present replica"}
	case deleted(f.state, it.rng):
		v := verdict{fate: MayGo, reason: "its topic was deleted"}
		v.keepStrangers(it)
		return v
	case it.note.Kept != "":
		return verdict{fate: Stays, reason: it.note.Kept}
	case it.cause == Rollback:
		return verdict{fate: Stays, reason: "the cluster has lost what it contains"}
	case it.cause == RaftEntries:
		return verdict{fate: Stays, reason: "the node keeps the last eight such files"}
	case it.cause == DamagedJournal:
		return verdict{fate: MayGo, reason: "it has no records"}
	case it.cause == OldMetadata:
		return verdict{fate: Stays, reason: "old metadata cannot be checked; delete it once the cluster is healthy"}
	case !it.hasSegments():
		return verdict{fate: Stays, reason: "it is not a replica, so it cannot be checked"}
	case it.content == nil:
		return verdict{fate: Unchecked, reason: "the node has not read it yet"}
	}
	v := f.judgeRecords(it)
	v.keepStrangers(it)
	return v
}

// keepStrangers keeps the files that vtop did not write, such as an operator's export.
func (v *verdict) keepStrangers(it *item) {
	for _, f := range it.files {
		if it.hasSegments() && !isRecordless(f.name) && !it.isSegment(f.name) {
			v.keep = append(v.keep, f.name)
			v.keepReason = cmp.Or(v.keepReason, fmt.Sprintf("vtop did not write the file %q", f.name))
		}
	}
}

// orEarlier follows an offset in the reason for an old copy. The epochs show where the two histories differ at the
// latest, because the cluster may have used the same epoch for other records.
const orEarlier = ". It may lack earlier records too, and have others at their offsets, so compare before you delete"

// judgeRecords judges the directory of a range whose topic was not deleted.
func (f facts) judgeRecords(it *item) verdict {
	rg, known := f.state.Range(it.rng)
	switch {
	case len(it.content.segments) == 0:
		return verdict{fate: MayGo, reason: "it has no records"}
	case !known:
		return verdict{fate: Stays, reason: "the metadata has neither its topic nor a deletion of it"}
	case it.content.unidentified != "":
		return verdict{fate: Stays, reason: "it cannot be checked: " + it.content.unidentified}
	case it.cause == WriteJournal && slices.ContainsFunc(rg.Replicas, f.isLostHere):
		return verdict{fate: Waits, reason: "it completes this node's lost replica, which is not replaced yet"}
	}
	doubted := it.note.OldCopy || f.wasOldCopy(rg, it.content.replica)
	for _, seg := range it.content.segments {
		if why := f.whyLost(rg, seg); why != "" {
			if doubted {
				why += orEarlier
			}
			return verdict{fate: Stays, reason: why, lasting: true}
		}
	}
	v := verdict{fate: MayGo, reason: "its records were deleted or moved to the store, or were never committed"}
	for _, seg := range it.content.segments {
		switch why, final := f.whyUnproven(rg, seg, doubted); {
		case !final:
			return verdict{fate: Waits, reason: why}
		case why != "":
			v.keep = append(append(v.keep, seg.file), seg.companions...)
			v.keepReason, v.lasting = cmp.Or(v.keepReason, why), v.lasting || seg.damage == ""
		default:
			if end := validEnd(rg, seg); end > max(seg.base, rg.LogStart) {
				v.need = max(v.need, end)
			}
		}
	}
	if v.need > rg.Floor {
		return verdict{fate: Waits, reason: fmt.Sprintf("it has records up to offset %d, and only those below %d are "+
			"known to be committed", v.need-1, rg.Floor)}
	}
	return v
}

func (f facts) isLostHere(rep fsm.Replica) bool { return rep.Node == f.self && rep.Lost != "" }

// validEnd returns the end of a segment without its divergent records, which were never committed (I8).
func validEnd(rg *fsm.Range, seg *segment) vtop.Offset {
	if cut, diverges := rg.Epochs.Cut(seg.runs, seg.end); diverges {
		return cut
	}
	return seg.end
}

// whyLost describes records of a segment that the cluster has lost, or may have lost. It returns "" if it has none.
func (f facts) whyLost(rg *fsm.Range, seg *segment) string {
	if len(seg.runs) == 0 {
		return ""
	}
	for i, lost := range rg.LostOffsets {
		if i == 0 && len(rg.LostOffsets) == fsm.MaxLostOffsets {
			lost.From = 0 // the metadata has dropped earlier recoveries
		}
		// The log start proves nothing here, because a recovery without a replica raises it. Neither does lost.To: a
		// node that was down can have more than the operator saw.
		if at := max(lost.From, seg.base); at < seg.end && epochAt(seg.runs, at) <= lost.Epoch {
			return fmt.Sprintf("a recovery gave up the records from offset %d on, and it has some of them", lost.From)
		}
	}
	last, _ := rg.Epochs.Last()
	if newest := seg.runs[len(seg.runs)-1].Epoch; newest > last.Epoch {
		return fmt.Sprintf("it has records of epoch %d, but the last epoch in the metadata is %d", newest, last.Epoch)
	}
	cut := validEnd(rg, seg)
	if cut < seg.end && (f.wasCommitted(rg.ID, cut, seg.runs) || f.beforeRecovery(rg, epochAt(seg.runs, cut))) {
		return fmt.Sprintf("the cluster lacks its records from offset %d on, which may have been acknowledged", cut)
	}
	return ""
}

func epochAt(runs []vtop.EpochRun, at vtop.Offset) (epoch vtop.Epoch) {
	for _, run := range runs {
		if run.Start <= at {
			epoch = run.Epoch
		}
	}
	return epoch
}

// beforeRecovery reports whether an epoch was the last before a recovery of the metadata, which skips many epochs. The
// lost entries may have changed the voters, so its divergent records may have been committed.
func (f facts) beforeRecovery(rg *fsm.Range, epoch vtop.Epoch) bool {
	next := slices.IndexFunc(rg.Epochs, func(e vtop.EpochStart) bool { return e.Epoch > epoch })
	return len(f.state.Recoveries()) > 0 && next >= 0 && rg.Epochs[next].Epoch-epoch > limits.SkippedEpochs/2
}

// wasOldCopy reports whether a replica of this node was lost because its disk counted as an old copy. With the id 0,
// any replica counts. All releases use these words in the reason.
func (f facts) wasOldCopy(rg *fsm.Range, id vtop.ReplicaID) bool {
	return slices.ContainsFunc(rg.Losses, func(l fsm.Loss) bool {
		return l.Replica.Node == f.self && (id == 0 || l.Replica.ID == id) && strings.Contains(l.Reason, "old copy")
	})
}

// whyUnproven says why the cluster's records at the offsets of a segment may be others than its own, or returns "".
//
// Normally epoch and offset identify a record (I5). But a majority that ran on old copies uses the same epochs again,
// and the disk with the lost history then counts as the old copy. So a doubted segment needs a match of its bytes.
func (f facts) whyUnproven(rg *fsm.Range, seg *segment, doubted bool) (why string, final bool) {
	root, twin := f.rootOfTwin(rg, seg)
	recovered := slices.ContainsFunc(rg.LostOffsets, func(l fsm.LostOffsets) bool { return l.From < seg.limit })
	switch {
	case seg.damage != "" && (seg.limit > rg.LogStart || recovered):
		return fmt.Sprintf("%s cannot be checked: %s", seg.file, seg.damage), true
	case seg.end <= max(seg.base, rg.Start()):
		return "", true
	case twin && root != seg.root:
		return fmt.Sprintf("%s differs from the cluster's segment at the same offsets", seg.file), true
	case twin || !doubted:
		return "", true
	}
	const cause = "the disk counted as an old copy, and "
	if cut := validEnd(rg, seg); cut < seg.end {
		return fmt.Sprintf(cause+"the cluster lacks the records of %s from offset %d on"+orEarlier, seg.file, cut), true
	}
	switch f.compare(seg, rg) {
	case same:
		return "", true
	case different:
		return cause + seg.file + " has other records than the cluster at the same offsets", true
	case incomparable:
		return cause + "this node has nothing to compare " + seg.file + " with", true
	}
	return cause + "this node's new replica does not have all its offsets yet", false
}

// rootOfTwin finds the cluster's segment with the offsets and the generation of a sealed one, also in the tier.
func (f facts) rootOfTwin(rg *fsm.Range, seg *segment) (root [32]byte, ok bool) {
	if seg.root == root {
		return root, false
	}
	if listed, ok := f.state.Segment(rg.ID, seg.base); ok {
		return listed.Root, listed.End == seg.end && listed.Generation == seg.generation
	}
	if tiered, ok := f.state.TieredAt(rg.ID, seg.base); ok {
		return tiered.Root, tiered.Base == seg.base && tiered.End == seg.end && tiered.Generation == seg.generation
	}
	return root, false
}
