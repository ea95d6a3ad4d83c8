package fsm

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
)

// Rules that several commands share.

// node finds a node. If incarnation is not 0, it must be the registered one.
func (d *draft) node(name vtop.NodeName, incarnation vtop.Incarnation) (*Node, *Refusal) {
	n, ok := d.s.Node(name)
	if !ok {
		return nil, refusef(CodeUnknownNode, "node %q is not registered", name)
	}
	if incarnation != 0 && incarnation != n.Incarnation {
		return nil, refusef(CodeStaleIncarnation, "node %q is registered with incarnation %d, not %d", name, n.Incarnation,
			incarnation)
	}
	return n, nil
}

func (d *draft) topic(id vtop.TopicID) (*Topic, *Refusal) {
	topic, ok := d.s.Topic(id)
	if !ok {
		return nil, refusef(CodeUnknownRange, "no topic has id %s", id)
	}
	return topic, nil
}

func (d *draft) rangeOf(id vtop.Range) (*Range, *Refusal) {
	r, ok := d.s.Range(id)
	if !ok {
		return nil, refusef(CodeUnknownRange, "range %s does not exist", d.s.RangeName(id))
	}
	return r, nil
}

// leased finds a range, whose lease must have the given epoch.
func (d *draft) leased(id vtop.Range, e vtop.Epoch) (*Range, *Refusal) {
	r, refusal := d.rangeOf(id)
	if refusal != nil {
		return nil, refusal
	}
	if r.Lease.Holder == "" {
		return nil, refusef(CodeStaleEpoch, "%s has no lease: the command names epoch %d, the last one was %d",
			d.s.RangeName(id), e, r.LastEpoch)
	}
	if r.Lease.Epoch != e {
		return nil, refusef(CodeStaleEpoch, "the lease of %s has epoch %d (held by %q), not epoch %d", d.s.RangeName(id),
			r.Lease.Epoch, r.Lease.Holder, e)
	}
	return r, nil
}

// leading finds a range, whose lease must have the given epoch and have started. If config is not 0, it must be the
// range's configuration version.
func (d *draft) leading(id vtop.Range, e vtop.Epoch, config uint64) (*Range, *Refusal) {
	r, refusal := d.leased(id, e)
	if refusal != nil {
		return nil, refusal
	}
	if !r.Started {
		return nil, refusef(CodeNotStarted, "epoch %d of %s has not started", e, d.s.RangeName(id))
	}
	if config != 0 && config != r.ConfigVersion {
		return nil, refusef(CodeStaleConfig, "%s is at configuration version %d, not %d", d.s.RangeName(id), r.ConfigVersion,
			config)
	}
	return r, nil
}

// takesReplica refuses a node that cannot get a replica.
func (d *draft) takesReplica(name vtop.NodeName) *Refusal {
	n, refusal := d.node(name, 0)
	if refusal != nil {
		return refusal
	}
	if n.State == NodeGone {
		return refusef(CodeNodeGone, "node %q was removed from the cluster: it cannot get a replica", name)
	}
	return nil
}

// TakesNewReplica refuses a node that may not get a new replica: one that is unknown, removed or draining.
func (s *State) TakesNewReplica(name vtop.NodeName) *Refusal {
	t := &draft{s: s}
	if refusal := t.takesReplica(name); refusal != nil {
		return refusal
	}
	if n, _ := s.Node(name); n.State == NodeDraining {
		return refusef(CodeConflict, "node %q is draining: it cannot get a new replica", name)
	}
	return nil
}

// admitsPlacement checks all nodes of a placement before anything is changed.
func (d *draft) admitsPlacement(ranges [][]vtop.NodeName) *Refusal {
	if n := d.s.ranges.Len() + len(ranges); n > MaxRanges {
		return refusef(CodeLimit, "cannot create %d ranges: there would be %d, at most %d", len(ranges), n, MaxRanges)
	}
	for _, nodes := range ranges {
		for _, name := range nodes {
			if refusal := d.takesReplica(name); refusal != nil {
				return refusal
			}
		}
	}
	return nil
}

// addRanges creates ranges from index first on, and assigns the ids of their replicas.
func (d *draft) addRanges(topic vtop.TopicID, first, factor int32, ranges [][]vtop.NodeName) {
	for i, nodes := range ranges {
		r := &Range{
			ID:     vtop.Range{Topic: topic, Index: first + int32(i)},
			Target: slices.Clone(nodes), Factor: max(factor, int32(len(nodes))), ConfigVersion: 1, LastEpoch: d.s.firstEpoch,
			QuorumPosition: NoOffset,
		}
		for _, n := range nodes {
			d.s.lastReplica++
			r.Replicas = append(r.Replicas, Replica{Replica: vtop.Replica{Node: n, ID: d.s.lastReplica}, Role: Voter})
		}
		d.putRange(r)
	}
}

// changedConfig returns a changed copy of old. It first removes the deleted keys, and then adds those in set.
func changedConfig(old, set map[string]string, deleted []string) map[string]string {
	config := make(map[string]string, len(old)+len(set))
	maps.Copy(config, old)
	for _, k := range deleted {
		delete(config, k)
	}
	maps.Copy(config, set)
	return config
}

// identityTaken refuses a data directory or a Raft id that is registered under another name.
func (d *draft) identityTaken(name vtop.NodeName, id Identity) *Refusal {
	for n := range d.s.Nodes() {
		if n.Name == name || n.State == NodeGone {
			continue
		}
		if n.Storage == id.Storage {
			return refusef(CodeConflict,
				"data directory %s is already registered as node %q, not %q: start it with its old name", id.Storage, n.Name, name)
		}
		if n.RaftID == id.RaftID {
			return refusef(CodeConflict, "raft id %s is already registered as node %q, not %q: raft.db was copied", id.RaftID,
				n.Name, name)
		}
	}
	return nil
}

func (d *draft) registration(name vtop.NodeName) Registration {
	n, ok := d.s.Node(name)
	if !ok {
		return Registration{}
	}
	return Registration{Broker: n.Broker, Storage: n.Storage, Incarnation: n.Incarnation}
}

// replaceOwner gives a name to another data directory. All replicas of the old one are marked lost.
func (d *draft) replaceOwner(old *Node, id Identity, reason string, at int64) {
	n := *old
	n.Identity, n.State, n.Pending, n.RegisteredAt = id, NodeActive, nil, at
	n.SilentSince, n.MoreKafka = 0, ""
	d.putNode(&n)
	d.loseAll(n.Name, reason, at)
	d.endCoordinators(n.Name)
}

// loseAll marks every replica of a node lost.
func (d *draft) loseAll(node vtop.NodeName, reason string, at int64) {
	for _, r := range slices.Collect(d.s.RangesOf(node)) {
		for _, rep := range r.Replicas {
			if rep.Node == node {
				d.lose(r, rep, reason, at)
				r, _ = d.s.Range(r.ID)
			}
		}
	}
}

// lose marks one replica lost, unless it already is. The configuration version rises, so that every leader counts the
// quorum again. A lease that depends on the replica ends (I10).
func (d *draft) lose(old *Range, rep Replica, reason string, at int64) {
	if rep.Lost != "" {
		return
	}
	r := old.clone()
	r.Replicas = slices.Clone(old.Replicas)
	i := slices.IndexFunc(r.Replicas, func(x Replica) bool { return x.ID == rep.ID })
	r.Replicas[i].Lost = reason
	r.ConfigVersion++
	r.QuorumPosition = NoOffset
	r.Losses = appendCapped(r.Losses, Loss{Replica: rep.Replica, Reason: reason, Index: d.index, At: at}, MaxLosses)
	if rep.Role == Voter && r.Lease.Holder == rep.Node {
		r.endLease(d, LeaseRevoked, reason, at)
	}
	d.putRange(r)
}

// endLease ends the lease of a range that is not published yet. LastEpoch stays, so the epoch is never used again.
func (r *Range) endLease(d *draft, event LeaseEvent, reason string, at int64) {
	r.note(d, event, reason, at)
	r.Lease, r.Started = vtop.Lease{}, false
	r.GrantIndex, r.GrantedAt, r.GrantReason = 0, 0, ""
	r.QuorumPosition = NoOffset
}

// note adds an event of the present lease to the range's history.
func (r *Range) note(d *draft, event LeaseEvent, reason string, at int64) {
	r.Changes = appendCapped(r.Changes, LeaseChange{
		Event: event, Epoch: r.Lease.Epoch, Holder: r.Lease.Holder, Incarnation: r.Lease.Incarnation,
		Reason: reason, Index: d.index, At: at,
	}, MaxLeaseChanges)
}

// appendCapped returns a new list with v at its end and at most limit entries. It does not change the old list, which
// an older State may use.
func appendCapped[T any](list []T, v T, limit int) []T {
	if over := len(list) + 1 - limit; over > 0 {
		list = list[over:]
	}
	out := make([]T, 0, len(list)+1)
	return append(append(out, list...), v)
}
