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
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/quiet"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// backend is the only interface through which the server uses the local node. onCluster implements it, and so does the
// adapter for any other Node. All methods are safe for concurrent use.
type backend interface {
	// Node and Data have the contracts of these.
	State() *fsm.State
	Self() vtop.NodeName
	Ready() error
	CatchUp(ctx context.Context) error
	Alive(name vtop.NodeName) bool
	TimeLeft() time.Duration
	Ping(ctx context.Context, name vtop.NodeName) error
	RaftLeader() (vtop.NodeName, bool)
	Now() time.Time
	Groups() (*group.Coordinator, error)
	Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error)
	Watch(ranges []vtop.Range, wake chan<- struct{}) (stop func())
	WaitLeading(ctx context.Context, r vtop.Range) error
	Confirm(ctx context.Context, ranges []vtop.Range) []error
	EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	StartOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch, ts int64) (at vtop.TimeOffset, found bool, err error)
	EpochEnd(r vtop.Range, clientEpoch, epoch vtop.Epoch) (vtop.EpochOffset, error)
	DeleteRecords(ctx context.Context, r vtop.Range, before vtop.Offset) (vtop.Offset, error)
	Followers
	Admin
	Operations

	// cluster.Node and replica.Engine have the contracts of these.
	RaiseLevel(ctx context.Context, level fsm.Level, dryRun bool) error
	Transactions() (*cluster.TransactionCoordinator, error)
	AbortTransaction(context.Context, *fsm.Transaction) error
	AddRanges(ctx context.Context, add fsm.RangeAddition) error
	StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)

	// write is the only append. It is replica.Engine.Write, and ctx bounds only what happens before admission.
	write(ctx context.Context, w replica.Write, done func(vtop.AppendResult))
	// writesTransactions is false if the node refuses transactional producers.
	writesTransactions() bool
	// spread and refresh make a change of topics visible on all nodes: see Spread and Refresh in package cluster.
	spread(context.Context)
	refresh(context.Context) error
	moves() leaseMoves
	services() services
}

// services are those that a node may lack. Each one is then nil.
type services struct {
	quiet  quiet.Node      // without it, there are no fetch sessions
	shares *queues.Service // serves share groups
	tiers  tiers           // without it, every record is on the node's disk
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

// OnCluster adapts a cluster node to the Node interface.
func OnCluster(n *cluster.Node) Node {
	return onCluster{n, n.Engine(), n.Engine().FollowerReads, n.Engine(), n.Engine(), inside.Of(n)}
}

// onCluster is the backend of a real node. Its replica engine implements all but the methods of the node itself.
type onCluster struct {
	*cluster.Node
	Data
	Followers
	transactionalData
	orderedData
	leases leaseMoves
}

// AddRanges passes the node's gate first.
func (n onCluster) AddRanges(ctx context.Context, add fsm.RangeAddition) error {
	ticket, err := inside.Of(n).Gate().Enter(ctx, admit.Request{Way: admit.Transactions, Subject: add.ID,
		Cost: len(add.Ranges)})
	if err != nil {
		return err
	}
	defer ticket.Done()
	return n.transactionalData.AddRanges(ctx, add)
}

func (n onCluster) write(_ context.Context, w replica.Write, done func(vtop.AppendResult)) {
	n.Engine().Write(w, done)
}

func (n onCluster) writesTransactions() bool          { return true }
func (n onCluster) spread(ctx context.Context)        { inside.Of(n.Node).Spread(ctx) }
func (n onCluster) refresh(ctx context.Context) error { return inside.Of(n.Node).Refresh(ctx) }
func (n onCluster) moves() leaseMoves                 { return n.leases }

func (n onCluster) services() services {
	return services{inside.Of(n.Engine()).QuietRanges(), inside.Of(n.Node).Shares(), n}
}
