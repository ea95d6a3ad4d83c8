package fsm

import (
	"hash/fnv"

	"github.com/vtop-log/vtop"
)

// The objects of consumer groups. Like everything in a State, they are immutable once it is published, including their
// slices.

// GroupSlots is the number of coordinator slots. It must never change, because every node and client computes the slot
// of a group from it.
const GroupSlots = 64

// Slot is one coordinator slot, from 0 to GroupSlots-1. All groups of a slot have the same coordinator.
type Slot int32

// GroupSlot returns the slot of a group: the 32-bit FNV-1a hash of its id modulo GroupSlots.
func GroupSlot(group string) Slot {
	h := fnv.New32a()
	_, _ = h.Write([]byte(group)) // writing to a hash never fails
	return Slot(h.Sum32() % GroupSlots)
}

// Limits of groups (I13). Items of UpdateGroups that exceed them are refused with CodeLimit.
const (
	// MaxGroups applies below feature level 16. From then on, only MaxGroupState limits the number of groups.
	MaxGroups       = 50_000
	MaxGroupMembers = 5000
	// MaxGroupName is the longest group id, member id, instance id, client id, host, rack and protocol name in bytes.
	MaxGroupName = 1024
	// MaxMemberBytes limits the subscription, the assignment and the target of a member, each, and the data of a group.
	MaxMemberBytes = 1 << 20
	// MaxGroupBytes limits the header and the members of a group together, so that one command can carry all of them.
	MaxGroupBytes = 4 << 20
	// MaxGroupOffsets is the number of ranges for which one group can have offsets: all ranges.
	MaxGroupOffsets   = MaxRanges
	MaxOffsetMetadata = 4096
	// MaxGroupState limits the memory for all groups with their members and offsets.
	MaxGroupState = 512 << 20
	// MaxGroupBatch is the sum of GroupItem.Size up to which a proposer fills one command.
	MaxGroupBatch = 4 << 20
	// The fixed cost of an object in bytes, in addition to its variable parts, for the sums that these limits apply to.
	groupCost, memberCost, offsetCost = 256, 256, 256
)

// Coordinator is the right to coordinate the groups of one slot: a fenced lease, like that of a range. A new holder
// needs no promotion, because every node has all groups in its state. It serves as soon as it has applied its grant,
// until its lease deadline passes, and only in the incarnation that the lease was granted to (I5).
type Coordinator struct {
	Slot Slot `cbor:"1,keyasint,omitempty"`
	// Holder is empty if nobody holds the slot.
	Holder      vtop.NodeName    `cbor:"2,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	// Epoch is the epoch of the present lease or, without a holder, of the last one. It is vtop.NoEpoch before the first
	// grant.
	Epoch vtop.Epoch `cbor:"4,keyasint,omitempty"`
	// Sequence is the sequence of the last UpdateGroups that changed a group of the slot under this epoch; 0 before the
	// first.
	Sequence uint64 `cbor:"5,keyasint,omitempty"`
	// GrantIndex is the Raft index of the present grant, 0 without a holder. GrantedAt (Unix milliseconds) and
	// GrantReason are for display only.
	GrantIndex  uint64 `cbor:"6,keyasint,omitempty"`
	GrantedAt   int64  `cbor:"7,keyasint,omitempty"`
	GrantReason string `cbor:"8,keyasint,omitempty"`
}

// HeldBy reports whether the node holds the slot in that incarnation.
func (c *Coordinator) HeldBy(node vtop.NodeName, incarnation vtop.Incarnation) bool {
	return c.Holder != "" && c.Holder == node && c.Incarnation == incarnation
}

// GroupKind is the protocol that the members of a group use.
type GroupKind uint8

const (
	// GroupClassic: the members' leader computes the assignment (JoinGroup, SyncGroup).
	GroupClassic GroupKind = iota + 1
	// GroupConsumer: the coordinator computes the assignment (KIP-848).
	GroupConsumer
	// GroupShare: the members read the same ranges, and acknowledge single records (KIP-932).
	GroupShare
)

var groupKindNames = []string{
	GroupClassic:  "classic",
	GroupConsumer: "consumer",
	GroupShare:    "share",
}

func (k GroupKind) valid() bool { return k >= GroupClassic && k <= GroupShare }

// String returns the name that operators see.
func (k GroupKind) String() string { return nameOf(k, groupKindNames) }

// GroupHeader is what a coordinator stores about a group as a whole.
type GroupHeader struct {
	Kind GroupKind `cbor:"1,keyasint,omitempty"`
	// Epoch is the generation of a classic group, or the group epoch of a consumer group. It never falls while the group
	// exists.
	Epoch int32 `cbor:"2,keyasint,omitempty"`
	// AssignmentEpoch is the group epoch for which the members' targets were computed.
	AssignmentEpoch int32 `cbor:"3,keyasint,omitempty"`
	// ProtocolType and Protocol are what the members of a classic group agreed on; for a consumer group Protocol names the
	// assignor.
	ProtocolType string `cbor:"4,keyasint,omitempty"`
	Protocol     string `cbor:"5,keyasint,omitempty"`
	// Leader is the member id of the leader of a classic group.
	Leader string `cbor:"6,keyasint,omitempty"`
	// EmptySince is the time at which the group lost its last member, or was created without one; 0 while it has members.
	// The expiry of offsets counts from it. The state machine sets it to UpdateGroups.At and ignores the value in a
	// command.
	EmptySince int64 `cbor:"7,keyasint,omitempty"`
	// Data is any other data of the coordinator. The state machine does not read it.
	Data []byte `cbor:"8,keyasint,omitempty"`
}

// Group is one consumer group. State.Members and State.Offsets return its members and offsets.
// Snapshots omit the fields that Load can compute.
type Group struct {
	ID          string `cbor:"1,keyasint,omitempty"`
	Slot        Slot   `cbor:"-"`
	GroupHeader `cbor:"2,keyasint,omitempty"`
	// Members and Offsets are their numbers.
	Members int `cbor:"-"`
	Offsets int `cbor:"-"`
	// Bytes is the size of the header and the members, at most MaxGroupBytes.
	Bytes int64 `cbor:"-"`
	// CreatedAt and UpdatedAt (of the header or the members) are for display only: Unix milliseconds. Index is the Raft
	// index of the last update.
	CreatedAt int64  `cbor:"3,keyasint,omitempty"`
	UpdatedAt int64  `cbor:"4,keyasint,omitempty"`
	Index     uint64 `cbor:"5,keyasint,omitempty"`
	// Unread and UnreadTotals record what was deleted before the group had read it, the latest change last. They stay
	// until the group is deleted.
	Unread       []UnreadSpan  `cbor:"6,keyasint,omitempty" since:"unread-records"`
	UnreadTotals []UnreadTotal `cbor:"7,keyasint,omitempty" since:"unread-records"`
	// Parts are the shared parts of the members' subscriptions, by key. Bytes includes them.
	Parts map[string][]byte `cbor:"8,keyasint,omitempty" since:"shared-subscriptions"`
}

// GroupMember is one member of a group, as last stored.
type GroupMember struct {
	ID string `cbor:"1,keyasint,omitempty"`
	// InstanceID is the instance id of a static member (KIP-345); empty for others.
	InstanceID string `cbor:"2,keyasint,omitempty"`
	ClientID   string `cbor:"3,keyasint,omitempty"`
	ClientHost string `cbor:"4,keyasint,omitempty"`
	Rack       string `cbor:"5,keyasint,omitempty"`
	// Timeouts in milliseconds.
	RebalanceTimeoutMS int32 `cbor:"6,keyasint,omitempty"`
	SessionTimeoutMS   int32 `cbor:"7,keyasint,omitempty"`
	// Epoch and PreviousEpoch are the member epochs of a consumer group.
	Epoch         int32 `cbor:"8,keyasint,omitempty"`
	PreviousEpoch int32 `cbor:"9,keyasint,omitempty"`
	// State, Subscription, Assignment (the present one) and Target (the next one) belong to the coordinator. The state
	// machine reads only the topics in the Subscription of a share group's member.
	State        uint8  `cbor:"10,keyasint,omitempty"`
	Subscription []byte `cbor:"11,keyasint,omitempty"`
	Assignment   []byte `cbor:"12,keyasint,omitempty"`
	Target       []byte `cbor:"13,keyasint,omitempty"`
	// Principal and SuperUser decide which topics the member may see.
	Principal string `cbor:"14,keyasint,omitempty"`
	SuperUser bool   `cbor:"15,keyasint,omitempty"`
	// Parts are those that State.ShareParts has cut out of Subscription. The members that a State returns have none.
	Parts []partRef `cbor:"16,keyasint,omitempty" since:"shared-subscriptions"`
}

// GroupOffset is the committed offset of one range.
type GroupOffset struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Offset is the offset of the next record that the group will read. Some clients commit a negative one to
	// reset their position.
	Offset vtop.Offset `cbor:"2,keyasint,omitempty"`
	// LeaderEpoch is the epoch of the last record read; vtop.NoEpoch if the client sent none.
	LeaderEpoch vtop.Epoch `cbor:"3,keyasint,omitempty"`
	// Metadata is a text that the client sent, at most MaxOffsetMetadata bytes.
	Metadata string `cbor:"4,keyasint,omitempty"`
	// CommittedAt is the time from which the expiry of offsets counts. The state machine sets it to UpdateGroups.At and
	// ignores the value in a command.
	CommittedAt int64 `cbor:"5,keyasint,omitempty"`
	// Share marks the start offset of a share group at the source of an import. No committed offset has it.
	Share bool `cbor:"6,keyasint,omitempty" since:"share-groups"`
}

func (h *GroupHeader) bytes(id string) int64 {
	return groupCost + int64(len(id)+len(h.ProtocolType)+len(h.Protocol)+len(h.Leader)+len(h.Data))
}

func (m *GroupMember) bytes() int64 {
	return memberCost + int64(len(m.ID)+len(m.InstanceID)+len(m.ClientID)+len(m.ClientHost)+len(m.Rack)+
		len(m.Principal)+len(m.Subscription)+len(m.Assignment)+len(m.Target)+partCost*len(m.Parts))
}

func (o *GroupOffset) bytes() int64 { return offsetCost + int64(len(o.Metadata)) }
