package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const kindUnreadable = "range_unreadable"

// damagedTopics lists the topics with a damaged leader, for which checkReadable needs the details of all replicas.
func (p *picture) damagedTopics() string {
	topics := map[vtop.TopicID]bool{}
	for _, l := range p.locals {
		for i, group := range l.Leases {
			if !group.Value.Damaged {
				continue
			}
			for r := range l.Leases[i : i+1].ByRange() {
				topics[r.Topic] = true
			}
		}
	}
	return topicList(p.state, topics)
}

// checkReadable reports the first damaged segment of a range's leader that no running node can replace.
func (p *picture) checkReadable(s *adminapi.Status, r *fsm.Range) {
	leader := p.leader(r)
	if leader == nil {
		return
	}
	for _, hole := range leader.Holes {
		offset := max(hole.Base, leader.LogStart)
		intact := func(rep fsm.Replica) bool { return rep.Lost == "" && canRead(p.answers(r, rep), offset) }
		if offset >= hole.End || slices.ContainsFunc(r.Replicas, intact) {
			continue
		}
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kindUnreadable, Subject: p.state.RangeName(r.ID), Hint: p.unreadableHint(r),
			Message: fmt.Sprintf("consumers are stuck at offset %d: no running node has an intact copy of that segment", offset),
		})
		return
	}
}

// canRead reports whether a replica has the offset in a segment without known damage.
func canRead(own *adminapi.LocalRange, offset int64) bool {
	return own != nil && offset < own.LogEnd &&
		!slices.ContainsFunc(own.Holes, func(h adminapi.LocalHole) bool { return h.Base <= offset && offset < h.End })
}

func (p *picture) unreadableHint(r *fsm.Range) string {
	var absent []vtop.NodeName
	for _, v := range r.Voters() {
		if v.CanVote() && p.answers(r, v) == nil {
			absent = append(absent, v.Node)
		}
	}
	if len(absent) > 0 {
		return fmt.Sprintf("bring back %s, which may have an intact copy", anyOf(nodeNames(absent)))
	}
	return "run vtopctl scrub, which rebuilds manifests; if the segment stays bad, restore its file from a backup and " +
		"scrub again"
}

// withoutUnreadableSymptoms leaves out the problems of single replicas that an unreadable range explains.
func withoutUnreadableSymptoms(problems []adminapi.Problem) []adminapi.Problem {
	unreadable := map[string]bool{}
	for _, problem := range problems {
		if problem.Kind == kindUnreadable {
			unreadable[problem.Subject] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(problems), func(problem adminapi.Problem) bool {
		return slices.Contains([]string{kindDamaged, kindRepairStuck, kindCompactionStuck}, problem.Kind) &&
			slices.ContainsFunc(strings.Fields(problem.Subject), func(word string) bool { return unreadable[word] })
	})
}
