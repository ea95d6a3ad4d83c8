package vtop

import (
	"errors"
	"fmt"
)

// Errors that several packages return or handle. They are wrapped with the expected and actual values, so check them
// with errors.Is. Each comment says whether to retry.
var (
	// ErrFenced: the caller's epoch, lease holder or incarnation is not the present one. Retry at another node.
	ErrFenced = errors.New("fenced")
	// ErrNotLeader: this node does not lead the range now. Retry after refreshing metadata.
	ErrNotLeader = errors.New("not the leader")
	// ErrNotReady: the node has not caught up with the metadata yet, or the range is waiting for a new leader to start.
	// Retry.
	ErrNotReady = errors.New("not ready")
	// ErrEpochFenced: the client sent a leader epoch older than that of the range. Refresh metadata, then retry.
	ErrEpochFenced = errors.New("leader epoch is too old")
	// ErrEpochUnknown: the client sent a leader epoch newer than the one that this node knows. Retry.
	ErrEpochUnknown = errors.New("this node does not know the leader epoch yet")
	// ErrOffsetOutOfRange: the offset is below the log start or above the log end. Final for that offset.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrOffsetNotAvailable: a new leader does not know its high watermark yet. Retry.
	ErrOffsetNotAvailable = errors.New("offset not available yet")
	// ErrUnknownRange: the topic or range does not exist in the applied state. Retry only if it was just created.
	ErrUnknownRange = errors.New("unknown topic or range")
	// ErrCorruptBatch: a record batch is invalid. Final for those bytes.
	ErrCorruptBatch = errors.New("corrupt record batch")
	// ErrBatchTooLarge: a record batch exceeds max.message.bytes. Final.
	ErrBatchTooLarge = errors.New("record batch too large")
	// ErrUnsupportedBatch: a record batch has a format that vtop does not support (magic below 2), or that its sender
	// may not write. Final.
	ErrUnsupportedBatch = errors.New("unsupported record batch")
	// ErrOutOfOrderSequence: the batch of an idempotent producer does not follow its previous one. Final for that batch.
	ErrOutOfOrderSequence = errors.New("out of order sequence number")
	// ErrUnknownProducer: the log has no batch of the producer, so it cannot rule out that an earlier one is missing.
	// Retriable.
	ErrUnknownProducer = errors.New("the range does not know the producer")
	// ErrStaleProducerEpoch: the same producer id has already written with a newer epoch. Final.
	ErrStaleProducerEpoch = errors.New("producer epoch is too old")
	// ErrNotInTransaction: the applied state has no open transaction with the batch's producer, epoch and range. Final
	// once the node has caught up with the metadata.
	ErrNotInTransaction = errors.New("the range is not part of an open transaction of this producer")
	// ErrTransactionOpen: a producer has sent a batch outside of its open transaction. Final for that batch.
	ErrTransactionOpen = errors.New("the producer has an open transaction")
	// ErrNoSpace: the free space on the disk is below the reserve. Retry; writes continue when space is freed.
	ErrNoSpace = errors.New("no space on the data disk")
	// ErrStorage: a disk error ended this node's lease of the range. Retry at another node.
	ErrStorage = errors.New("storage failed")
	// ErrDamaged: data on disk does not match its checksum. It is never served; repair the replica.
	ErrDamaged = errors.New("damaged data")
	// ErrReplicaLost: the replica may have lost data, so it does not vote (I10). Repair it.
	ErrReplicaLost = errors.New("replica may have lost data")
	// ErrOverloaded: a queue or buffer is full (I13). Retry after a pause.
	ErrOverloaded = errors.New("overloaded")
	// ErrTimeout: the outcome is unknown. Retry if the operation is idempotent.
	ErrTimeout = errors.New("timed out, outcome unknown")
	// ErrClosed: the component was closed. Final in this process.
	ErrClosed = errors.New("closed")
)

// FencedError reports a refused fence: the epoch that the caller named, and the lease in the applied state.
type FencedError struct {
	Range Range
	// Claimed is the epoch that the caller named.
	Claimed Epoch
	// Applied is the lease in the applied state; zero if the range has none.
	Applied Lease
	// Reason is a short phrase: "lease moved", "not started", "deadline passed", "never granted".
	Reason string
}

// Error implements error.
func (e *FencedError) Error() string {
	return fmt.Sprintf("fenced: range %s claimed epoch %d, lease is epoch %d of %q incarnation %d: %s",
		e.Range, e.Claimed, e.Applied.Epoch, e.Applied.Holder, e.Applied.Incarnation, e.Reason)
}

// Is makes errors.Is(err, ErrFenced) true.
func (e *FencedError) Is(target error) bool { return target == ErrFenced }
