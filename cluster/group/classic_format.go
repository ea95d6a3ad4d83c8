package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// The formats in which classic consumers exchange subscriptions and assignments. They name topics, not their ids.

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
// or has additional data of its assignor.
func decodeAssignment(st *fsm.State, data []byte) (ranges rangeSet, plain bool) {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(data) != nil {
		return nil, len(data) == 0
	}
	var out []vtop.Range
	for _, t := range a.Topics {
		out = appendExisting(out, st, t.Topic, t.Partitions)
	}
	return newRangeSet(out), len(a.UserData) == 0
}

// appendExisting appends those of the named ranges that exist.
func appendExisting(out []vtop.Range, st *fsm.State, name string, indexes []int32) []vtop.Range {
	topic, ok := st.ReadableTopicByName(name)
	for _, index := range indexes {
		if ok && index >= 0 && index < topic.Ranges {
			out = append(out, vtop.Range{Topic: topic.ID, Index: index})
		}
	}
	return out
}
