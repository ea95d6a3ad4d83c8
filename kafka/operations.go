package kafka

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Operations has the methods that admin tools need for leaders, replica placement and quotas. Each change returns
// after this node has applied it, or fails with an fsm refusal, ErrTimeout (outcome unknown), ErrNotReady or
// ErrOverloaded.
type Operations interface {
	// TransferLease moves the lease of a range to a voter and returns the new epoch. It does not wait for the new
	// leader to start. The reason for a failure is a *controller.TransferError, or only its text if it came from
	// another node.
	TransferLease(ctx context.Context, r vtop.Range, to vtop.NodeName) (vtop.Epoch, error)
	// SetTargets sets the nodes that should hold each range. It returns one result for each target.
	SetTargets(ctx context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error)

	// Quorum describes the Raft group as this node sees it.
	Quorum() Quorum
	// LogDir describes this node's data directory and the replicas in it.
	LogDir() LogDir
	// Producers lists up to limit idempotent producers of a range, most recent first. It makes the same leader checks
	// as Fetch.
	Producers(r vtop.Range, limit int) ([]Producer, error)

	// ClientQuota returns the quotas of a client id in the metadata, in bytes per second; 0 means not set. It is
	// called for every Produce and Fetch and must not block.
	ClientQuota(client string) (produce, fetch int64)
	// AlterClientQuotas changes quotas. It returns one result for each change.
	AlterClientQuotas(ctx context.Context, changes []fsm.QuotaChange) ([]fsm.Item, error)
}

// Quorum is the Raft group of the metadata.
type Quorum struct {
	// Leader is empty if none is known.
	Leader vtop.NodeName
	Term   uint64
	// Commit is the last index that this node has applied.
	Commit uint64
	// Members lists all nodes: voters first, then the others, each sorted by name.
	Members []QuorumMember
}

// QuorumMember is the state of one node in the Raft group.
type QuorumMember struct {
	Name  vtop.NodeName
	Voter bool
	// Applied is the applied index that the member last reported. Known is false if this node has no report from it.
	Applied uint64
	Known   bool
	// Silent is the time since that report, or 0 for this node itself.
	Silent time.Duration
}

// LogDir is a node's data directory.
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
	// Learner is set while the replica is catching up and does not count towards the majority.
	Learner bool
}

// Producer is one idempotent producer of a range.
type Producer struct {
	ID           int64
	Epoch        int16
	LastSequence int32
	// Timestamp of its last batch, in milliseconds since 1970; -1 if not known.
	Timestamp int64
}
