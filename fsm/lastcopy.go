package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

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
