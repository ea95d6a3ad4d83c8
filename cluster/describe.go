package cluster

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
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

// DataDir returns this node's data directory and the total and free bytes of its file system, or -1 if unknown. An
// error means that the disk is hung or failing.
func (n *Node) DataDir() (path string, total, free int64, err error) {
	path, total, free = n.cfg.DataDir, -1, -1
	stalled, failing := n.Disk()
	switch {
	case stalled > diskStallSuspect:
		return path, total, free, fmt.Errorf("the disk has not responded for %s: %w", stalled.Round(time.Millisecond),
			vtop.ErrStorage)
	case failing:
		err = fmt.Errorf("test writes to the disk are failing: %w", vtop.ErrStorage)
	}
	if f, t, e := n.cfg.FS.Free(n.cfg.DataDir); e == nil {
		total, free = int64(min(t, 1<<62)), int64(min(f, 1<<62))
	}
	return path, total, free, err
}

// Producers lists up to limit idempotent producers of the local replica, most recent writer first. It returns
// vtop.ErrUnknownRange if this node has no replica of the range.
func (n *Node) Producers(r vtop.Range, limit int) ([]producers.Info, error) {
	log := n.store.Get(r)
	if log == nil {
		return nil, fmt.Errorf("this node has no replica of range %s: %w", r, vtop.ErrUnknownRange)
	}
	return log.Producers(limit), nil
}
