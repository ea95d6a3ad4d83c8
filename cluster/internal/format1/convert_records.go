package format1

import (
	"github.com/vtop-log/vtop"
	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
	"github.com/vtop-log/vtop/fsm"
)

// The conversion of single records. Enumerations have the same numbers in both formats.

func uuid(b []byte) (u vtop.UUID) {
	copy(u[:], b)
	return u
}

func rangeID(id *pb.RangeID) vtop.Range {
	return vtop.Range{Topic: uuid(id.GetTopic()), Index: id.GetIndex()}
}

func replicaID(node string, id uint64) vtop.Replica {
	return vtop.Replica{Node: vtop.NodeName(node), ID: vtop.ReplicaID(id)}
}

func nodeNames(names []string) (out []vtop.NodeName) {
	for _, name := range names {
		out = append(out, vtop.NodeName(name))
	}
	return out
}

func convertIdentity(id *pb.Identity) fsm.Identity {
	a := id.GetAddresses()
	return fsm.Identity{
		Storage: uuid(id.GetStorage()), RaftID: id.GetRaftId(), Incarnation: vtop.Incarnation(id.GetIncarnation()),
		BootNonce: uuid(id.GetBootNonce()), Rack: id.GetRack(), MaxLevel: Level, Version: id.GetVersion(),
		Addresses: fsm.Addresses{Kafka: a.GetKafka(), Peer: a.GetPeer(), Gossip: a.GetGossip(), Admin: a.GetAdmin()},
	}
}

// convertNode drops the claims on the node's name. A claim belongs to a running process, which repeats it.
func convertNode(n *pb.NodeRecord) fsm.Node {
	return fsm.Node{Name: vtop.NodeName(n.Name), Broker: vtop.BrokerID(n.Broker), Identity: convertIdentity(n.Identity),
		State: fsm.NodeState(n.State), RegisteredAt: n.RegisteredAt}
}

// convertRange makes the preferred nodes the target, and their number the replication factor.
func convertRange(old *pb.RangeRecord) fsm.Range {
	target := nodeNames(old.Preferred[:min(len(old.Preferred), maxReplicas)])
	r := fsm.Range{
		ID: rangeID(old.Id), Target: target, Factor: int32(len(target)), ConfigVersion: old.ConfigVersion,
		Started: old.Started, GrantIndex: old.GrantIndex, GrantedAt: old.GrantedAt, GrantReason: old.GrantReason,
		LastEpoch: vtop.Epoch(old.LastEpoch), Floor: vtop.Offset(old.Floor), LogStart: vtop.Offset(old.LogStart),
		SettleMark: vtop.Offset(old.SettleMark), QuorumPosition: vtop.Offset(old.QuorumPosition),
		LogEnd: vtop.Offset(old.LogEnd), CatalogueEnd: vtop.Offset(old.CatalogueEnd),
	}
	if old.Holder != "" {
		r.Lease = vtop.Lease{Range: r.ID, Holder: vtop.NodeName(old.Holder),
			Incarnation: vtop.Incarnation(old.Incarnation), Epoch: vtop.Epoch(old.Epoch)}
	}
	for _, rep := range old.Replicas {
		r.Replicas = append(r.Replicas, fsm.Replica{Replica: replicaID(rep.Node, rep.Id), Role: fsm.Role(rep.Role),
			Lost: rep.Lost})
	}
	for _, e := range old.Epochs {
		r.Epochs = append(r.Epochs, vtop.EpochStart{Epoch: vtop.Epoch(e.Epoch), Start: vtop.Offset(e.Start)})
	}
	for _, c := range old.Changes {
		r.Changes = append(r.Changes, fsm.LeaseChange{Event: fsm.LeaseEvent(c.Event), Epoch: vtop.Epoch(c.Epoch),
			Holder: vtop.NodeName(c.Holder), Incarnation: vtop.Incarnation(c.Incarnation), Reason: c.Reason,
			Index: c.Index, At: c.At})
	}
	for _, l := range old.Losses {
		r.Losses = append(r.Losses, fsm.Loss{Replica: replicaID(l.Node, l.ReplicaId), Reason: l.Reason, Index: l.Index,
			At: l.At})
	}
	for _, l := range old.LostOffsets {
		r.LostOffsets = append(r.LostOffsets, fsm.LostOffsets{From: vtop.Offset(l.From), To: vtop.Offset(l.To),
			Epoch: vtop.Epoch(l.Epoch), Kept: replicaID(l.Node, l.ReplicaId), Floor: vtop.Offset(l.Floor),
			Reason: l.Reason, Index: l.Index, At: l.At})
	}
	return r
}

func convertRepair(old *job) fsm.RepairJob {
	q, p := old.Request, old.Progress
	j := fsm.RepairJob{
		ID: fsm.RepairID(old.Id), Range: rangeID(q.Range), Destination: vtop.NodeName(q.Destination),
		Replace: vtop.NodeName(q.Replace), Holes: q.Holes, Replica: vtop.ReplicaID(p.ReplicaId), Name: old.Name,
		Step: fsm.RepairStep(old.Step), StepVersion: old.StepVersion, Attempts: old.Attempts, Created: old.Created,
		Ended: old.Ended, CreatedAt: old.CreatedAt, UpdatedAt: old.UpdatedAt,
		Transfer: fsm.Transfer{SealTail: q.SealTail, Sources: nodeNames(q.Sources), MaxRate: q.MaxRate,
			Origin: fsm.RepairOrigin(q.Origin), Reason: q.Reason},
		RepairProgress: fsm.RepairProgress{
			Epoch: vtop.Epoch(p.Epoch), SealedEnd: vtop.Offset(p.SealedEnd), RecordsSealed: p.RecordsSealed,
			Segments: p.Segments, BytesTotal: p.BytesTotal, BytesDone: p.BytesDone, BytesPerSecond: p.BytesPerSecond,
			ActiveSources: nodeNames(p.ActiveSources), LastError: p.LastError, Waiting: p.Waiting,
			Outcome: fsm.RepairOutcome(p.Outcome), Cause: p.Cause, LogEnd: vtop.Offset(p.LogEnd),
			Floor: vtop.Offset(p.Floor), Gap: p.Gap, Voter: p.Voter,
		},
	}
	for _, d := range p.DroppedSources {
		j.DroppedSources = append(j.DroppedSources, fsm.DroppedSource{Node: vtop.NodeName(d.Node), Reason: d.Reason})
	}
	return j
}

func convertGroup(g *pb.GroupRecord) fsm.Group {
	h := g.Header
	return fsm.Group{
		ID: string(g.Id), CreatedAt: g.CreatedAt, UpdatedAt: g.UpdatedAt, Index: g.Index,
		GroupHeader: fsm.GroupHeader{Kind: fsm.GroupKind(h.GetKind()), Epoch: h.GetEpoch(),
			AssignmentEpoch: h.GetAssignmentEpoch(), ProtocolType: string(h.GetProtocolType()),
			Protocol: string(h.GetProtocol()), Leader: string(h.GetLeader()), EmptySince: h.GetEmptySince(),
			Data: h.GetData()},
	}
}

func convertMember(m *pb.GroupMember) fsm.GroupMember {
	return fsm.GroupMember{
		ID: string(m.Id), InstanceID: string(m.InstanceId), ClientID: string(m.ClientId),
		ClientHost: string(m.ClientHost), Rack: string(m.Rack), RebalanceTimeoutMS: m.RebalanceTimeoutMs,
		SessionTimeoutMS: m.SessionTimeoutMs, Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, State: uint8(m.State),
		Subscription: m.Subscription, Assignment: m.Assignment, Target: m.Target,
	}
}
