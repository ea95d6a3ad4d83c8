package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/rangename"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
)

// apiClass groups the APIs by the error codes that clients expect from them.
type apiClass uint8

const (
	classProduce apiClass = iota
	classRead             // Fetch, ListOffsets, OffsetForLeaderEpoch, DeleteRecords
	classAdmin
)

// codeRow maps one error to its Kafka code in each API class.
type codeRow struct {
	err                  error
	produce, read, admin *kerr.Error
}

// codeTable is the only place that maps vtop's errors to Kafka's codes. The first matching row wins.
//
// A temporary error must map to a code that every client retries without losing idempotence: NOT_LEADER_OR_FOLLOWER
// or KAFKA_STORAGE_ERROR (refresh the metadata first), REQUEST_TIMED_OUT (outcome unknown), or NOT_ENOUGH_REPLICAS
// (nothing was written). It must never map to UNKNOWN_SERVER_ERROR, which makes clients bump their producer epoch and
// write duplicates. REQUEST_TIMED_OUT in a Fetch is fatal for the Java consumer, so reads return
// NOT_LEADER_OR_FOLLOWER instead.
var codeTable = [...]codeRow{
	{topicconfig.ErrInvalid, kerr.InvalidConfig, kerr.InvalidConfig, kerr.InvalidConfig},
	{acl.ErrInvalid, kerr.InvalidRequest, kerr.InvalidRequest, kerr.InvalidRequest},
	{refusal(fsm.CodeTopicExists), kerr.TopicAlreadyExists, kerr.TopicAlreadyExists, kerr.TopicAlreadyExists},
	{refusal(fsm.CodeLimit), kerr.PolicyViolation, kerr.PolicyViolation, kerr.PolicyViolation},
	{refusal(fsm.CodeProtected), kerr.PolicyViolation, kerr.PolicyViolation, kerr.PolicyViolation},
	{refusal(fsm.CodeLevel), kerr.UnsupportedVersion, kerr.UnsupportedVersion, kerr.UnsupportedVersion},
	{refusal(fsm.CodeInvalid), kerr.InvalidRequest, kerr.InvalidRequest, kerr.InvalidRequest},
	{refusal(fsm.CodeAboveFloor), kerr.RequestTimedOut, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{refusal(fsm.CodeConflict), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{refusal(fsm.CodeStaleConfig), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{refusal(fsm.CodeStaleTarget), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{refusal(fsm.CodeNoSource), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.InvalidReplicaAssignment},
	{refusal(fsm.CodeUnknownNode), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.InvalidReplicationFactor},
	{refusal(fsm.CodeNodeGone), kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.InvalidReplicationFactor},

	{placement.ErrTooFewNodes, kerr.NotEnoughReplicas, kerr.NotLeaderForPartition, kerr.InvalidReplicationFactor},

	{group.ErrInvalidSetting, kerr.InvalidConfig, kerr.InvalidConfig, kerr.InvalidConfig},
	{errInternalTopic, kerr.InvalidTopicException, kerr.InvalidTopicException, kerr.InvalidTopicException},
	{imports.ErrClosed, kerr.NotEnoughReplicas, kerr.PolicyViolation, kerr.PolicyViolation}, // producers retry
	{errUnknownTopicID, kerr.UnknownTopicID, kerr.UnknownTopicID, kerr.UnknownTopicID},
	{vtop.ErrUnknownRange, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition},
	{vtop.ErrEpochFenced, kerr.FencedLeaderEpoch, kerr.FencedLeaderEpoch, kerr.FencedLeaderEpoch},
	{vtop.ErrEpochUnknown, kerr.UnknownLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	{vtop.ErrFenced, kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.NotController},
	{vtop.ErrNotLeader, kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.NotController},
	{vtop.ErrNotReady, kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.NotController},
	{vtop.ErrReplicaLost, kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.NotController},
	{vtop.ErrClosed, kerr.NotLeaderForPartition, kerr.NotLeaderForPartition, kerr.NotController},
	{vtop.ErrOffsetOutOfRange, kerr.OffsetOutOfRange, kerr.OffsetOutOfRange, kerr.OffsetOutOfRange},
	{vtop.ErrOffsetNotAvailable, kerr.NotLeaderForPartition, kerr.OffsetNotAvailable, kerr.OffsetNotAvailable},
	{vtop.ErrBatchTooLarge, kerr.MessageTooLarge, kerr.MessageTooLarge, kerr.MessageTooLarge},
	{vtop.ErrCorruptBatch, kerr.CorruptMessage, kerr.CorruptMessage, kerr.CorruptMessage},
	{vtop.ErrUnsupportedBatch, kerr.InvalidRecord, kerr.InvalidRecord, kerr.InvalidRecord},
	{errTimestamp, kerr.InvalidTimestamp, kerr.InvalidTimestamp, kerr.InvalidTimestamp},
	{vtop.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber, kerr.OutOfOrderSequenceNumber,
		kerr.OutOfOrderSequenceNumber},
	// UNKNOWN_PRODUCER_ID would abort a transaction, and is fatal for librdkafka if the batch is a retry.
	{vtop.ErrUnknownProducer, kerr.NotEnoughReplicas, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{vtop.ErrStaleProducerEpoch, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch, kerr.InvalidProducerEpoch},
	{vtop.ErrNotInTransaction, kerr.InvalidTxnState, kerr.InvalidTxnState, kerr.InvalidTxnState},
	{vtop.ErrTransactionOpen, kerr.InvalidTxnState, kerr.InvalidTxnState, kerr.InvalidTxnState},
	{vtop.ErrNoSpace, kerr.KafkaStorageError, kerr.KafkaStorageError, kerr.KafkaStorageError},
	{vtop.ErrDamaged, kerr.KafkaStorageError, kerr.KafkaStorageError, kerr.KafkaStorageError},
	{vtop.ErrStorage, kerr.KafkaStorageError, kerr.KafkaStorageError, kerr.KafkaStorageError},
	{vtop.ErrOverloaded, kerr.NotEnoughReplicas, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{vtop.ErrTimeout, kerr.RequestTimedOut, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{context.DeadlineExceeded, kerr.RequestTimedOut, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	{context.Canceled, kerr.RequestTimedOut, kerr.NotLeaderForPartition, kerr.RequestTimedOut},
}

// errorTable maps errors to Kafka's codes for one family of requests.
type errorTable []struct {
	err  error
	code *kerr.Error
}

// find returns the code of the first matching row, or nil.
func (t errorTable) find(err error) *kerr.Error {
	for _, row := range t {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return nil
}

// refusal returns an error that matches every fsm.Refusal with the given code.
func refusal(code fsm.Code) error { return &fsm.Refusal{Code: code} }

// code returns the Kafka code of err for an API class, or 0 for nil. An error that is missing from the table is a bug
// in vtop. It is logged, and producers and consumers get a retriable code.
func (s *Server) code(class apiClass, err error) int16 {
	if err == nil {
		return 0
	}
	if own, ok := errors.AsType[*answerError](err); ok {
		return own.code.Code
	}
	for i := range codeTable {
		if row := &codeTable[i]; errors.Is(err, row.err) {
			return row.in(class).Code
		}
	}
	s.log.Error("error without a Kafka code", "error", err)
	unknown := codeRow{nil, kerr.RequestTimedOut, kerr.NotLeaderForPartition, kerr.UnknownServerError}
	return unknown.in(class).Code
}

func (r *codeRow) in(class apiClass) *kerr.Error {
	switch class {
	case classProduce:
		return r.produce
	case classRead:
		return r.read
	}
	return r.admin
}

// text returns the error message for a response, or nil if err is nil.
func (s *Server) text(err error) *string {
	if err == nil {
		return nil
	}
	text := err.Error()
	if strings.Contains(text, "/") { // saves two copies of the other messages
		text = string(rangename.Lookup(s.node.State().RangeName).InProse([]byte(text)))
	}
	if len(text) > maxErrorText {
		text = strings.Clone(text[:maxErrorText]) // frees the rest
	}
	return &text
}

const maxErrorText = 1024

// answerError carries its own Kafka code. It is for errors that exist only in the Kafka protocol.
type answerError struct {
	code *kerr.Error
	text string
}

func (e *answerError) Error() string { return e.text }

func refuse(code *kerr.Error, text string) error { return &answerError{code, text} }

// refusef is refuse with a formatted text.
func refusef(code *kerr.Error, format string, args ...any) error {
	return refuse(code, fmt.Sprintf(format, args...))
}

// adminAnswer returns the error code and message for a part of an admin response, and counts the error. err may be nil.
func (c *call) adminAnswer(err error) (int16, *string) {
	err = c.frame.unlessOutdated(err)
	code := c.server.code(classAdmin, c.frame.asThrottled(err))
	if err != nil {
		c.server.metrics.failed(c.frame.api.key, code)
	}
	return code, c.server.text(err)
}

// readCode returns the error code for a failed read, and counts the error.
func (c *call) readCode(err error) int16 {
	code := c.server.code(classRead, err)
	c.frame.note(true)
	c.server.metrics.failed(c.frame.api.key, code)
	return code
}
