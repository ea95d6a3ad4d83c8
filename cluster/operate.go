package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// TransferLease moves a lease to a voter, from any node: the Raft leader carries it out. It returns the new epoch
// once the grant is applied here; the new holder starts on its own.
func (n *Node) TransferLease(ctx context.Context, r vtop.Range, to vtop.NodeName) (vtop.Epoch, error) {
	if n.meta.IsLeader() {
		return n.control.Transfer(ctx, r, to, 0)
	}
	leader, ok := n.meta.LeaderName()
	if !ok {
		return 0, fmt.Errorf("%w: no Raft leader is known", vtop.ErrNotReady)
	}
	target, err := n.target(leader)
	if err != nil {
		return 0, err
	}
	resp, err := n.client.TransferLease(ctx, target,
		&peerpb.TransferLeaseRequest{Range: transport.RangeTo(r), To: string(to)})
	if err != nil {
		return 0, err
	}
	return vtop.Epoch(resp.GetEpoch()), nil
}

// ClusterID is the cluster that this node belongs to; ok is false before one was bootstrapped or found.
func (n *Node) ClusterID() (id vtop.ClusterID, ok bool) { return n.meta.ClusterID() }

// Version is the build's version.
func (n *Node) Version() string { return n.cfg.Version }

// IsRaftLeader reports whether this node is the Raft leader and has passed its barrier.
func (n *Node) IsRaftLeader() bool { return n.meta.IsLeader() }

// RaftTerm is the term this node is in; it rises with each Raft election.
func (n *Node) RaftTerm() uint64 { return n.meta.Term() }

// RaftServers are the members of the Raft group.
func (n *Node) RaftServers() []meta.RaftServer { return n.meta.RaftServers() }

// ChangeGossipKey takes one step of a change of the gossip key on this node.
func (n *Node) ChangeGossipKey(step meta.KeyStep, key string) error {
	return n.meta.ChangeGossipKey(step, key)
}

// GossipFaults are the gossip ports that this node can't reach, although their nodes answer on the peer port.
func (n *Node) GossipFaults() []meta.GossipFault { return n.meta.GossipFaults() }

// Verdict is what this node believes of another, from the beats that it is sent as a Raft voter.
func (n *Node) Verdict(name vtop.NodeName) liveness.Verdict { return n.tracker.Verdict(name) }

// Stuck says why ranges have no holder, as the Raft leader knows.
func (n *Node) Stuck() map[vtop.Range]string { return n.control.Stuck() }

// Replicas describes the replicas on this node's disk.
func (n *Node) Replicas() []storage.ReplicaInfo { return n.store.List() }

// Segments lists the segments of this node's replica of a range; vtop.ErrUnknownRange if it has none.
func (n *Node) Segments(r vtop.Range) ([]storage.SegmentInfo, error) {
	log := n.store.Get(r)
	if log == nil {
		return nil, fmt.Errorf("no replica of range %s here: %w", r, vtop.ErrUnknownRange)
	}
	return log.Segments(), nil
}

// TimeLeft is how long this process may lead without another answer of the metadata quorum, by its own clock.
func (n *Node) TimeLeft() time.Duration { return n.machine.Leases().Deadline() - monotonic() }

// Disk tells the watchdog's view of this node's disk.
func (n *Node) Disk() (stalled time.Duration, failing bool) {
	return n.disk.Stalled(), n.disk.Failing()
}

// DiskSpace returns the free bytes of the data disk, and the reserve below which the node rejects records.
func (n *Node) DiskSpace() (free, reserve uint64) { return n.store.Space() }

// FullDisk describes the data disk of this node while it accepts no records because there is no space.
type FullDisk struct {
	Path string
	// Free is what is left on the disk, Reserve what has to be free before records are accepted.
	Free, Reserve uint64
	// RaftReserve is how much Raft's log can still take: deletions and lease changes need it.
	RaftReserve int64
}

// FullDisk returns false while the data disk has room.
func (n *Node) FullDisk() (FullDisk, bool) {
	free, reserve := n.store.Space()
	left, full := n.meta.LogReserve()
	if n.store.Admits() == nil && !full {
		return FullDisk{}, false
	}
	return FullDisk{Path: n.cfg.DataDir, Free: free, Reserve: reserve, RaftReserve: left}, true
}

// RaftStats are Raft's own figures, by its names.
func (n *Node) RaftStats() map[string]string { return n.meta.Stats() }
