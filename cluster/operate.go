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

// TransferLease asks the Raft leader to move a lease to a voter. It works on any node. It returns the new epoch once
// the grant is applied, without waiting for the new holder to start serving.
func (n *Node) TransferLease(ctx context.Context, r vtop.Range, to vtop.NodeName) (vtop.Epoch, error) {
	if n.meta.IsLeader() {
		return n.control.Transfer(ctx, r, to, 0)
	}
	leader, ok := n.meta.LeaderName()
	if !ok {
		return 0, fmt.Errorf("%w: no Raft leader is known", vtop.ErrNotReady)
	}
	resp, err := transport.TransferLease.Call(ctx, n.peers(), leader,
		&peerpb.TransferLeaseRequest{Range: transport.RangeTo(r), To: string(to)})
	if err != nil {
		return 0, err
	}
	return vtop.Epoch(resp.GetEpoch()), nil
}

// Version is the build's version.
func (n *Node) Version() string { return n.cfg.Version }

// RaftTerm is the term this node is in; it rises with each Raft election.
func (n *Node) RaftTerm() uint64 { return n.meta.Term() }

// RaftServers are the members of the Raft group.
func (n *Node) RaftServers() []meta.RaftServer { return n.meta.RaftServers() }

// Verdict returns this node's view of another node, based on the heartbeats that it receives as a Raft voter.
func (n *Node) Verdict(name vtop.NodeName) liveness.Verdict { return n.tracker.Verdict(name) }

// Stuck returns the reason why each leaderless range has no leader. Only the Raft leader knows this.
func (n *Node) Stuck() map[vtop.Range]string { return n.control.Stuck() }

// Replicas describes the replicas on this node's disk.
func (n *Node) Replicas() []storage.ReplicaInfo { return n.Engine().Replicas() }

// Segments lists the segments of this node's replica of a range; vtop.ErrUnknownRange if it has none.
func (n *Node) Segments(r vtop.Range) ([]storage.SegmentInfo, error) {
	log := n.store.Get(r)
	if log == nil {
		return nil, fmt.Errorf("this node has no replica of range %s: %w", r, vtop.ErrUnknownRange)
	}
	return log.Segments(), nil
}

// TimeLeft returns how much longer this process may lead without another response from the metadata quorum.
func (n *Node) TimeLeft() time.Duration { return n.machine.Leases().Deadline() - monotonic() }

// Disk returns the disk watchdog's current findings.
func (n *Node) Disk() (stalled time.Duration, failing bool) {
	return n.disk.Stalled(), n.disk.Failing()
}

// DiskSpace returns the free bytes of the data disk, and the reserve below which the node rejects records.
func (n *Node) DiskSpace() (free, reserve uint64) { return n.store.Space() }

// JournalFailure returns the reason why Config.JournalDir is unusable, or nil.
func (n *Node) JournalFailure() error { return n.store.JournalFailure() }

// FullDisk describes a data disk that is too full to accept records.
type FullDisk struct {
	Path string
	// Free is the free space. Reserve is the amount that must be free for records to be accepted.
	Free, Reserve uint64
	// RaftReserve is the space left for the Raft log, which deletions and lease changes need.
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
