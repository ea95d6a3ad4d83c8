package survey

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (sv *Survey) ListNodes(context.Context, adminapi.None) ([]adminapi.Node, error) {
	return sv.Nodes(), nil
}

func (sv *Survey) Nodes() []adminapi.Node {
	servers := map[vtop.NodeName]meta.RaftServer{}
	for _, s := range sv.Node.RaftServers() {
		servers[s.Name] = s
	}
	leader, _ := sv.Node.RaftLeader()
	leases, replicas := map[vtop.NodeName]int{}, map[vtop.NodeName]int{}
	for r := range sv.State.Ranges() {
		leases[r.Lease.Holder]++
		for _, rep := range r.Replicas {
			if current, _ := lookup.ReplicaOn(r, rep.Node); current.ID == rep.ID { // a rebuild does not count twice
				replicas[rep.Node]++
			}
		}
	}
	out := []adminapi.Node{}
	for n := range sv.State.Nodes() {
		node := adminapi.Node{
			Name: string(n.Name), ID: int32(n.Broker), State: n.State.String(), Incarnation: uint64(n.Incarnation),
			KafkaAddr: n.Addresses.Kafka, PeerAddr: n.Addresses.Peer, GossipAddr: n.Addresses.Gossip,
			AdminAddr: n.Addresses.Admin, MoreKafkaAddrs: n.MoreKafka,
			RaftRole: raftRole(servers, n.Name, leader), Rack: n.Rack, StorageID: n.Storage.String(), Version: n.Version,
			LastSeenMS: adminapi.Unknown, UptimeMS: adminapi.Unknown, DiskState: "unknown", FreeBytes: adminapi.Unknown,
		}
		node.Leases, node.Replicas = leases[n.Name], replicas[n.Name]
		node.CoordinatorSlots = lookup.Count(sv.State.CoordinatorsOf(n.Name))
		if v, ok := sv.Verdict(n.Name); ok {
			node.LastSeenMS, node.DiskState, node.FreeBytes = v.SilentMS, diskState(v), v.FreeBytes
		}
		if l := sv.FullDisk(n.Name); l != nil && (node.DiskState == "ok" || node.DiskState == "unknown") {
			node.DiskState, node.FreeBytes = "full", int64(l.FullDisk.FreeBytes)
		}
		node.Alive, node.Condition = sv.Alive(n.Name), sv.Condition(n.Name)
		if up, ok := sv.Uptimes[n.Name]; ok {
			node.UptimeMS, node.Starting = up.Milliseconds(), node.Condition == adminapi.NodeStarting
		}
		if l := sv.Locals[n.Name]; l != nil && l.Drills != nil {
			node.AllowsDrills, node.ReturnsBy = true, l.Drills.ReturnsBy
		}
		out = append(out, node)
	}
	return out
}

// Verdict returns the Raft leader's verdict, which decides about leases, or false if the leader did not respond.
func (sv *Survey) Verdict(name vtop.NodeName) (adminapi.LocalVerdict, bool) {
	if sv.RaftLeader != nil {
		for _, v := range sv.RaftLeader.Verdicts {
			if v.Node == string(name) {
				return v, true
			}
		}
	}
	return adminapi.LocalVerdict{}, false
}

// Alive returns the Raft leader's verdict on a node (package liveness). Without one, it reports whether the node
// responds.
func (sv *Survey) Alive(name vtop.NodeName) bool {
	if sv.Unstarted[name] != nil { // a new Raft leader assumes that a node is alive until its heartbeat is overdue
		return false
	}
	if v, ok := sv.Verdict(name); ok {
		return v.Alive
	}
	return sv.responds(name)
}

// responds reports whether a node responded to the survey, or is only too slow for that: a Raft voter receives its
// heartbeats.
func (sv *Survey) responds(name vtop.NodeName) bool {
	return sv.Locals[name] != nil || sv.Unreachable[name] && len(sv.ReachOf(name).ReceivedBy) > 0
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

// Present reports whether a node is alive, or has just started and soon will be.
func (sv *Survey) Present(name vtop.NodeName) bool {
	return sv.Alive(name) || sv.Condition(name) == adminapi.NodeStarting
}

// Claimed reports whether another data directory claims the name of a node.
func (sv *Survey) Claimed(name vtop.NodeName) bool {
	n, ok := sv.State.Node(name)
	return ok && n.Pending != nil
}

// Condition returns the one word that best describes a node.
func (sv *Survey) Condition(name vtop.NodeName) string {
	switch {
	case sv.Alive(name):
		return adminapi.NodeUp
	case len(sv.ReachOf(name).MissedBy) > 0:
		return adminapi.NodeCutOff
	case sv.starting(name):
		return adminapi.NodeStarting
	case sv.Locals[name] != nil || sv.OtherProcesses[name] != "" || sv.Claimed(name) || sv.Lagging(name):
		return adminapi.NodeUnfit
	case sv.Unreachable[name]:
		return adminapi.NodeUnreachable
	}
	return adminapi.NodeDown
}

// Lagging reports whether a node that is not alive has only been too slow for the survey: its heartbeats still reach
// the Raft leader, so the network is not the cause.
func (sv *Survey) Lagging(name vtop.NodeName) bool {
	v, judged := sv.Verdict(name)
	return judged && !v.Alive && v.Incarnation != 0 && v.SilentMS <= missedBeatsMS && sv.Unreachable[name]
}

func (sv *Survey) ActiveNodes() int { return sv.State.ActiveNodes() }

// FullDisk returns the response of a node if its disk is full, and otherwise nil.
func (sv *Survey) FullDisk(name vtop.NodeName) *adminapi.Local {
	if l := sv.Locals[name]; l != nil && l.FullDisk != nil {
		return l
	}
	return sv.Unstarted[name]
}

// NoSpace reports whether the free space of a node is below its reserve, or too small to start.
func (sv *Survey) NoSpace(name vtop.NodeName) bool {
	l := sv.FullDisk(name)
	return l != nil && (l.Node == "" || l.FullDisk.FreeBytes < l.FullDisk.NeededBytes)
}

// Full reports whether a node has no space, by its own response or by the Raft leader's verdict.
func (sv *Survey) Full(name vtop.NodeName) bool {
	verdict, _ := sv.Verdict(name)
	return verdict.NoSpace || sv.NoSpace(name)
}

// Sites returns the nodes that may receive replicas, and the racks of all nodes.
func (sv *Survey) Sites() ([]placement.Site, map[vtop.NodeName]string) {
	var out []placement.Site
	racks := map[vtop.NodeName]string{}
	for n := range sv.State.Nodes() {
		racks[n.Name] = n.Rack
		if n.State != fsm.NodeActive || !sv.Alive(n.Name) || sv.Full(n.Name) {
			continue
		}
		out = append(out, placement.Site{Name: n.Name, Rack: n.Rack, Replicas: lookup.Count(sv.State.RangesOf(n.Name))})
	}
	return out, racks
}

func RaftVoters(n Node) (out []vtop.NodeName) {
	for _, s := range n.RaftServers() {
		if s.Voter {
			out = append(out, s.Name)
		}
	}
	slices.Sort(out)
	return out
}
