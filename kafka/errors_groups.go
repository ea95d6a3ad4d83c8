package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// groupTable is the only place that maps consumer group errors to Kafka's codes. The first matching row wins.
//
// An error caused by a coordinator change must map to a code that every client retries automatically:
// NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE or COORDINATOR_LOAD_IN_PROGRESS.
var groupTable = errorTable{
	{group.ErrNotCoordinator, kerr.NotCoordinator},
	{group.ErrLoading, kerr.CoordinatorLoadInProgress},
	{group.ErrNotAvailable, kerr.CoordinatorNotAvailable},

	{group.ErrInvalidGroup, kerr.InvalidGroupID},
	{group.ErrInvalidRequest, kerr.InvalidRequest},
	{group.ErrInvalidSession, kerr.InvalidSessionTimeout},
	{group.ErrMemberIDRequired, kerr.MemberIDRequired},
	{group.ErrUnknownMember, kerr.UnknownMemberID},
	{group.ErrIllegalGeneration, kerr.IllegalGeneration},
	{group.ErrRebalance, kerr.RebalanceInProgress},
	{group.ErrInconsistentProtocol, kerr.InconsistentGroupProtocol},
	{group.ErrFencedInstance, kerr.FencedInstanceID},
	{group.ErrGroupFull, kerr.GroupMaxSizeReached},
	{group.ErrNoRoom, kerr.PolicyViolation}, // as for too many topics
	{group.ErrGroupNotFound, kerr.GroupIDNotFound},
	{group.ErrNotConsumerGroup, kerr.GroupIDNotFound},
	{group.ErrNotEmpty, kerr.NonEmptyGroup},
	{refusal(fsm.CodePendingOffsets), kerr.NonEmptyGroup},
	{group.ErrSubscribed, kerr.GroupSubscribedToTopic},
	{imports.ErrNotMoved, kerr.PolicyViolation}, // a retry could overwrite the offset after its move
	{group.ErrMetadataTooLarge, kerr.OffsetMetadataTooLarge},
	{group.ErrFencedMemberEpoch, kerr.FencedMemberEpoch},
	{group.ErrStaleMemberEpoch, kerr.StaleMemberEpoch},
	{group.ErrUnreleasedInstance, kerr.UnreleasedInstanceID},
	{group.ErrUnsupportedAssignor, kerr.UnsupportedAssignor},
	{group.ErrInvalidRegex, kerr.InvalidRegularExpression},

	{refusal(fsm.CodeLevel), kerr.UnsupportedVersion},
	{refusal(fsm.CodeLimit), kerr.PolicyViolation},

	{errUnknownTopicID, kerr.UnknownTopicID},
	{vtop.ErrUnknownRange, kerr.UnknownTopicOrPartition},
	{vtop.ErrNotReady, kerr.NotCoordinator}, // a process that has just started coordinates no groups
	{vtop.ErrOverloaded, kerr.CoordinatorNotAvailable},
	{vtop.ErrTimeout, kerr.CoordinatorNotAvailable},
	{vtop.ErrClosed, kerr.NotCoordinator},
	{context.DeadlineExceeded, kerr.CoordinatorNotAvailable},
	{context.Canceled, kerr.NotCoordinator},
}

// groupError returns the Kafka error for err.
func (s *Server) groupError(err error) *kerr.Error {
	if own, ok := errors.AsType[*answerError](err); ok {
		return own.code
	}
	if code := groupTable.find(err); code != nil {
		return code
	}
	s.log.Error("error without a Kafka code", "error", err)
	return kerr.CoordinatorNotAvailable
}

// groupCode returns the code for one part of a response, or 0 for nil. It records the outcome for pacing and metrics.
func (c *call) groupCode(err error) int16 {
	c.frame.note(err != nil)
	if err == nil {
		return 0
	}
	c.frame.noteOverload(err)
	e := c.server.groupError(err)
	c.server.metrics.failed(c.frame.api.key, e.Code)
	return e.Code
}

// clientHost is the client's address as Kafka shows it.
func (c *call) clientHost() string { return "/" + c.frame.conn.ip }

func (c *call) viewer() group.Viewer {
	return group.Viewer{Principal: c.frame.conn.session.client.Principal, Super: c.frame.conn.session.super}
}
