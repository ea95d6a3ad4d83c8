package inspect

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *picture) listNodes(context.Context, adminapi.None) ([]adminapi.Node, error) {
	return p.nodes(), nil
}

// noTopic is an invalid topic name. A survey for it returns no ranges.
const noTopic = "\x00"

func (p *picture) nodes() []adminapi.Node {
	servers := map[vtop.NodeName]meta.RaftServer{}
	for _, s := range p.node.RaftServers() {
		servers[s.Name] = s
	}
	leader, _ := p.node.RaftLeader()
	verdicts := p.verdicts()
	out := []adminapi.Node{}
	for n := range p.state.Nodes() {
		node := adminapi.Node{
			Name: string(n.Name), ID: int32(n.Broker), State: n.State.String(), Incarnation: uint64(n.Incarnation),
			KafkaAddr: n.Addresses.Kafka, PeerAddr: n.Addresses.Peer, GossipAddr: n.Addresses.Gossip,
			AdminAddr: n.Addresses.Admin,
			RaftRole:  raftRole(servers, n.Name, leader), Rack: n.Rack, StorageID: n.Storage.String(), Version: n.Version,
			LastSeenMS: adminapi.Unknown, UptimeMS: adminapi.Unknown, DiskState: "unknown", FreeBytes: adminapi.Unknown,
		}
		for range p.state.LeasesOf(n.Name) {
			node.Leases++
		}
		for range p.state.RangesOf(n.Name) {
			node.Replicas++
		}
		for range p.state.CoordinatorsOf(n.Name) {
			node.CoordinatorSlots++
		}
		if v, ok := verdicts[n.Name]; ok {
			node.Alive, node.LastSeenMS, node.DiskState, node.FreeBytes = v.Alive, v.SilentMS, diskState(v), v.FreeBytes
		} else {
			node.Alive = p.locals[n.Name] != nil // without a Raft leader, a node is alive if it responded
		}
		node.Condition = p.condition(n.Name)
		if up, ok := p.uptimes[n.Name]; ok {
			node.UptimeMS, node.Starting = up.Milliseconds(), node.Condition == adminapi.NodeStarting
		}
		if l := p.locals[n.Name]; l != nil && l.Drills != nil {
			node.AllowsDrills, node.ReturnsBy = true, l.Drills.ReturnsBy
		}
		out = append(out, node)
	}
	return out
}

// verdicts returns the Raft leader's verdicts, which decide about leases. It is empty if the leader did not
// respond.
func (p *picture) verdicts() map[vtop.NodeName]adminapi.LocalVerdict {
	out := map[vtop.NodeName]adminapi.LocalVerdict{}
	if p.raftLeader != nil {
		for _, v := range p.raftLeader.Verdicts {
			out[vtop.NodeName(v.Node)] = v
		}
	}
	return out
}

func raftRole(servers map[vtop.NodeName]meta.RaftServer, name, leader vtop.NodeName) string {
	s, ok := servers[name]
	switch {
	case !ok:
		return "none"
	case name == leader:
		return "leader"
	case s.Voter:
		return "voter"
	}
	return "nonvoter"
}

func diskState(v adminapi.LocalVerdict) string {
	switch {
	case v.DiskFailing:
		return "failed"
	case v.DiskStalledMS > 1000:
		return "stalled"
	case v.NoSpace:
		return "full"
	case !v.Alive:
		return "unknown"
	}
	return "ok"
}
