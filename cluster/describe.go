package cluster

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/producers"
)

// MetadataMember describes one node's role and progress in the Raft group, as seen from this node.
type MetadataMember struct {
	Name  vtop.NodeName
	Voter bool
	// Applied is the applied index in the node's last heartbeat, and Silent is the age of that heartbeat. If none was
	// received, both are 0 and Known is false. Only Raft voters receive heartbeats.
	Applied uint64
	Silent  time.Duration
	Known   bool
}

// MetadataMembers lists the cluster's nodes: first the Raft voters, then the others, each ordered by name.
func (n *Node) MetadataMembers() []MetadataMember {
	votes := map[vtop.NodeName]bool{}
	for _, s := range n.meta.RaftServers() {
		votes[s.Name] = s.Voter
	}
	var voters, others []MetadataMember
	for node := range n.State().Nodes() {
		m := MetadataMember{Name: node.Name, Voter: votes[node.Name]}
		if node.Name == n.cfg.Name {
			m.Applied, m.Known = n.machine.Applied(), true
		} else if v := n.tracker.Verdict(node.Name); v.Incarnation != 0 {
			m.Applied, m.Silent, m.Known = v.Health.Applied, v.SilentFor, true
		}
		if m.Voter {
			voters = append(voters, m)
		} else {
			others = append(others, m)
		}
	}
	return append(voters, others...)
}

// AppliedIndex is the last index of the metadata that this node has applied.
func (n *Node) AppliedIndex() uint64 { return n.machine.Applied() }

// LogDir describes this node's data directory.
type LogDir struct {
	Path string
	// Total and Free are the size and free space of the file system in bytes, or -1 if unknown.
	Total, Free int64
	// Err is set if the disk hangs or fails.
	Err      error
	Replicas []LogDirReplica
}

// LogDirReplica is a replica on this node's disk that is also listed in the metadata.
type LogDirReplica struct {
	Range vtop.Range
	// Bytes is the size of its records in all segments.
	Bytes int64
	// Lag is the number of committed records that it lacks, as far as this node knows.
	Lag int64
}

// LogDir describes this node's data directory and the replicas in it.
func (n *Node) LogDir() LogDir {
	dir, state := LogDir{Path: n.cfg.DataDir, Total: -1, Free: -1}, n.State()
	for _, info := range n.Engine().Replicas() {
		rg, ok := state.Range(info.Range)
		if !ok {
			continue
		}
		if rep, ok := rg.On(n.Self()); ok && rep.ID == info.ReplicaID { // else the replica was replaced or removed
			dir.Replicas = append(dir.Replicas, LogDirReplica{info.Range, info.Bytes, rg.AllGaps().Count(info.End, rg.Floor)})
		}
	}
	switch stalled, failing := n.Disk(); {
	case stalled > diskStallSuspect:
		dir.Err = fmt.Errorf("the disk has not responded for %s: %w", stalled.Round(time.Millisecond), vtop.ErrStorage)
		return dir
	case failing:
		dir.Err = fmt.Errorf("test writes to the disk are failing: %w", vtop.ErrStorage)
	}
	if free, total, err := n.cfg.FS.Free(n.cfg.DataDir); err == nil {
		dir.Total, dir.Free = int64(min(total, 1<<62)), int64(min(free, 1<<62))
	}
	return dir
}

// Producer is one idempotent producer of a range.
type Producer = producers.Info

// Producers lists up to limit idempotent producers of the local replica, as producers.Table.List does. It returns
// vtop.ErrUnknownRange if this node has no replica of the range.
func (n *Node) Producers(r vtop.Range, limit int) ([]Producer, error) {
	log := n.store.Get(r)
	if log == nil {
		return nil, fmt.Errorf("this node has no replica of range %s: %w", r, vtop.ErrUnknownRange)
	}
	return log.Producers(limit), nil
}

// Version is the build's version.
func (n *Node) Version() string { return n.cfg.Version }

// RaftTerm is the term this node is in; it rises with each Raft election.
func (n *Node) RaftTerm() uint64 { return n.meta.Term() }

// RaftServers are the members of the Raft group.
func (n *Node) RaftServers() []meta.RaftServer { return n.meta.RaftServers() }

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

// TailSince returns when the open segment of this node's replica got its first record, as far as this process knows. It
// is zero if that segment is empty, or if the node has no replica.
func (n *Node) TailSince(r vtop.Range) time.Time {
	if log := n.store.Get(r); log != nil {
		return log.TailSince()
	}
	return time.Time{}
}
