package adminapi

import (
	"math"
	"time"
)

// Group is one line of the list of consumer groups.
type Group struct {
	Group string `json:"group"`
	// Kind is the group protocol: classic (a member computes the assignment), consumer (the coordinator does) or share.
	Kind string `json:"kind"`
	// State uses Kafka's names: Empty, PreparingRebalance, CompletingRebalance, Assigning, Reconciling, Stable. It is
	// unknown if the coordinator does not respond.
	State string `json:"state"`
	// Epoch is the generation of a classic group, the group epoch of a consumer group.
	Epoch   int32 `json:"epoch"`
	Members int   `json:"members"`
	// Offsets is the number of ranges with a committed offset.
	Offsets int `json:"offsets"`
	// Coordinator is the node that holds the lease of Slot, or empty if no node does. CoordinatorEpoch is the epoch of
	// that lease.
	Coordinator      string `json:"coordinator"`
	Slot             int32  `json:"slot"`
	CoordinatorEpoch int32  `json:"coordinator_epoch"`
	// EmptySince is when the last member left.
	EmptySince time.Time `json:"empty_since,omitzero"`
	// Lag is the sum of GroupOffset.Lag over all ranges, or Unknown if one of them is. LagKnown is false then, and also
	// in the response of an older node, which has no Lag.
	Lag      int64 `json:"lag"`
	LagKnown bool  `json:"lag_known"`
	// NeverRead counts the records that were deleted before the group had read them.
	NeverRead int64 `json:"never_read"`
	// GivenUp counts the records that a share group has given up without a dead letter. A record counts until it is
	// deleted, or the group's offset in its range is reset.
	GivenUp int64 `json:"given_up,omitempty"`
	// Rebalance is nil unless the coordinator reports one.
	Rebalance *Rebalance `json:"rebalance,omitempty"`
}

// Rebalance describes a group whose members don't have their final assignments yet.
type Rebalance struct {
	// Since is when it began, or when the present coordinator took over.
	Since    time.Time `json:"since"`
	LastedMS int64     `json:"lasted_ms"`
	// WaitsFor has at most 100 members.
	WaitsFor []AwaitedMember `json:"waits_for"`
}

// AwaitedMember is a member that a rebalance waits for.
type AwaitedMember struct {
	ID         string `json:"id"`
	ClientID   string `json:"client_id"`
	ClientHost string `json:"client_host"`
	// Step is what the member has to do, such as "join again". The coordinator waits at most LeftMS for that.
	Step   string `json:"step"`
	LeftMS int64  `json:"left_ms"`
}

// Values of UnreadSpan.Cause. CauseTrim includes Kafka's DeleteRecords.
const (
	CauseRetention = "retention"
	CauseTrim      = "trim"
	CauseRecovery  = "recovery"
)

// UnreadSpan says that the offsets in [From, To) were deleted before a group had committed them as read.
type UnreadSpan struct {
	Topic string `json:"topic"`
	Range int32  `json:"range"`
	From  int64  `json:"from"`
	To    int64  `json:"to"`
	Cause string `json:"cause"`
	// Adjacent deletions form one span, from FirstAt to LastAt.
	FirstAt time.Time `json:"first_at,omitzero"`
	LastAt  time.Time `json:"last_at,omitzero"`
	// Empty counts the offsets that held no record for a reader, such as the markers of transactions.
	Empty int64 `json:"empty_offsets"`
}

// Forecast says that retention is expected to delete records of a topic before a group reads them.
type Forecast struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	// LeftMS is the time until the first loss, and Setting the limit that causes it: retention.ms or retention.bytes.
	LeftMS  int64  `json:"left_ms"`
	Setting string `json:"setting"`
	// Reason says why the group is not expected to read the records. Lag is that of the ranges at risk.
	Reason string `json:"reason"`
	Lag    int64  `json:"lag"`
}

// GroupDetail is what `vtopctl group describe` prints.
type GroupDetail struct {
	Group
	AssignmentEpoch int32 `json:"assignment_epoch"`
	// Protocol is the assignor.
	Protocol        string        `json:"protocol"`
	MembersDetail   []GroupMember `json:"member_list"`
	CommittedDetail []GroupOffset `json:"offset_list"`
	// Unread has the latest 100 spans of NeverRead, the newest first.
	Unread    []UnreadSpan `json:"never_read_list"`
	Forecasts []Forecast   `json:"forecasts,omitempty"`
	// GivenUpDetail has the offsets of GivenUp, in at most 100 spans for each range.
	GivenUpDetail []GivenUpSpan `json:"given_up_list,omitempty"`
	// AwaitedTopics are the deleted topics of a share group. It begins at offset 0 if one is created again.
	AwaitedTopics []string `json:"awaited_topics,omitempty"`
	// Config has the settings that were changed from their defaults.
	Config map[string]string `json:"config,omitempty"`
}

// GroupMember is one member of a group, as it is kept in the metadata.
type GroupMember struct {
	ID         string `json:"id"`
	InstanceID string `json:"instance_id,omitempty"`
	ClientID   string `json:"client_id"`
	ClientHost string `json:"client_host"`
	Rack       string `json:"rack,omitempty"`
	// Epoch is the member epoch, or the generation in a classic group. It is -2 for a static member that left
	// temporarily.
	Epoch       int32    `json:"epoch"`
	RebalanceMS int64    `json:"rebalance_ms"`
	Topics      []string `json:"topics,omitempty"`
	Regex       string   `json:"regex,omitempty"`
	// Assigned lists the member's ranges as TOPIC/N. With the consumer protocol, Revoking lists the ranges that it
	// still has to release, and Target is its future assignment.
	Assigned []string `json:"assigned"`
	Revoking []string `json:"revoking,omitempty"`
	Target   []string `json:"target,omitempty"`
}

// GroupOffset is the committed offset of one range. A range that is assigned but has no committed offset has the Offset
// -1 and a zero CommittedAt.
type GroupOffset struct {
	Topic       string    `json:"topic"`
	Range       int32     `json:"range"`
	Offset      int64     `json:"offset"`
	LeaderEpoch int32     `json:"leader_epoch"`
	Metadata    string    `json:"metadata,omitempty"`
	CommittedAt time.Time `json:"committed_at"`
	LogStart    int64     `json:"log_start"`
	// Lag counts the offsets from Offset, or from LogStart if that is higher, to HighWatermark. It leaves out gaps. Lag and
	// HighWatermark are -1 if the range's leader does not answer.
	HighWatermark int64 `json:"high_watermark"`
	Lag           int64 `json:"lag"`
	// Member is the id of the member that reads the range; empty for none.
	Member string `json:"member,omitempty"`
	// Finished counts the offsets above Offset that a share group has finished. Lag leaves them out. The Offset of such
	// a group is that of its oldest unfinished record.
	Finished int64 `json:"finished,omitempty"`
	// Oldest describes that record. It is nil without one, or if the range's leader does not answer.
	Oldest *Unfinished `json:"oldest,omitempty"`
	// DueLetters counts the records that it has given up, and whose dead letters are not written yet. Lag includes
	// them.
	DueLetters int64 `json:"due_letters,omitempty"`
}

// Values of ResetRequest.To.
const (
	ToEarliest = "earliest"
	ToLatest   = "latest"
	ToOffset   = "offset"
	ToTime     = "time"
)

// AllRanges as Range of a ResetRequest means all ranges of the topic.
const AllRanges = -1

// GroupRequest names a group, whose id may be any bytes.
type GroupRequest struct {
	// ID is the group id.
	ID string `query:"id"`
	// At names the expected coordinator in a forwarded request. Any other node refuses the request instead of
	// forwarding it again.
	At string `query:"at"`
}

func (req *GroupRequest) check() error {
	if req.ID == "" {
		return Errorf(CodeInvalid, "no group is named")
	}
	return nil
}

// ResetRequest sets committed offsets. The group must have no members.
type ResetRequest struct {
	// At is set only in a request that a node forwards.
	At string `query:"at" json:"-"`
	// Group is the group id.
	Group string `json:"group"`
	// Topic is the name of the topic.
	Topic string `json:"topic"`
	// Range is a range number, or AllRanges for all ranges of the topic. It is required if the topic has several.
	Range int32 `json:"range"`
	// To is earliest, latest, offset or time. "offset" uses Offset, clamped to each log, and is refused if no range has
	// reached it. "time" selects the first record with a timestamp at or after Time, or the end if no such record exists.
	// A time in the future is refused, and so is a field that To does not name.
	To     string    `json:"to"`
	Offset int64     `json:"offset"`
	Time   time.Time `json:"time,omitzero"`
	DryRun bool      `json:"dry_run"`
}

func (req *ResetRequest) check() error {
	if req.Group == "" || req.Topic == "" {
		return Errorf(CodeInvalid, "no group or no topic is named")
	}
	return nil
}

// DeleteOffsetsRequest deletes committed offsets of a topic to which no member of the group subscribes.
type DeleteOffsetsRequest struct {
	// At is set only in a request that a node forwards.
	At string `query:"at" json:"-"`
	// Group is the group id.
	Group string `json:"group"`
	// Topic is the name of the topic.
	Topic string `json:"topic"`
	// Range is a range number, or AllRanges for all ranges of the topic. It is required if the topic has several.
	Range int32 `json:"range"`
}

func (r *DeleteOffsetsRequest) check() error {
	return (&ResetRequest{Group: r.Group, Topic: r.Topic}).check()
}

// OffsetReset is the result of a reset for one range.
type OffsetReset struct {
	Topic string `json:"topic"`
	Range int32  `json:"range"`
	// Before is -1 if there was no offset.
	Before int64 `json:"before"`
	After  int64 `json:"after"`
	// Of the offsets from Before to After, a share group has finished Finished, and DueLetters wait for a dead letter.
	Finished   int64 `json:"finished,omitempty"`
	DueLetters int64 `json:"due_letters,omitempty"`
	// InGaps counts the offsets of the log between Before and After that are in gaps.
	InGaps int64 `json:"in_gaps,omitempty"`
}

// LocalGroup is the in-memory state of a group on its coordinator. Only other nodes request it.
type LocalGroup struct {
	Group     string     `json:"group"`
	State     string     `json:"state"`
	Rebalance *Rebalance `json:"rebalance,omitempty"`
}

// LocalOffsetsRequest asks for the offsets at a time in the ranges of a topic that the answering node leads.
type LocalOffsetsRequest struct {
	TopicID string `query:"topic_id"`
	// At is in ms since 1970.
	At int64 `query:"at"`
}

// LocalOffset is the result of a lookup by time, in a range that the responding node leads.
type LocalOffset struct {
	Range int32 `json:"range"`
	// Offset belongs to the first record at or after that time. It is the end of the range if no such record exists.
	Offset int64 `json:"offset"`
}

// maxDeletedGroups limits the groups of one DeleteGroupsRequest.
const maxDeletedGroups = 10_000

// DeleteGroupsRequest deletes groups, each independently. Without Groups, it must be a dry run with IdleMS. It then
// lists the groups that are idle according to the metadata, without asking their coordinators.
type DeleteGroupsRequest struct {
	// At is set only in a request that a node forwards.
	At string `query:"at" json:"-"`
	// Groups has at most 10,000 distinct ids. JSON has them in base64, because an id may be any bytes.
	Groups [][]byte `json:"groups"`
	// IdleMS, if positive, keeps each group that is not known to have been unused for that long.
	IdleMS int64 `json:"idle_ms"`
	// Force also deletes share groups that would then skip unfinished records, or drop dead letters.
	Force  bool `json:"force"`
	DryRun bool `json:"dry_run"`
}

func (r *DeleteGroupsRequest) check() error {
	const maxIdleMS = math.MaxInt64 / int64(time.Millisecond)
	switch {
	case r.IdleMS < 0 || r.IdleMS > maxIdleMS:
		return Errorf(CodeInvalid, "idle_ms %d: want 0 to %d", r.IdleMS, maxIdleMS)
	case len(r.Groups) > maxDeletedGroups:
		return Errorf(CodeInvalid, "%d groups are named, at most %d: send several requests", len(r.Groups), maxDeletedGroups)
	case len(r.Groups) == 0 && (!r.DryRun || r.IdleMS == 0):
		return Errorf(CodeInvalid, "no group is named").WithHint("a dry run with idle_ms lists the idle groups")
	}
	seen := make(map[string]bool, len(r.Groups))
	for _, id := range r.Groups {
		if seen[string(id)] {
			return Errorf(CodeInvalid, "group %q is named twice: name it once", id)
		}
		seen[string(id)] = true
	}
	return nil
}

// GroupDeletion is the result for one group.
type GroupDeletion struct {
	Group []byte `json:"group"`
	// IdleSince is when the group was last used. It is zero if that is unknown, or if the group has members.
	IdleSince time.Time `json:"idle_since,omitzero"`
	// Error is nil if the group was deleted, or would be. CodeConflict means that it is kept, and CodeUnavailable that
	// the outcome is unknown and the request may be repeated.
	Error *Error `json:"error,omitempty"`
}

// GroupDeletions has the results in the order of the request.
type GroupDeletions []GroupDeletion
