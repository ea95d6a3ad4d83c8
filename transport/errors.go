package transport

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Errors of the peer protocol. Like those of vtop, they are sent to the other node with their identity.
var (
	// ErrWrongCluster: the two sides belong to different clusters. Final until a configuration changes.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrWrongGeneration: the metadata was recovered on one side only. Final until the node joins again.
	ErrWrongGeneration = errors.New("wrong cluster generation")
	// ErrWrongNode: another node answers at that address. Look up the address again, then retry.
	ErrWrongNode = errors.New("wrong node")
	// ErrNotRaftLeader: the node cannot propose, because it is not the Raft leader. Retry at the leader; see LeaderOf.
	ErrNotRaftLeader = errors.New("not the Raft leader")
	// ErrInvalid: a message has an invalid field. Final for that message.
	ErrInvalid = errors.New("invalid message")
	// ErrUnimplemented: the node does not serve this call, or not yet. Retry at another node or later.
	ErrUnimplemented = errors.New("not implemented")
	// ErrNotAllowed: the caller may not do this. Final.
	ErrNotAllowed = errors.New("not allowed")
	// ErrRemoved: the caller was removed from the cluster. Final for its data directory.
	ErrRemoved = errors.New("node was removed from the cluster")
	// ErrUnreachable: no connection could be opened, so nothing was sent. Retrying is always safe. If errors.Is(err,
	// syscall.ECONNREFUSED), no process listens there.
	ErrUnreachable = errors.New("unreachable")
	// ErrFrameTooLarge: a length exceeds its limit. The connection is closed.
	ErrFrameTooLarge = errors.New("frame too large")
	// ErrCut: a connection broke without an end frame.
	ErrCut = errors.New("connection was cut")
	// ErrNotCommitted: the tail of a log was sealed, but a majority does not have all of it yet; see NotCommittedError.
	// Retry.
	ErrNotCommitted = errors.New("closed tail not committed yet")
	// ErrNeverWritten: the range has no records, so there is nothing to repair from. Final until a record is produced.
	ErrNeverWritten = errors.New("range was never written")
	// ErrNoSegment: the node has no usable sealed segment with that base: it never had one, retention deleted it, or it
	// is damaged. Retry at another node.
	ErrNoSegment = errors.New("sealed segment not found")
	// ErrWrongRoot: the node's segment with that base has another root hash than requested. Retry at another node.
	ErrWrongRoot = errors.New("segment has another root hash")
)

// codeRow maps an error to its wire code.
type codeRow struct {
	code peerpb.Code
	err  error
	http connect.Code
}

// codes is the only table of errors and wire codes. The first row whose error matches is used.
var codes = []codeRow{
	{peerpb.Code_CODE_FENCED, vtop.ErrFenced, connect.CodeAborted},
	{peerpb.Code_CODE_NOT_LEADER, vtop.ErrNotLeader, connect.CodeFailedPrecondition},
	{peerpb.Code_CODE_NOT_READY, vtop.ErrNotReady, connect.CodeUnavailable},
	{peerpb.Code_CODE_EPOCH_FENCED, vtop.ErrEpochFenced, connect.CodeAborted},
	{peerpb.Code_CODE_EPOCH_UNKNOWN, vtop.ErrEpochUnknown, connect.CodeAborted},
	{peerpb.Code_CODE_OFFSET_OUT_OF_RANGE, vtop.ErrOffsetOutOfRange, connect.CodeOutOfRange},
	{peerpb.Code_CODE_OFFSET_NOT_AVAILABLE, vtop.ErrOffsetNotAvailable, connect.CodeUnavailable},
	{peerpb.Code_CODE_UNKNOWN_RANGE, vtop.ErrUnknownRange, connect.CodeNotFound},
	{peerpb.Code_CODE_CORRUPT_BATCH, vtop.ErrCorruptBatch, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_BATCH_TOO_LARGE, vtop.ErrBatchTooLarge, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_UNSUPPORTED_BATCH, vtop.ErrUnsupportedBatch, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_OUT_OF_ORDER_SEQUENCE, vtop.ErrOutOfOrderSequence, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_STALE_PRODUCER_EPOCH, vtop.ErrStaleProducerEpoch, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_NO_SPACE, vtop.ErrNoSpace, connect.CodeResourceExhausted},
	{peerpb.Code_CODE_STORAGE, vtop.ErrStorage, connect.CodeInternal},
	{peerpb.Code_CODE_DAMAGED, vtop.ErrDamaged, connect.CodeDataLoss},
	{peerpb.Code_CODE_REPLICA_LOST, vtop.ErrReplicaLost, connect.CodeFailedPrecondition},
	{peerpb.Code_CODE_OVERLOADED, vtop.ErrOverloaded, connect.CodeResourceExhausted},
	{peerpb.Code_CODE_TIMEOUT, vtop.ErrTimeout, connect.CodeDeadlineExceeded},
	{peerpb.Code_CODE_CLOSED, vtop.ErrClosed, connect.CodeUnavailable},
	{peerpb.Code_CODE_WRONG_CLUSTER, ErrWrongCluster, connect.CodePermissionDenied},
	{peerpb.Code_CODE_WRONG_GENERATION, ErrWrongGeneration, connect.CodePermissionDenied},
	{peerpb.Code_CODE_WRONG_NODE, ErrWrongNode, connect.CodePermissionDenied},
	{peerpb.Code_CODE_NOT_RAFT_LEADER, ErrNotRaftLeader, connect.CodeFailedPrecondition},
	{peerpb.Code_CODE_INVALID, ErrInvalid, connect.CodeInvalidArgument},
	{peerpb.Code_CODE_UNIMPLEMENTED, ErrUnimplemented, connect.CodeUnimplemented},
	{peerpb.Code_CODE_NOT_ALLOWED, ErrNotAllowed, connect.CodePermissionDenied},
	{peerpb.Code_CODE_REMOVED, ErrRemoved, connect.CodePermissionDenied},
	{peerpb.Code_CODE_NOT_COMMITTED, ErrNotCommitted, connect.CodeUnavailable},
	{peerpb.Code_CODE_NEVER_WRITTEN, ErrNeverWritten, connect.CodeFailedPrecondition},
	{peerpb.Code_CODE_NO_SEGMENT, ErrNoSegment, connect.CodeNotFound},
	{peerpb.Code_CODE_WRONG_ROOT, ErrWrongRoot, connect.CodeFailedPrecondition},
	{peerpb.Code_CODE_TIMEOUT, context.DeadlineExceeded, connect.CodeDeadlineExceeded},
	{peerpb.Code_CODE_CANCELED, context.Canceled, connect.CodeCanceled},
}

// CodeOf returns the wire code of err: CODE_UNSPECIFIED for nil, and CODE_INTERNAL for an error that is not in the
// table.
func CodeOf(err error) peerpb.Code {
	if err == nil {
		return peerpb.Code_CODE_UNSPECIFIED
	}
	return rowOf(err).code
}

// ErrorOf returns an error with the given text that matches, by errors.Is, the error of code in the table. It returns
// nil for CODE_UNSPECIFIED. The error of a code from a newer version matches nothing.
func ErrorOf(code peerpb.Code, message string) error {
	if code == peerpb.Code_CODE_UNSPECIFIED {
		return nil
	}
	return &PeerError{Code: code, Message: message}
}

// PeerError is an error that another node has returned, with the text that it has there.
type PeerError struct {
	Code    peerpb.Code
	Message string
	// Node is the node that has returned the error; empty if unknown.
	Node vtop.NodeName
	// Leader is set with CODE_NOT_RAFT_LEADER if the node knows the leader.
	Leader *peerpb.LeaderHint
	// Generation is the generation of the node that returned CODE_WRONG_GENERATION.
	Generation vtop.Generation
	// NotCommitted is set with CODE_NOT_COMMITTED.
	NotCommitted *NotCommittedError
}

// NotCommittedError reports how much of a sealed tail is committed. It matches ErrNotCommitted, and errors.As also
// finds it on the calling side.
type NotCommittedError struct {
	// ClosedEnd is the offset at which the tail was sealed. HighWatermark is the offset below which a majority is known
	// to have all records.
	ClosedEnd, HighWatermark vtop.Offset
}

// Error implements error.
func (e *NotCommittedError) Error() string {
	return fmt.Sprintf("%s: sealed at offset %d, high watermark %d; no record is lost: retry when a majority of the "+
		"voters is reachable",
		ErrNotCommitted, e.ClosedEnd, e.HighWatermark)
}

// Is makes errors.Is(err, ErrNotCommitted) true.
func (e *NotCommittedError) Is(target error) bool { return target == ErrNotCommitted }

// Error implements error.
func (e *PeerError) Error() string {
	if e.Node == "" {
		return e.Message
	}
	return fmt.Sprintf("node %q: %s", e.Node, e.Message)
}

// Unwrap returns the error that the table has for the code, or a more specific one that matches it.
func (e *PeerError) Unwrap() error {
	if e.NotCommitted != nil && e.Code == peerpb.Code_CODE_NOT_COMMITTED {
		return e.NotCommitted
	}
	return rowOf(e).err
}

// NotRaftLeader returns the error of a node that cannot propose. leader may be nil.
func NotRaftLeader(self vtop.NodeName, leader *peerpb.LeaderHint) error {
	text := fmt.Sprintf("not the Raft leader: node %q does not know the leader either", self)
	if leader != nil && leader.GetName() == string(self) {
		text = fmt.Sprintf("not the Raft leader: node %q has won the election, and is not ready yet", self)
	} else if leader.GetName() != "" {
		text = fmt.Sprintf("not the Raft leader: according to node %q, it is node %q at %s", self, leader.GetName(),
			leader.GetPeerAddr())
	}
	return &PeerError{Code: peerpb.Code_CODE_NOT_RAFT_LEADER, Message: text, Leader: leader}
}

// LeaderOf returns the leader that an ErrNotRaftLeader names; nil if it names none.
func LeaderOf(err error) *peerpb.LeaderHint {
	var peer *PeerError
	if errors.As(err, &peer) && peer.Leader.GetName() != "" {
		return peer.Leader
	}
	return nil
}

// GenerationOf returns the generation of the node that returned ErrWrongGeneration; 0 for other errors.
func GenerationOf(err error) vtop.Generation {
	var peer *PeerError
	if errors.As(err, &peer) {
		return peer.Generation
	}
	return 0
}

// rowOf returns the row of err. For an error that is not in the table, it returns a row for internal errors, whose err
// is nil.
func rowOf(err error) codeRow {
	var peer *PeerError
	if errors.As(err, &peer) {
		for _, row := range codes {
			if row.code == peer.Code {
				return row
			}
		}
		return codeRow{peer.Code, nil, connect.CodeUnknown}
	}
	for _, row := range codes {
		if errors.Is(err, row.err) {
			return row
		}
	}
	return codeRow{peerpb.Code_CODE_INTERNAL, nil, connect.CodeInternal}
}

// refusef returns an error that matches sentinel. Its text is that of sentinel and the formatted one.
func refusef(sentinel error, format string, args ...any) error {
	return &PeerError{Code: CodeOf(sentinel), Message: fmt.Sprintf("%s: %s", sentinel, fmt.Sprintf(format, args...))}
}

// detailOf encodes err for the wire.
func detailOf(self vtop.NodeName, err error) *peerpb.ErrorDetail {
	d := &peerpb.ErrorDetail{Code: CodeOf(err), Message: err.Error(), Node: string(self)}
	var peer *PeerError
	if errors.As(err, &peer) {
		d.Leader = peer.Leader
	}
	var open *NotCommittedError
	if errors.As(err, &open) {
		d.NotCommitted = &peerpb.NotCommitted{ClosedEnd: int64(open.ClosedEnd), HighWatermark: int64(open.HighWatermark)}
	}
	return d
}

// errorOfDetail is the reverse of detailOf; nil for a nil detail.
func errorOfDetail(d *peerpb.ErrorDetail) error {
	if d == nil {
		return nil
	}
	err := &PeerError{Code: d.GetCode(), Message: d.GetMessage(), Node: vtop.NodeName(d.GetNode()), Leader: d.GetLeader()}
	if open := d.GetNotCommitted(); open != nil {
		err.NotCommitted = &NotCommittedError{vtop.Offset(open.GetClosedEnd()), vtop.Offset(open.GetHighWatermark())}
	}
	return err
}
