package kafka

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/quiet"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// Node is the server's only interface to the local node. OnCluster provides the real implementation, and the tests have
// one in memory. All methods are safe for concurrent use. Errors wrap vtop's sentinels, which errors.go maps to
// Kafka's codes, so the sentinels that a method returns are part of its contract.
type Node interface {
	// State is the newest applied metadata: immutable, never nil, read without locks.
	State() *fsm.State
	// Self is this node's name.
	Self() vtop.NodeName
	// Ready returns vtop.ErrNotReady until this node has caught up with the metadata, and then nil.
	Ready() error
	// CatchUp returns nil once this node has applied all metadata that was committed before the call. Concurrent
	// callers share one request to the Raft leader. On failure it returns vtop.ErrNotReady, at the latest when ctx
	// ends.
	CatchUp(ctx context.Context) error
	// Alive reports whether this node believes that the named node is running. It only affects what clients are
	// shown.
	Alive(name vtop.NodeName) bool
	// TimeLeft is how much longer this node may rely on its metadata without contact to the Raft leader.
	TimeLeft() time.Duration
	// Ping makes one call to another node, and returns nil if that node is serving.
	Ping(ctx context.Context, name vtop.NodeName) error
	// RaftLeader returns the Raft leader, or false if it is not known.
	RaftLeader() (vtop.NodeName, bool)
	// Now returns the timestamp for records of topics that use LogAppendTime.
	Now() time.Time
	// Groups returns the consumer group coordinator, or vtop.ErrNotReady until the node has joined its cluster.
	Groups() (*group.Coordinator, error)

	// cluster.Node has the contracts of these. Spread and Refresh make a change of topics visible on all nodes.
	Spread(context.Context)
	Refresh(context.Context) error
	RaiseLevel(ctx context.Context, level fsm.Level, dryRun bool) error
	Transactions() (*cluster.TransactionCoordinator, error)
	AbortTransaction(context.Context, *fsm.Transaction) error
	Shares() *queues.Service

	Data
	Followers
	Admin
	Operations
	leaseMoves
	tiers
}

// Data has the methods that write, read and delete records.
type Data interface {
	// Write admits one validated batch to a range that this node leads. It never waits for a disk or a peer. It copies
	// the batch, so the caller may reuse the bytes. done must not block. It is called exactly once, possibly before
	// Write returns, and never while a lock of the caller could be held:
	//   acks  0: on admission (durability unknown);
	//   acks  1: when fsynced here;
	//   acks -1: when fsynced on a majority of the voters under the epoch of the admission (I1).
	// Errors: ErrNotLeader, ErrNotReady (promotion), ErrUnknownRange, ErrOutOfOrderSequence, ErrUnknownProducer,
	// ErrStaleProducerEpoch, ErrNotInTransaction, ErrOverloaded, ErrNoSpace, ErrStorage, ErrTimeout (unknown outcome).
	// Batches of one caller goroutine are admitted in the order of the calls.
	Write(w replica.Write, done func(vtop.AppendResult))
	// AddRanges adds ranges to a transaction.
	AddRanges(ctx context.Context, add fsm.RangeAddition) error

	// Fetch appends complete, unmodified batches below the high watermark to dst, up to spec.MaxBytes. With
	// spec.AtLeastOne, the first batch may exceed that limit. An empty result is not an error. If dst has enough
	// capacity, the bytes are read directly into it.
	//
	// Errors: ErrNotLeader, ErrNotReady, ErrEpochFenced, ErrEpochUnknown, ErrUnknownRange, ErrOffsetOutOfRange (with
	// HighWatermark and LogStart filled in), ErrDamaged, ErrStorage.
	Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error)

	// Watch signals wake, without blocking, whenever the high watermark, log start or lease of one of the ranges
	// changes, until stop is called. wake must be buffered. The ranges need not have a local replica. Earlier changes
	// are not reported, so fetch again after starting the watch.
	Watch(ranges []vtop.Range, wake chan<- struct{}) (stop func())
	// QuietRanges lets a fetch session skip the ranges in which nothing has changed.
	QuietRanges() quiet.Node

	// WaitLeading waits while this node holds the lease of r but is still being promoted, and returns nil once it
	// leads. It returns ErrNotLeader immediately if it does not hold the lease, and ErrNotReady if ctx ends first.
	WaitLeading(ctx context.Context, r vtop.Range) error

	// Confirm returns nil for each range that this node still led at some time after the call began. It returns
	// ErrNotLeader or ErrNotReady if it did not, or cannot find out now. Without this confirmation, a newer leader
	// may have acknowledged records that this node lacks. Confirm may contact other nodes, and gives up when ctx
	// ends.
	Confirm(ctx context.Context, ranges []vtop.Range) []error

	// EndOffset returns the high watermark and the leader's epoch. A new leader returns ErrOffsetNotAvailable until
	// its high watermark reaches the start of its epoch (I7). It makes the same leader checks as Fetch.
	EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	// StableOffset is like EndOffset, but returns the offset below which no transaction is open.
	StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	// StartOffset returns the log start and the epoch of that offset. It makes the same leader checks as Fetch.
	StartOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	// OffsetForTime finds the first record below the high watermark with a timestamp of at least ts, in Unix
	// milliseconds. found is false if no record matches. vtop.MaxTimestamp finds the record with the greatest
	// timestamp.
	OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch, ts int64) (at vtop.TimeOffset, found bool, err error)
	// EpochEnd implements OffsetForLeaderEpoch, with the result of vtop.EpochTable.End.
	EpochEnd(r vtop.Range, clientEpoch, epoch vtop.Epoch) (vtop.EpochOffset, error)

	// DeleteRecords moves the log start to before (the high watermark if -1) and returns it, once applied.
	// Errors as Fetch; ErrOffsetOutOfRange above the high watermark.
	DeleteRecords(ctx context.Context, r vtop.Range, before vtop.Offset) (vtop.Offset, error)
}

// Followers has the methods that let consumers read from followers. replica.FollowerReads documents them.
type Followers interface {
	Refer(r vtop.Range, candidates []vtop.NodeName) (vtop.NodeName, bool)
	Permits(ctx context.Context, ranges []vtop.Range) map[vtop.Range]replica.Permit
	FetchFollower(p replica.Permit, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error)
}

// Admin has the methods that change metadata. Each returns after this node has applied the change, or fails with an
// fsm refusal, ErrTimeout (outcome unknown), ErrNotReady or ErrOverloaded.
type Admin interface {
	// CreateTopic places the replicas and creates the topic with all its ranges in one entry.
	CreateTopic(ctx context.Context, name string, ranges int32, replicas int16, config map[string]string) (
		vtop.TopicID, error)
	// CreatePlacedTopic is like CreateTopic, but placed lists the nodes of each range, the preferred leader first.
	CreatePlacedTopic(ctx context.Context, name string, placed [][]vtop.NodeName, replicas int16,
		config map[string]string) (vtop.TopicID, error)
	// DeleteTopic deletes the topic with the given id.
	DeleteTopic(ctx context.Context, id vtop.TopicID) error
	// CreateRanges increases a topic's range count to `to`. It fails unless the current count is `from`. placed
	// lists the nodes of the new ranges; if it is nil, the cluster chooses them.
	CreateRanges(ctx context.Context, id vtop.TopicID, from, to int32, placed [][]vtop.NodeName) error
	// AlterTopicConfig sets and unsets keys in one step; values were validated by topicconfig.
	AlterTopicConfig(ctx context.Context, id vtop.TopicID, set map[string]string, unset []string) error
	// ProducerID allocates a producer id that this cluster has never used.
	ProducerID(ctx context.Context) (int64, error)
	// ChangeAccess proposes a change of users, ACLs or cluster defaults, and also waits until the other live nodes have
	// applied it.
	ChangeAccess(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
}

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

	// RaftTerm, AppliedIndex and MetadataMembers describe the Raft group as this node sees it.
	RaftTerm() uint64
	AppliedIndex() uint64
	MetadataMembers() []cluster.MetadataMember
	// LogDir describes this node's data directory and the replicas in it.
	LogDir() cluster.LogDir
	// Producers lists up to limit idempotent producers of the local replica: those with an open transaction, and
	// then the most recent.
	Producers(r vtop.Range, limit int) ([]cluster.Producer, error)

	// AlterClientQuotas changes quotas. It returns one result for each change.
	AlterClientQuotas(ctx context.Context, changes []fsm.QuotaChange) ([]fsm.Item, error)
}

// OnCluster returns the Node for a node of a cluster.
func OnCluster(n *cluster.Node) Node { return onCluster{n, n.Engine(), n.Engine().FollowerReads} }

// onCluster is a real node. Its replica engine has the methods that read and write records.
type onCluster struct {
	*cluster.Node
	Data
	Followers
}

// AddRanges passes the node's gate first.
func (n onCluster) AddRanges(ctx context.Context, add fsm.RangeAddition) error {
	ticket, err := n.Gate().Enter(ctx, admit.Request{Way: admit.Transactions, Subject: add.ID, Cost: len(add.Ranges)})
	if err != nil {
		return err
	}
	defer ticket.Done()
	return n.Data.AddRanges(ctx, add)
}
