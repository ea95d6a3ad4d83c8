package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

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
