package format1

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The commands about the cluster and its nodes.

func (s *State) bootstrapCluster(c *pb.BootstrapCluster) {
	if len(s.cluster.Id) == 0 {
		s.cluster.Id, s.cluster.Level, s.cluster.Generation, s.cluster.CreatedAt = c.Id, c.Level, 1, c.At
	}
}

func (s *State) setHeal(c *pb.SetHeal) {
	s.cluster.HealPaused, s.cluster.HealWhy, s.cluster.HealIndex, s.cluster.HealAt = c.Paused, c.Why, s.Index(), c.At
}

func (s *State) allocateProducerIDs(c *pb.AllocateProducerIDs) {
	if s.node(c.Node, c.Incarnation) != nil && s.cluster.NextProducerId <= math.MaxInt64-int64(c.Count) {
		s.cluster.NextProducerId += int64(c.Count)
	}
}

// node returns a node, or nil. Unless incarnation is 0, it must be the registered one.
func (s *State) node(name string, incarnation uint64) *pb.NodeRecord {
	n, _ := s.nodes.Get(name)
	if incarnation != 0 && incarnation != n.GetIdentity().GetIncarnation() {
		return nil
	}
	return n
}

// present is like node, but reports whether the node exists and is not gone.
func (s *State) present(name string, incarnation uint64) bool {
	n := s.node(name, incarnation)
	return n != nil && n.State != nodeGone
}

func sameStorage(a, b *pb.Identity) bool { return bytes.Equal(a.GetStorage(), b.GetStorage()) }

// identityTaken reports whether the data directory or the Raft id is registered under another name.
func (s *State) identityTaken(name string, id *pb.Identity) bool {
	return slices.ContainsFunc(s.nodes.Values(), func(n *pb.NodeRecord) bool {
		return n.Name != name && n.State != nodeGone &&
			(sameStorage(n.Identity, id) || n.Identity.GetRaftId() == id.GetRaftId())
	})
}

func (s *State) registerNode(c *pb.RegisterNode) {
	n, id := s.node(c.Name, 0), c.Identity
	registered := n.GetIdentity().GetIncarnation()
	switch {
	case id == nil || s.identityTaken(c.Name, id):
	case n == nil:
		if s.nodes.Len() < maxNodes {
			s.cluster.LastBroker++
			s.nodes.Set(c.Name, &pb.NodeRecord{Name: c.Name, Broker: s.cluster.LastBroker, Identity: id,
				State: nodeActive, RegisteredAt: c.At})
		}
	case n.State == nodeGone:
		if !sameStorage(n.Identity, id) {
			s.replaceOwner(n, id, textNameReused, c.At)
		}
	case !sameStorage(n.Identity, id):
		claim(n, c)
	case id.Incarnation == registered && bytes.Equal(id.BootNonce, n.Identity.GetBootNonce()):
	case id.Incarnation > registered:
		n.Identity, n.RegisteredAt = id, c.At
		if c.ReplicasLost != "" {
			s.loseAll(c.Name, c.ReplicasLost, c.At)
		}
	case !c.HolderAlive && (id.Incarnation == registered || c.Expected == registered):
		s.loseAll(c.Name, fmt.Sprintf(textRestored, id.Incarnation, registered), c.At)
	}
}

// claim records that another data directory asks for the name.
func claim(n *pb.NodeRecord, c *pb.RegisterNode) {
	var others []*pb.NodeRecord_Claim
	for _, p := range n.Pending {
		if !sameStorage(p.Identity, c.Identity) {
			others = append(others, p)
		} else if p.Identity.GetIncarnation() > c.Identity.Incarnation {
			return
		}
	}
	if !c.HolderAlive && len(others) < maxClaims {
		n.Pending = append(others, &pb.NodeRecord_Claim{Identity: c.Identity, ClaimedAt: c.At})
	}
}

func (s *State) admitPending(c *pb.AdmitPending) {
	n := s.node(c.Name, 0)
	if n == nil || bytes.Equal(n.Identity.GetStorage(), c.Storage) {
		return
	}
	for _, p := range n.Pending {
		if bytes.Equal(p.Identity.GetStorage(), c.Storage) && !s.identityTaken(c.Name, p.Identity) {
			s.replaceOwner(n, p.Identity, textAdmitted+c.Reason, c.At)
			return
		}
	}
}

// replaceOwner gives a name to another data directory.
func (s *State) replaceOwner(n *pb.NodeRecord, id *pb.Identity, reason string, at int64) {
	n.Identity, n.State, n.Pending, n.RegisteredAt = id, nodeActive, nil, at
	s.loseAll(n.Name, reason, at)
	s.endCoordinators(n.Name, 0)
}

func (s *State) updateNode(c *pb.UpdateNode) {
	n := s.node(c.Name, c.Incarnation)
	if n.GetIdentity() == nil {
		return
	}
	if c.State == nodeGone && n.State != nodeGone {
		if len(s.rangesOf(c.Name)) > 0 {
			return
		}
		s.endRepairsTo(c.Name)
		s.endCoordinators(c.Name, 0)
	}
	if n.State == nodeGone && c.State != 0 && c.State != nodeGone && s.identityTaken(c.Name, n.Identity) {
		return
	}
	if c.Addresses != nil {
		n.Identity.Addresses = c.Addresses
	}
	if c.Rack != nil {
		n.Identity.Rack = *c.Rack
	}
	if c.State != 0 {
		n.State = c.State
	}
}

func (s *State) removeNode(c *pb.RemoveNode) {
	if !s.present(c.Name, c.Incarnation) {
		return
	}
	for _, r := range s.rangesOf(c.Name) {
		if r.Holder == c.Name || slices.ContainsFunc(voters(r), onNode(c.Name)) {
			return
		}
	}
	s.endRepairsTo(c.Name)
	s.endCoordinators(c.Name, 0)
	for _, r := range s.rangesOf(c.Name) {
		for _, rep := range slices.Clone(r.Replicas) {
			if rep.Node == c.Name {
				s.dropLearner(r.Id, rep.Id)
			}
		}
	}
	n := s.node(c.Name, 0)
	n.State, n.Pending = nodeGone, nil
}
