package kafka

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// The error codes of share groups. Clients have a list of codes for each place in a response. Any other code, even a
// retriable one, makes Java's poll() throw. So every code passes through a sharePlace.

// sharePlace is one error field of a response.
type sharePlace struct {
	// codes are those that the clients expect, and fallback replaces any other.
	codes    []*kerr.Error
	fallback *kerr.Error
	// ofLeader says that the leader of a range answers, and not the group's coordinator.
	ofLeader bool
}

// The places of the requests of members. Each fallback is retried, so a code that ends a member is listed only if a
// retry cannot help.
var (
	// Java ends at GROUP_MAX_SIZE_REACHED, although the sessions of crashed members may soon make room.
	inHeartbeat = &sharePlace{fallback: kerr.CoordinatorLoadInProgress, codes: []*kerr.Error{
		kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.UnknownMemberID,
		kerr.FencedMemberEpoch, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.InvalidRequest,
		kerr.UnsupportedVersion, kerr.GroupIDNotFound}}

	// inSession is the top level of ShareFetch and ShareAcknowledge. After a code that is not about the session, Java
	// goes on with an epoch that the node has not counted.
	inSession = &sharePlace{ofLeader: true, fallback: kerr.ShareSessionNotFound, codes: []*kerr.Error{
		kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch, kerr.ShareSessionLimitReached,
		kerr.GroupAuthorizationFailed, kerr.InvalidRequest, kerr.UnsupportedVersion}}

	// Java and librdkafka pass any other code to the application, also REQUEST_TIMED_OUT.
	inFetchedRange = &sharePlace{ofLeader: true, fallback: kerr.KafkaStorageError, codes: []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable,
		kerr.KafkaStorageError, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.TopicAuthorizationFailed}}

	// No code ends a member here. Clients send the acknowledgements again after REQUEST_TIMED_OUT and
	// KAFKA_STORAGE_ERROR, and report the other codes as their result.
	inAcknowledgedRange = &sharePlace{ofLeader: true, fallback: kerr.RequestTimedOut, codes: []*kerr.Error{
		kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.RequestTimedOut, kerr.KafkaStorageError,
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.TopicAuthorizationFailed, kerr.InvalidRecordState,
		kerr.InvalidRequest}}
)

// The places of the requests of operators.
var (
	// groupTable gives temporary errors the codes of coordinators. The others must fail with their message, because a
	// retry would hide it behind a timeout.
	inAdminGroup = &sharePlace{fallback: kerr.InvalidRequest, codes: []*kerr.Error{
		kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.GroupAuthorizationFailed,
		kerr.TopicAuthorizationFailed, kerr.GroupIDNotFound, kerr.InvalidGroupID, kerr.NonEmptyGroup, kerr.InvalidRequest,
		kerr.UnsupportedVersion}}

	// Clients retry no code of a topic or a partition. So any other error is that of the group: see adminParts.
	inAdminPart = &sharePlace{fallback: kerr.InvalidRequest, codes: []*kerr.Error{
		kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.OffsetOutOfRange,
		kerr.InvalidRequest}}
)

// shareTable maps the errors of a range's leader to Kafka's codes. The first matching row wins; codeTable has the rest.
var shareTable = errorTable{
	{share.ErrInvalid, kerr.InvalidRequest},
	{share.ErrNotLocked, kerr.InvalidRecordState},
	{queues.ErrNoSession, kerr.ShareSessionNotFound},
	{queues.ErrSessionEpoch, kerr.InvalidShareSessionEpoch},
	{queues.ErrSessionLimit, kerr.ShareSessionLimitReached},
	{queues.ErrNotBegun, kerr.UnknownTopicOrPartition},
}

// code returns the code for an error that is not nil. fits is false for the fallback.
func (p *sharePlace) code(s *Server, err error) (code int16, fits bool) {
	if !p.ofLeader {
		code = s.groupError(err).Code
	} else if own := shareTable.find(err); own != nil {
		code = own.Code
	} else {
		code = s.code(classRead, err)
	}
	if slices.ContainsFunc(p.codes, func(e *kerr.Error) bool { return e.Code == code }) {
		return code, true
	}
	return p.fallback.Code, false
}

// joinPause delays the next heartbeat after a fallback. Java repeats a join without a backoff, and at the cluster's
// limit each one is a Raft entry.
const joinPause = time.Second

// shareAnswer returns the code and the message for a place, and records the outcome for pacing and metrics. err may be
// nil. If a member of the group gets a code that hides the cause, the status shows it.
func (c *call) shareAnswer(p *sharePlace, group string, err error) (code int16, message *string) {
	if !p.ofLeader {
		c.frame.note(err != nil)
		c.frame.noteOverload(err)
	} else if err != nil { // a range without an error is no success, because it may have no records
		c.frame.note(true)
	}
	if err == nil {
		return 0, nil
	}
	code, fits := p.code(c.server, err)
	c.server.metrics.failed(c.frame.api.key, code)
	if !fits && p != inAdminGroup || errors.Is(err, queues.ErrSessionLimit) {
		c.noteWaiting(group, err)
	}
	if !fits && p == inHeartbeat {
		c.frame.conn.pacer.pause(kmsg.ShareGroupHeartbeat, joinPause)
	}
	return code, c.server.text(err)
}

// noteWaiting reports why a member of a share group waits. Clients show a retried error at most in their debug log.
func (c *call) noteWaiting(group string, err error) {
	groups, unready := c.node.Groups()
	if unready != nil {
		return
	}
	client := queues.RefusedClient{ID: validText(c.frame.client), Host: c.frame.conn.ip}
	if groups.Refusals().Note(group, queues.Waits, client, err) {
		c.server.log.Warn("share consumers wait", "group", group, "reason", err)
	}
}

// adminParts answers for the topics and partitions of an operator's request.
type adminParts struct {
	*call
	// failure is the first error that is for the complete group. The request must then change nothing.
	failure error
}

func (a *adminParts) answer(err error) (code int16, message *string) {
	if err != nil {
		if code, fits := inAdminPart.code(a.server, err); !fits {
			a.failure = cmp.Or(a.failure, err)
			return code, a.server.text(err)
		}
	}
	return a.shareAnswer(inAdminPart, "", err)
}
