package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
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

// The formats in which classic consumers exchange subscriptions and assignments. They name topics, not their ids.

// classicSubscription is what a classic consumer reports when it joins.
type classicSubscription struct {
	// topics and owned are never nil. Only cooperative consumers own ranges while they join.
	topics []string
	owned  rangeSet
	// generation is the one in which it got these ranges; -1 if it is not known.
	generation int32
}

// decodeSubscription combines the metadata of all protocols of a member.
func decodeSubscription(st *fsm.State, sees visibility, protocolType string,
	protocols []Protocol) (classicSubscription, error) {
	out := classicSubscription{topics: []string{}, owned: rangeSet{}, generation: -1}
	if size := protocolBytes(protocols); protocolType != consumerProtocol || size == 0 || size > fsm.MaxMemberBytes/2 {
		return out, fmt.Errorf("protocols of type %q with %d bytes: want type %q and 1 to %d bytes", protocolType, size,
			consumerProtocol, fsm.MaxMemberBytes/2)
	}
	for _, p := range protocols {
		var meta kmsg.ConsumerMemberMetadata
		err := meta.ReadFrom(p.Metadata)
		if err != nil && len(p.Metadata) > 2 { // some clients send the fields of version 0 under a higher number
			meta = kmsg.ConsumerMemberMetadata{}
			err = meta.ReadFrom(append([]byte{0, 0}, p.Metadata[2:]...))
		}
		if err != nil {
			return out, fmt.Errorf("the metadata of protocol %q is not a subscription: %w", p.Name, err)
		}
		out.topics, out.generation = append(out.topics, meta.Topics...), max(out.generation, meta.Generation)
		for _, t := range meta.OwnedPartitions {
			out.owned = appendExisting(out.owned, st, sees, t.Topic, t.Partitions)
		}
	}
	out.owned = newRangeSet(out.owned)
	return out, nil
}

// encodeAssignment encodes ranges in version 0, which every client reads. It leaves out deleted topics.
func encodeAssignment(st *fsm.State, ranges rangeSet) []byte {
	a := kmsg.ConsumerMemberAssignment{UserData: []byte{}}
	for i, r := range ranges {
		topic, ok := st.ReadableTopic(r.Topic)
		if !ok {
			continue
		}
		if i == 0 || ranges[i-1].Topic != r.Topic {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name})
		}
		last := &a.Topics[len(a.Topics)-1]
		last.Partitions = append(last.Partitions, r.Index)
	}
	return a.AppendTo(nil)
}

// decodeAssignment returns the existing ranges of an assignment. plain is false if the assignment has another format,
// or has additional data that its assignor may need.
func decodeAssignment(st *fsm.State, sees visibility, assignor string, data []byte) (ranges rangeSet, plain bool) {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(data) != nil {
		return nil, len(data) == 0
	}
	var out []vtop.Range
	for _, t := range a.Topics {
		out = appendExisting(out, st, sees, t.Topic, t.Partitions)
	}
	// librdkafka's sticky assignor returns each member's previous assignment to it as user data, and never reads that.
	return newRangeSet(out), len(a.UserData) == 0 || assignor == "cooperative-sticky"
}

// appendExisting appends those of the named ranges that exist and are not hidden.
func appendExisting(out []vtop.Range, st *fsm.State, sees visibility, name string, indexes []int32) []vtop.Range {
	topic, ok := st.ReadableTopicByName(name)
	ok = ok && sees(name)
	for _, index := range indexes {
		if ok && index >= 0 && index < topic.Ranges {
			out = append(out, vtop.Range{Topic: topic.ID, Index: index})
		}
	}
	return out
}
