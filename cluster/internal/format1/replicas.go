package format1

import (
	"bytes"
	"fmt"
	"slices"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands that change the replicas of a range, or its preferred nodes.

type replica = pb.RangeRecord_Replica

// The kinds of ChangeReplicas.
const addLearner, promoteLearner, removeVoter, removeLearner = 1, 2, 3, 4

func onNode(node string) func(*replica) bool {
	return func(rep *replica) bool { return rep.Node == node }
}

func isLost(rep *replica) bool { return rep.Lost != "" }

func canVote(rep *replica) bool { return rep.GetRole() == voter && rep.Lost == "" }

// find returns the first matching replica, or nil.
func find(r *pb.RangeRecord, match func(*replica) bool) *replica {
	if i := slices.IndexFunc(r.GetReplicas(), match); i >= 0 {
		return r.Replicas[i]
	}
	return nil
}

func replicaOf(r *pb.RangeRecord, id uint64) *replica {
	return find(r, func(rep *replica) bool { return rep.Id == id })
}

// voterOn returns the node's voter if it is not lost.
func voterOn(r *pb.RangeRecord, node string) *replica {
	return find(r, func(rep *replica) bool { return rep.Node == node && canVote(rep) })
}

// intactOn returns the node's replica that is not lost.
func intactOn(r *pb.RangeRecord, node string) *replica {
	return find(r, func(rep *replica) bool { return rep.Node == node && !isLost(rep) })
}

// voters includes the lost ones.
func voters(r *pb.RangeRecord) []*replica {
	return slices.DeleteFunc(slices.Clone(r.Replicas), func(rep *replica) bool { return rep.Role != voter })
}

func without(list []*replica, gone *replica) []*replica {
	return slices.DeleteFunc(slices.Clone(list), func(rep *replica) bool { return rep == gone })
}

// rangesOf returns the ranges with a replica on the node.
func (s *State) rangesOf(node string) []*pb.RangeRecord {
	return slices.DeleteFunc(s.ranges.Values(), func(r *pb.RangeRecord) bool { return find(r, onNode(node)) == nil })
}

func (s *State) addReplica(r *pb.RangeRecord, node string, role uint32) {
	s.cluster.LastReplica++
	r.Replicas = append(r.Replicas, &replica{Node: node, Id: s.cluster.LastReplica, Role: role})
}

// replicasChanged is the last step of every change of a range's replicas.
func (s *State) replicasChanged(r *pb.RangeRecord) {
	r.ConfigVersion++
	r.QuorumPosition = noOffset
	s.repairsFollow(r)
}

func (s *State) changeReplicas(c *pb.ChangeReplicas) {
	r := s.leading(c.Range, c.Epoch, c.Config)
	if r == nil {
		return
	}
	rep := replicaOf(r, c.ReplicaId)
	settled := r.QuorumPosition != noOffset && r.QuorumPosition >= r.SettleMark &&
		c.SettleMark >= max(r.Floor, lastEpoch(r).GetStart())
	switch {
	case c.Change == addLearner && s.present(c.Node, 0) && intactOn(r, c.Node) == nil && len(r.Replicas) < maxReplicas:
		s.addReplica(r, c.Node, learner)
	case c.Change == promoteLearner && rep.GetRole() == learner && !isLost(rep) && settled &&
		!slices.ContainsFunc(voters(r), isLost):
		s.promote(r, rep)
		r.SettleMark = c.SettleMark
	case c.Change == removeVoter && rep.GetRole() == voter && settled && mayLeave(r, rep):
		r.Replicas, r.SettleMark = without(r.Replicas, rep), c.SettleMark
	case c.Change == removeLearner && rep.GetRole() == learner && (isLost(rep) || s.repairOf(r, rep) == nil):
		r.Replicas = without(r.Replicas, rep)
	default:
		return
	}
	s.replicasChanged(r)
}

// mayLeave reports whether a voter is not the leader, and whether a majority of the others can vote.
func mayLeave(r *pb.RangeRecord, rep *replica) bool {
	rest := without(voters(r), rep)
	able := slices.DeleteFunc(slices.Clone(rest), isLost)
	return (rep.Node != r.Holder || isLost(rep)) && len(able) > len(rest)/2
}

func (s *State) promote(r *pb.RangeRecord, rep *replica) {
	rep.Role = voter
	request := s.repairOf(r, rep).GetRequest()
	if request != nil && !slices.Contains(r.Preferred, rep.Node) {
		if i := slices.Index(r.Preferred, request.Replace); i >= 0 {
			r.Preferred[i] = rep.Node
		}
	}
	s.prefer(r, rep.Node, request.GetOrigin() == originHeal && request.Replace == "")
}

// prefer adds a node to the preferred ones: in a free place, or else at the end.
func (s *State) prefer(r *pb.RangeRecord, node string, votersOnly bool) {
	if !slices.Contains(r.Preferred, node) && !s.takeFreePlace(r, node, votersOnly) {
		r.Preferred = append(r.Preferred, node)
	}
}

// takeFreePlace replaces the first preferred node that has no replica, and to which no repair brings one.
func (s *State) takeFreePlace(r *pb.RangeRecord, node string, votersOnly bool) bool {
	for i, name := range r.Preferred {
		holds := func(rep *replica) bool { return rep.Node == name && (rep.Role == voter || !votersOnly) }
		if !s.bringsReplica(r, name) && find(r, holds) == nil {
			r.Preferred[i] = node
			return true
		}
	}
	return false
}

func (s *State) setPreferred(c *pb.SetPreferred) {
	for _, item := range c.Items {
		r := s.rangeOf(item.Range)
		unfit := func(node string) bool {
			return !s.present(node, 0) || intactOn(r, node) == nil && !s.bringsReplica(r, node)
		}
		if r != nil && !slices.ContainsFunc(item.Nodes, unfit) && !slices.Equal(r.Preferred, item.Nodes) {
			r.Preferred = item.Nodes
			s.endUnneeded(r)
		}
	}
}

func (s *State) markReplicasLost(c *pb.MarkReplicasLost) {
	n := s.node(c.Node, c.Incarnation)
	if n == nil || !bytes.Equal(n.Identity.GetStorage(), c.Storage) {
		return
	}
	for _, item := range c.Items {
		r := s.rangeOf(item.Range)
		if rep := replicaOf(r, item.ReplicaId); rep != nil && rep.Node == c.Node {
			s.lose(r, rep, c.Reason, c.At)
		}
	}
}

func (s *State) loseAll(node, reason string, at int64) {
	for _, r := range s.rangesOf(node) {
		if rep := intactOn(r, node); rep != nil {
			s.lose(r, rep, reason, at)
		}
	}
}

func (s *State) lose(r *pb.RangeRecord, rep *replica, reason string, at int64) {
	if isLost(rep) {
		return
	}
	rep.Lost = reason
	s.noteLoss(r, rep, reason, at)
	if rep.Role == voter && r.Holder == rep.Node {
		s.endLease(r, leaseRevoked, reason, at)
	}
	s.replicasChanged(r)
}

func (s *State) noteLoss(r *pb.RangeRecord, rep *replica, reason string, at int64) {
	r.Losses = appendCapped(r.Losses,
		&pb.RangeRecord_Loss{Node: rep.Node, ReplicaId: rep.Id, Reason: reason, Index: s.Index(), At: at}, maxLosses)
}

// dropLearner removes a replica if it exists and is a learner.
func (s *State) dropLearner(id *pb.RangeID, replicaID uint64) {
	r := s.rangeOf(id)
	if rep := replicaOf(r, replicaID); rep.GetRole() == learner {
		r.Replicas = without(r.Replicas, rep)
		s.replicasChanged(r)
	}
}

func (s *State) recoverRange(c *pb.RecoverRange) {
	r := s.rangeOf(c.Range)
	kept := replicaOf(r, c.Keep)
	if kept == nil || isLost(kept) || c.Config != r.ConfigVersion || c.Epoch != r.LastEpoch || c.From < r.LogStart ||
		c.To < r.Floor {
		return
	}
	for _, rep := range without(r.Replicas, kept) {
		if !isLost(rep) {
			s.noteLoss(r, rep, fmt.Sprintf(textRecoveredFrom, kept.Id, kept.Node, c.Reason), c.At)
		}
	}
	kept.Role, r.Replicas = voter, []*replica{kept}
	s.prefer(r, kept.Node, false)
	if r.Holder != "" {
		s.endLease(r, leaseRevoked, textRecovered+c.Reason, c.At)
	}
	r.LostOffsets = appendCapped(r.LostOffsets, &pb.RangeRecord_LostOffsets{From: c.From, To: c.To, Epoch: r.LastEpoch,
		Node: kept.Node, ReplicaId: kept.Id, Floor: r.Floor, Reason: c.Reason, Index: s.Index(), At: c.At},
		maxLostOffsets)
	r.Floor, r.LogEnd, r.SettleMark = min(r.Floor, c.From), c.From, c.From
	key := rangeKey(r.Id)
	catalogue := s.catalogues[key]
	if i := slices.IndexFunc(catalogue, func(seg *pb.SegmentRecord) bool { return seg.End > c.From }); i >= 0 {
		r.CatalogueEnd, s.catalogues[key] = min(r.CatalogueEnd, catalogue[i].Base), catalogue[:i]
	}
	s.replicasChanged(r)
}
