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

func (p *picture) nodes() []adminapi.Node {
	servers := map[vtop.NodeName]meta.RaftServer{}
	for _, s := range p.node.RaftServers() {
		servers[s.Name] = s
	}
	leader, _ := p.node.RaftLeader()
	leases, replicas := map[vtop.NodeName]int{}, map[vtop.NodeName]int{}
	for r := range p.state.Ranges() {
		leases[r.Lease.Holder]++
		for _, rep := range r.Replicas {
			if current, _ := replicaOn(r, rep.Node); current.ID == rep.ID { // a rebuild does not count twice
				replicas[rep.Node]++
			}
		}
	}
	out := []adminapi.Node{}
	for n := range p.state.Nodes() {
		node := adminapi.Node{
			Name: string(n.Name), ID: int32(n.Broker), State: n.State.String(), Incarnation: uint64(n.Incarnation),
			KafkaAddr: n.Addresses.Kafka, PeerAddr: n.Addresses.Peer, GossipAddr: n.Addresses.Gossip,
			AdminAddr: n.Addresses.Admin, MoreKafkaAddrs: n.MoreKafka,
			RaftRole: raftRole(servers, n.Name, leader), Rack: n.Rack, StorageID: n.Storage.String(), Version: n.Version,
			LastSeenMS: adminapi.Unknown, UptimeMS: adminapi.Unknown, DiskState: "unknown", FreeBytes: adminapi.Unknown,
		}
		node.Leases, node.Replicas = leases[n.Name], replicas[n.Name]
		node.CoordinatorSlots = count(p.state.CoordinatorsOf(n.Name))
		if v, ok := p.verdict(n.Name); ok {
			node.LastSeenMS, node.DiskState, node.FreeBytes = v.SilentMS, diskState(v), v.FreeBytes
		}
		if l := p.fullDisk(n.Name); l != nil && (node.DiskState == "ok" || node.DiskState == "unknown") {
			node.DiskState, node.FreeBytes = "full", int64(l.FullDisk.FreeBytes)
		}
		node.Alive, node.Condition = p.alive(n.Name), p.condition(n.Name)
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

// verdict returns the Raft leader's verdict, which decides about leases, or false if the leader did not respond.
func (p *picture) verdict(name vtop.NodeName) (adminapi.LocalVerdict, bool) {
	if p.raftLeader != nil {
		for _, v := range p.raftLeader.Verdicts {
			if v.Node == string(name) {
				return v, true
			}
		}
	}
	return adminapi.LocalVerdict{}, false
}

// alive returns the verdict on a node. Without one, it reports whether the node responded to the survey, or is
// only too slow for that: a Raft voter receives its heartbeats.
func (p *picture) alive(name vtop.NodeName) bool {
	if p.unstarted[name] != nil { // a new Raft leader assumes that a node is alive until its heartbeat is overdue
		return false
	}
	v, judged := p.verdict(name)
	return v.Alive || !judged && (p.locals[name] != nil || p.unreachable[name] && len(p.reachOf(name).receivedBy) > 0)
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
