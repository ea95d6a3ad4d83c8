package kafka

import (
	"context"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/quiet"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// The released interfaces through which a program can serve its own node, and the adapter that makes one a backend.

// Node is the server's interface to the local node. OnCluster provides the real implementation, and the tests have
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

	Data
	Followers
	Admin
	Operations
}

// Data has the methods that write, read and delete records.
type Data interface {
	// Append admits one validated batch to a range that this node leads. It never waits for a disk or a peer. It
	// copies b, so the caller may reuse the bytes. done must not block. It is called exactly once, possibly before
	// Append returns, and never while a lock of the caller could be held:
	//   acks  0: on admission (durability unknown);
	//   acks  1: when fsynced here;
	//   acks -1: when fsynced on a majority of the voters under the epoch of the admission (I1).
	// clientEpoch is the leader epoch that the client named, or -1. ctx bounds only what happens before admission.
	// Errors: ErrNotLeader, ErrNotReady (promotion), ErrEpochFenced, ErrEpochUnknown, ErrUnknownRange,
	// ErrOutOfOrderSequence, ErrStaleProducerEpoch, ErrOverloaded, ErrNoSpace, ErrStorage, ErrTimeout (unknown outcome).
	// Batches of one caller goroutine are admitted in the order of the calls.
	Append(ctx context.Context, r vtop.Range, clientEpoch vtop.Epoch, b batch.Batch, acks int16,
		done func(vtop.AppendResult))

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

// A Node may also have each of these abilities. The methods of lacking say what happens without it.
type (
	levelRaiser interface {
		RaiseLevel(ctx context.Context, level fsm.Level, dryRun bool) error
	}
	transactionNode interface {
		Transactions() (*cluster.TransactionCoordinator, error)
		AbortTransaction(context.Context, *fsm.Transaction) error
	}
	transactionalData interface {
		AppendTransactional(r vtop.Range, id string, implicitOnly bool, b batch.Batch, done func(vtop.AppendResult))
		AddRanges(ctx context.Context, add fsm.RangeAddition) error
		StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	}
	// orderedData can refuse a producer that the log does not know. Without it, that begins wherever Append allows.
	orderedData interface {
		Write(w replica.Write, done func(vtop.AppendResult))
	}
	topicNews interface {
		Spread(context.Context)
		Refresh(context.Context) error
	}
)

// adapter is the backend for a Node that OnCluster has not made.
type adapter struct {
	Node
	levelRaiser
	transactionNode
	transactionalData // nil if the Node lacks it, as is ordered
	ordered           orderedData
	news              topicNews
	leases            leaseMoves
	has               services
}

// backendOf finds out what a Node can do. A type that wraps the result of OnCluster gets the adapter too, so that the
// server calls the methods that it overrides.
func backendOf(node Node) backend {
	if own, ok := node.(onCluster); ok {
		return own
	}
	hidden, none := hiddenPart[*cluster.Node](node), lacking{node}
	a := &adapter{Node: node, levelRaiser: ability[levelRaiser](node, none), news: ability[topicNews](hidden, none),
		transactionNode: ability[transactionNode](node, none), leases: ability[leaseMoves](hidden, none),
		transactionalData: ability[transactionalData](node, nil), ordered: ability[orderedData](node, nil)}
	if n, ok := hiddenPart[*replica.Engine](node).(interface{ QuietRanges() quiet.Node }); ok {
		a.has.quiet = n.QuietRanges()
	}
	if n, ok := hidden.(interface{ Shares() *queues.Service }); ok {
		a.has.shares = n.Shares()
	}
	return a
}

func ability[A any](of any, otherwise A) A {
	if own, ok := of.(A); ok {
		return own
	}
	return otherwise
}

// hiddenPart opens the door of the Owner that node embeds, if it embeds one. Otherwise it returns node.
func hiddenPart[Owner interface{ Inside(inside.Key) Part }, Part any](node Node) any {
	if n, ok := node.(interface{ Inside(inside.Key) Part }); ok {
		return inside.Of(n)
	}
	// A type that embeds two owners, such as a node and its engine, inherits the door of neither.
	if v := reflect.Indirect(reflect.ValueOf(node)); v.Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(v.Type()) {
			if !f.Anonymous || f.Type != reflect.TypeFor[Owner]() {
				continue
			}
			if owner, err := v.FieldByIndexErr(f.Index); err == nil && owner.CanInterface() && !owner.IsZero() {
				return inside.Of[Part](owner.Interface().(Owner))
			}
		}
	}
	return node
}

func (a *adapter) write(ctx context.Context, w replica.Write, done func(vtop.AppendResult)) {
	switch {
	case a.ordered != nil:
		a.ordered.Write(w, done)
	case w.Batch.IsTransactional():
		a.AppendTransactional(w.Range, w.TransactionalID, w.ImplicitOnly, w.Batch, done)
	default:
		a.Append(ctx, w.Range, vtop.AnyEpoch, w.Batch, w.Acks, done)
	}
}

// StableOffset is the high watermark on a Node without transactions.
func (a *adapter) StableOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	if !a.writesTransactions() {
		return a.EndOffset(r, clientEpoch)
	}
	return a.transactionalData.StableOffset(r, clientEpoch)
}

func (a *adapter) writesTransactions() bool          { return a.transactionalData != nil }
func (a *adapter) spread(ctx context.Context)        { a.news.Spread(ctx) }
func (a *adapter) refresh(ctx context.Context) error { return a.news.Refresh(ctx) }
func (a *adapter) moves() leaseMoves                 { return a.leases }
func (a *adapter) services() services                { return a.has }

// lacking replaces the abilities that a Node does not have.
type lacking struct{ node Node }

func (lacking) RaiseLevel(context.Context, fsm.Level, bool) error {
	return refusef(kerr.InvalidUpdateVersion, "this node cannot raise %s", levelFeature)
}

func (lacking) Transactions() (*cluster.TransactionCoordinator, error) { return nil, errNoTransactions }
func (lacking) AbortTransaction(context.Context, *fsm.Transaction) error {
	return refuse(kerr.UnsupportedVersion, errNoTransactions.Error())
}

func (lacking) Spread(context.Context)              {}
func (l lacking) Refresh(ctx context.Context) error { return l.node.CatchUp(ctx) }

func (lacking) DiskAvoided(vtop.NodeName) bool                           { return false }
func (lacking) FallingSilent(vtop.NodeName) bool                         { return false }
func (lacking) Stopping(vtop.NodeName) bool                              { return false }
func (lacking) LeaseArrived() (bool, <-chan struct{})                    { return false, nil }
func (lacking) LeaseElsewhere(*fsm.State, vtop.Range) (vtop.Lease, bool) { return vtop.Lease{}, false }
