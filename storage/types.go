package storage

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
)

// State is the health of a replica, which determines what it may do.
type State uint8

// The states of a replica. The known ones are ordered from best to worst.
const (
	// StateHealthy means that no damage has been found.
	StateHealthy State = iota
	// StateHoles means that a sealed segment is damaged or missing. The replica still knows its position, so it keeps
	// its vote and its id. It cannot serve that segment to clients or repairs, and should transfer its lease.
	StateHoles
	// StateFailed means that a write or sync failed, which ends the log's epoch. Log.Reopen recovers from it.
	StateFailed
	// StateQuarantined means that the log contradicts the metadata and cannot be truncated safely (I8). It is neither
	// changed nor served until an operator intervenes.
	StateQuarantined
	// StateLost means that the replica may have lost data (I10). It does not vote, lead or serve.
	StateLost
	// StateOpening means that the replica is not recovered yet, so its health and position are unknown (I12). Only
	// Store.List reports it.
	StateOpening
)

// String names the state as operators see it.
func (s State) String() string {
	return nameOf(s, "healthy", "holes", "failed", "quarantined", "lost", "opening")
}

// nameOf returns the name of a value of an enumeration, whose names are listed in order.
func nameOf[T ~uint8](v T, names ...string) string {
	if int(v) >= len(names) {
		return "unknown"
	}
	return names[v]
}

// ReplicaInfo describes one replica of the store.
type ReplicaInfo struct {
	Range vtop.Range
	// ReplicaID is 0 if it cannot be read from the directory.
	ReplicaID vtop.ReplicaID
	State     State
	// Reason explains why the replica is not healthy and what to do. It is empty for a healthy replica.
	Reason string
	// Start, End and Durable are the log start, the log end and the end of the synced records; -1 in StateOpening.
	Start, End, Durable vtop.Offset
	// Promised is the highest epoch promised.
	Promised vtop.Epoch
	// Bytes is the size of all segments.
	Bytes int64
}

// Damage describes corrupt or missing data on disk.
type Damage struct {
	Range     vtop.Range
	ReplicaID vtop.ReplicaID
	// Base is the base offset of the segment.
	Base vtop.Offset
	// Hole is true if the segment is sealed: the replica keeps its vote. Otherwise the replica is lost (I10).
	Hole   bool
	Reason string
}

// SegmentState is a stage in a segment's life cycle.
type SegmentState uint8

// The states of a segment.
const (
	// SegmentTail is open for appends.
	SegmentTail SegmentState = iota
	// SegmentClosed accepts no appends, but may still be truncated.
	SegmentClosed
	// SegmentSealed is in the catalogue and never changes (I9).
	SegmentSealed
)

// String names the state as operators see it.
func (s SegmentState) String() string { return nameOf(s, "tail", "closed", "sealed") }

// SegmentInfo describes one segment of a log.
type SegmentInfo struct {
	// Base is the offset of the first record; End the one after the last.
	Base, End vtop.Offset
	// Bytes is the size of the batches.
	Bytes int64
	State SegmentState
	// Root identifies the content of a sealed segment.
	Root [32]byte
	// Hole is the reason why a sealed segment cannot be served. It is empty if no damage has been found.
	Hole string
	// Generation is 0 for a segment that was never compacted.
	Generation uint32
}

// FileName returns the name of the segment's data file.
func (s SegmentInfo) FileName() string { return s.name().File(manifest.LogSuffix) }

func (s SegmentInfo) name() manifest.Name {
	return manifest.Name{Base: s.Base, Generation: s.Generation}
}

// Promise is a replica's commitment to reject everything from epochs below Epoch (I6).
type Promise struct {
	Range     vtop.Range
	ReplicaID vtop.ReplicaID
	Epoch     vtop.Epoch
}

// Cut describes the truncation that Reconcile performed.
type Cut struct {
	// Done is false if the log had not diverged. The other fields are then zero.
	Done bool
	// From is the first removed offset, and To is the previous log end.
	From, To vtop.Offset
	// Bytes is the number of bytes removed.
	Bytes int64
}

// PromiseError means that the replica has promised a higher epoch. It matches vtop.ErrFenced.
type PromiseError struct {
	Range           vtop.Range
	Asked, Promised vtop.Epoch
}

// Error implements error.
func (e *PromiseError) Error() string {
	return fmt.Sprintf("range %s: the request has epoch %d, but the replica has promised epoch %d", e.Range, e.Asked,
		e.Promised)
}

// Is makes errors.Is(err, vtop.ErrFenced) true.
func (e *PromiseError) Is(target error) bool { return target == vtop.ErrFenced }

// GapError means that a batch sent to a follower does not begin at its log end. Either there is a gap, or the batch
// straddles the log end. The sender should resume from End.
type GapError struct {
	Range vtop.Range
	// End is the log end of the follower; Base and Last are the offsets of the batch that did not fit.
	End, Base, Last vtop.Offset
}

// Error implements error.
func (e *GapError) Error() string {
	return fmt.Sprintf("range %s: batch %d to %d does not follow the log end %d", e.Range, e.Base, e.Last, e.End)
}

// BoundaryError means that the leader and the follower disagree on segment boundaries. The segment base sent with a
// batch is neither the base of the follower's tail nor its log end.
type BoundaryError struct {
	Range vtop.Range
	// Tail is the base of the follower's tail, End its log end, Named the base that came with the batch.
	Tail, End, Named vtop.Offset
}

// Error implements error.
func (e *BoundaryError) Error() string {
	return fmt.Sprintf("range %s: the batch belongs to segment %d, but the tail begins at %d and ends at %d", e.Range,
		e.Named, e.Tail, e.End)
}

// DivergedError means that the log has a different epoch at a batch's offset. The follower must reconcile its log
// before its acknowledgements count.
type DivergedError struct {
	Range      vtop.Range
	Base       vtop.Offset
	Have, Sent vtop.Epoch
}

// Error implements error.
func (e *DivergedError) Error() string {
	return fmt.Sprintf("range %s: offset %d has epoch %d locally, but the batch has epoch %d: reconcile first", e.Range,
		e.Base, e.Have, e.Sent)
}

// QuarantineError means that following the metadata would delete records that must be kept (I8). The log is unchanged
// and the replica is in StateQuarantined.
type QuarantineError struct {
	Range  vtop.Range
	Reason string
}

// Error implements error.
func (e *QuarantineError) Error() string {
	return fmt.Sprintf("range %s is quarantined: %s", e.Range, e.Reason)
}

// Is makes errors.Is(err, vtop.ErrDamaged) true: the replica serves nothing.
func (e *QuarantineError) Is(target error) bool { return target == vtop.ErrDamaged }
