package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Protocol is an assignment strategy that a member supports, with the member's metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Join is a request to join the next generation of a classic group.
type Join struct {
	Group string
	// MemberID is empty if the member has no id yet.
	MemberID string
	// InstanceID is set for static members (KIP-345).
	InstanceID           *string
	ClientID, ClientHost string
	Viewer               Viewer
	// Session is the time without heartbeats after which the member is removed. Rebalance is the time that the
	// member needs to join again.
	Session, Rebalance time.Duration
	ProtocolType       string
	// Protocols are in the order of preference.
	Protocols []Protocol
	// NeedsID: a new member must join again with the id that it gets (KIP-394).
	NeedsID bool
	// SkipsAssignment: the client supports KIP-814, so the coordinator can ask a leader to skip the assignment.
	SkipsAssignment bool
}

// Joined is the answer to Join. MemberID is also set if Err is ErrMemberIDRequired.
type Joined struct {
	Err                    error
	Generation             int32
	ProtocolType, Protocol string
	Leader, MemberID       string
	// SkipAssignment: the leader must not assign, because the group continues as it was.
	SkipAssignment bool
	// Members are sent only to the leader.
	Members []kmsg.JoinGroupResponseMember
}

// Sync requests the assignment of a generation. The leader's request has the assignments of all members.
type Sync struct {
	Group string
	Claim
	// ProtocolType and Protocol must match the generation's, if set.
	ProtocolType, Protocol *string
	// Assignments is empty if the member is not the leader.
	Assignments []kmsg.SyncGroupRequestGroupAssignment
}

// Synced is the answer to Sync.
type Synced struct {
	Err                    error
	ProtocolType, Protocol string
	Assignment             []byte
}

// Claim identifies the member that sends a request.
type Claim struct {
	MemberID   string
	InstanceID *string
	// Generation is the generation of a classic group, or the member epoch in a consumer group; -1 means none.
	Generation int32
}

// Leaver identifies a member that leaves by its member id, its instance id or both.
type Leaver struct {
	MemberID   string
	InstanceID *string
}

// ticket identifies a caller that waits for an answer; 0 means none.
type ticket uint64

// answer is the answer to a waiting caller. Exactly one of joined and synced is set.
type answer struct {
	to     ticket
	joined *Joined
	synced *Synced
}
