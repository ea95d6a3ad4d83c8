package diagnosis

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// checkReadable reports the first damaged segment of a range's leader that no running node can replace.
func (d Diagnosis) checkReadable(s *adminapi.Status, r *fsm.Range) {
	if offset, found := d.FirstUnreadable(r); found {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kind.Unreadable, Subject: d.State.RangeName(r.ID), Hint: d.unreadableHint(r),
			Message: fmt.Sprintf("consumers are stuck at offset %d: no running node has an intact copy of that segment", offset),
		})
	}
}

// FirstUnreadable returns the first offset that is damaged on the leader, and intact on no running node.
func (d Diagnosis) FirstUnreadable(r *fsm.Range) (offset int64, found bool) {
	leader := d.LeaderReport(r)
	if leader == nil {
		return 0, false
	}
	for _, hole := range leader.Holes {
		offset = max(hole.Base, leader.LogStart)
		intact := func(rep fsm.Replica) bool { return rep.Lost == "" && canRead(d.OwnReport(r, rep), offset) }
		if offset < hole.End && !slices.ContainsFunc(r.Replicas, intact) {
			return offset, true
		}
	}
	return 0, false
}

// canRead reports whether a replica has the offset in a segment without known damage.
func canRead(own *adminapi.LocalRange, offset int64) bool {
	return own != nil && offset < own.LogEnd &&
		!slices.ContainsFunc(own.Holes, func(h adminapi.LocalHole) bool { return h.Base <= offset && offset < h.End })
}

func (d Diagnosis) unreadableHint(r *fsm.Range) string {
	var absent []vtop.NodeName
	for _, v := range r.Voters() {
		if v.CanVote() && d.OwnReport(r, v) == nil {
			absent = append(absent, v.Node)
		}
	}
	if len(absent) > 0 {
		return fmt.Sprintf("bring back %s, which may have an intact copy", phrase.AnyOf(lookup.NodeNames(absent)))
	}
	return "run vtopctl scrub, which rebuilds manifests; if the segment stays bad, restore its file from a backup and " +
		"scrub again"
}

// withoutUnreadableSymptoms leaves out the problems of single replicas that an unreadable range explains.
func withoutUnreadableSymptoms(problems []adminapi.Problem) []adminapi.Problem {
	unreadable := map[string]bool{}
	for _, problem := range problems {
		if problem.Kind == kind.Unreadable {
			unreadable[problem.Subject] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(problems), func(problem adminapi.Problem) bool {
		return slices.Contains([]string{kind.Damaged, kind.RepairStuck, kind.CompactionStuck}, problem.Kind) &&
			unreadable[problem.Range]
	})
}
