package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

func (s *State) checkRanges() error {
	seen := make(map[vtop.ReplicaID]vtop.Range)
	replicas := func(r *Range) error { return r.checkReplicas(s) }
	for r := range s.Ranges() {
		for _, rep := range r.Replicas {
			if other, ok := seen[rep.ID]; ok {
				return fmt.Errorf("I10: ranges %s and %s share replica id %d", s.RangeName(other), s.RangeName(r.ID), rep.ID)
			}
			seen[rep.ID] = r.ID
		}
		for _, check := range []func(*Range) error{replicas, checkLease, checkEpochs, checkOffsets} {
			if err := check(r); err != nil {
				return fmt.Errorf("range %s: %w", s.RangeName(r.ID), err)
			}
		}
	}
	return s.checkHeld()
}

// checkHeld checks the index from nodes to their replicas.
func (s *State) checkHeld() error {
	replicas := 0
	for r := range s.Ranges() {
		for _, rep := range r.Replicas {
			if _, ok := s.held.Get(nodeReplica{rep.Node, r.ID, rep.ID}); !ok {
				return fmt.Errorf("replica %d of %s on %q is not in the index", rep.ID, s.RangeName(r.ID), rep.Node)
			}
			replicas++
		}
	}
	if s.held.Len() != replicas {
		return fmt.Errorf("the index has %d replicas, but %d exist", s.held.Len(), replicas)
	}
	return nil
}

func (r *Range) checkReplicas(s *State) error {
	if r.ConfigVersion == 0 || len(r.Voters()) == 0 || len(r.Replicas) > MaxReplicas {
		return fmt.Errorf("invalid configuration: version %d, %d replicas", r.ConfigVersion, len(r.Replicas))
	}
	if len(r.Target) == 0 || len(r.Target) > MaxReplicas || r.Factor < 1 || r.Factor > MaxReplicas {
		return fmt.Errorf("I13: invalid target %v or replication factor %d", r.Target, r.Factor)
	}
	for i, n := range r.Target {
		if _, known := s.Node(n); !known || slices.Contains(r.Target[:i], n) {
			return fmt.Errorf("target %v: node %q is unknown or a duplicate", r.Target, n)
		}
	}
	present := make(map[vtop.NodeName]bool)
	for i, rep := range r.Replicas {
		repeated := slices.ContainsFunc(r.Replicas[:i], func(other Replica) bool { return other.ID == rep.ID })
		if repeated || rep.ID <= 0 || rep.ID > s.lastReplica {
			return fmt.Errorf("replica id %d is a duplicate, 0, or above the last one assigned (%d)", rep.ID, s.lastReplica)
		}
		if rep.Role != Voter && rep.Role != Learner {
			return fmt.Errorf("replica %d has unknown role %d", rep.ID, rep.Role)
		}
		n, ok := s.Node(rep.Node)
		if !ok || n.State == NodeGone && rep.Lost == "" {
			return fmt.Errorf("replica %d is on node %q, which is unknown or gone", rep.ID, rep.Node)
		}
		if rep.Lost == "" && present[rep.Node] {
			return fmt.Errorf("node %q has two replicas that are not lost", rep.Node)
		}
		present[rep.Node] = present[rep.Node] || rep.Lost == ""
	}
	return nil
}

func checkLease(r *Range) error {
	if len(r.Changes) > MaxLeaseChanges || len(r.Losses) > MaxLosses {
		return fmt.Errorf("I13: history has %d lease changes and %d losses", len(r.Changes), len(r.Losses))
	}
	if len(r.LostOffsets) > MaxLostOffsets {
		return fmt.Errorf("I13: history has %d recoveries", len(r.LostOffsets))
	}
	if r.Lease == (vtop.Lease{}) {
		if r.Started || r.GrantIndex != 0 || r.QuorumPosition != NoOffset {
			return fmt.Errorf("has no lease, but started is %t, grant index %d, quorum position %d", r.Started, r.GrantIndex,
				r.QuorumPosition)
		}
		return nil
	}
	if r.Lease.Range != r.ID || r.Lease.Epoch != r.LastEpoch || r.Lease.Epoch < 1 || r.Lease.Incarnation == 0 ||
		r.GrantIndex == 0 {
		return fmt.Errorf("I5: invalid lease %+v: last epoch %d, grant index %d", r.Lease, r.LastEpoch, r.GrantIndex)
	}
	if _, ok := r.VoterOn(r.Lease.Holder); !ok {
		return fmt.Errorf("I10: holder %q has no replica that can vote", r.Lease.Holder)
	}
	last, ok := r.Epochs.Last()
	if r.Started != (ok && last.Epoch == r.Lease.Epoch) {
		return fmt.Errorf("lease of epoch %d has started: %t, but the epoch table ends with epoch %d", r.Lease.Epoch,
			r.Started, last.Epoch)
	}
	if !r.Started && r.QuorumPosition != NoOffset {
		return fmt.Errorf("quorum position is %d, but the epoch has not started", r.QuorumPosition)
	}
	return nil
}

func checkEpochs(r *Range) error {
	for i, e := range r.Epochs {
		if e.Epoch < 1 || e.Epoch > r.LastEpoch || e.Start < 0 {
			return fmt.Errorf("I8: invalid epoch table entry %+v: last epoch %d", e, r.LastEpoch)
		}
		if i > 0 && (e.Epoch <= r.Epochs[i-1].Epoch || e.Start <= r.Epochs[i-1].Start) {
			return fmt.Errorf("I8: epoch table entry %+v after %+v: out of order", e, r.Epochs[i-1])
		}
	}
	if len(r.Epochs.Trim(r.Start())) != len(r.Epochs) {
		return fmt.Errorf("I13: epoch table %v is not trimmed to log start %d", r.Epochs, r.Start())
	}
	return nil
}

func checkOffsets(r *Range) error {
	for _, l := range r.LostOffsets {
		if l.From < 0 || l.To < l.From || l.To < l.Floor || l.Epoch > r.LastEpoch {
			return fmt.Errorf("invalid lost offsets [%d, %d) up to epoch %d with floor %d: last epoch %d", l.From, l.To, l.Epoch,
				l.Floor, r.LastEpoch)
		}
	}
	if err := r.Gaps.Check(); err != nil {
		return err
	}
	for i, a := range r.Acked {
		rep, ok := r.Replica(a.ID)
		if !ok || rep.Role != Voter || a.End <= 0 || a.End > r.LogEnd || i > 0 && a.ID <= r.Acked[i-1].ID {
			return fmt.Errorf("I10: replica %d (%s) cannot have acknowledged offset %d: log end %d", a.ID, rep.Role, a.End,
				r.LogEnd)
		}
	}
	if r.LogStart < 0 || r.LogStart > r.Floor || r.Floor > r.LogEnd {
		return fmt.Errorf("I1: log start %d, floor %d and log end %d are not in order", r.LogStart, r.Floor, r.LogEnd)
	}
	if r.CatalogueEnd < 0 || r.CatalogueEnd > r.Floor {
		return fmt.Errorf("I9: catalogue ends at %d, but the floor is %d", r.CatalogueEnd, r.Floor)
	}
	if r.QuorumPosition < NoOffset || r.QuorumPosition > r.LogEnd || r.SettleMark < 0 {
		return fmt.Errorf("invalid quorum position %d or settle mark %d: log end %d", r.QuorumPosition, r.SettleMark,
			r.LogEnd)
	}
	return nil
}
