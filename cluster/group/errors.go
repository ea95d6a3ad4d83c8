package group

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
)

// The errors of this package. They are wrapped with details; package kafka maps them to error codes. After one of
// the first three the client retries, possibly with another coordinator.
var (
	// ErrNotCoordinator: another process coordinates the group. Find the coordinator again.
	ErrNotCoordinator = coord.ErrNotCoordinator
	// ErrLoading: this node coordinates the group, but can't answer yet. Retry here.
	ErrLoading = coord.ErrLoading
	// ErrNotAvailable: the group has no coordinator at present, or the coordinator can't reach the metadata
	// quorum or is overloaded.
	ErrNotAvailable = coord.ErrNotAvailable

	// ErrInvalidGroup: the group id is empty or too long.
	ErrInvalidGroup = errors.New("invalid group id")
	// ErrInvalidRequest: a field has a value that the protocol does not allow.
	ErrInvalidRequest = errors.New("invalid group request")
	// ErrInvalidSetting: a setting of a group is unknown, or its value is not allowed.
	ErrInvalidSetting = errors.New("invalid group setting")
	// ErrInvalidSession: the session timeout is outside the bounds of the configuration.
	ErrInvalidSession = errors.New("session timeout out of bounds")
	// ErrUnknownMember: the group has no such member. Join again without a member id.
	ErrUnknownMember = errors.New("unknown member")
	// ErrMemberIDRequired: join again with the returned member id (KIP-394).
	ErrMemberIDRequired = errors.New("join again with the member id given")
	// ErrIllegalGeneration: the request has another generation than the group.
	ErrIllegalGeneration = errors.New("illegal generation")
	// ErrRebalance: a rebalance is in progress. Join again.
	ErrRebalance = errors.New("rebalance in progress")
	// ErrInconsistentProtocol: the member and the group have no protocol in common.
	ErrInconsistentProtocol = errors.New("inconsistent group protocol")
	// ErrFencedInstance: another member uses the instance id now. This is final for the member.
	ErrFencedInstance = errors.New("instance id is used by another member")
	// ErrGroupFull: the group has reached the limit for its members or their size.
	ErrGroupFull = errors.New("group is full")
	// ErrNoRoom: the cluster has reached the limit for the number of groups or for their memory.
	ErrNoRoom = errors.New("the cluster has no room for more groups")
	// ErrGroupNotFound: the group does not exist.
	ErrGroupNotFound = errors.New("group not found")
	// ErrNotConsumerGroup: the group uses the classic protocol and has members that cannot be converted.
	ErrNotConsumerGroup = errors.New("not a consumer group")
	// ErrNotEmpty: the group has members.
	ErrNotEmpty = errors.New("group has members")
	// ErrSubscribed: members of the group subscribe to the topic.
	ErrSubscribed = errors.New("group is subscribed to the topic")
	// ErrMetadataTooLarge: the metadata of a committed offset is too long.
	ErrMetadataTooLarge = errors.New("offset metadata too large")

	// ErrFencedMemberEpoch: the request has an epoch that the member does not have. The member must give up all
	// ranges and join again.
	ErrFencedMemberEpoch = errors.New("member epoch is fenced")
	// ErrStaleMemberEpoch: the member has a newer epoch than the request.
	ErrStaleMemberEpoch = errors.New("member epoch is stale")
	// ErrUnreleasedInstance: another member with the instance id has not left yet.
	ErrUnreleasedInstance = errors.New("instance id is still in use")
	// ErrUnsupportedAssignor: this assignor does not exist here.
	ErrUnsupportedAssignor = errors.New("unsupported assignor")
	// ErrInvalidRegex: the regular expression of the subscription is invalid.
	ErrInvalidRegex = errors.New("invalid regular expression")
)

// translate converts a refusal of the state machine to an error of this package.
func translate(err error) error {
	var r *fsm.Refusal
	switch {
	case !errors.As(err, &r):
		return err
	case coord.LeaseLost(r):
		return fmt.Errorf("%w: %w", ErrNotCoordinator, err)
	case r.Code == fsm.CodeLimit:
		return fmt.Errorf("%w: %w", ErrGroupFull, err)
	}
	return fmt.Errorf("%w: %w", ErrNotAvailable, err)
}
