package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DeleteTopics: v1-6
//
//   - A name deletes the topic that currently has that name. An id (v6) deletes exactly that topic, or gets
//     UNKNOWN_TOPIC_ID. The response is sent after this node has applied the change. Each node removes its files
//     later.
//   - An entry with both a name and an id, or with neither, gets INVALID_REQUEST. So does a topic that is listed
//     twice. These topics are not deleted.
//   - As in Kafka, a name also needs Describe. Delete implies it, unless an ACL denies Describe.
//   - A topic with vtop.deletion.protection=true gets POLICY_VIOLATION.
//   - A new topic with the same name starts with an epoch above all epochs of the deleted one.

func runDeleteTopics(c *call, req *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse) {
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	for i := range req.TopicNames { // until v5
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &req.TopicNames[i]})
	}
	named := namedForDeletion(c.node, req)
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewDeleteTopicsResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(c.deleteTopic(ctx, t, named, &rt))
		resp.Topics = append(resp.Topics, rt)
	}
}

// refToDelete returns the topic of an entry, which must have either a name or an id.
func refToDelete(t *kmsg.DeleteTopicsRequestTopic) (topicRef, error) {
	id := vtop.TopicID(t.TopicID)
	byID := id != (vtop.TopicID{})
	switch {
	case t.Topic != nil && byID:
		return topicRef{}, refuse(kerr.InvalidRequest, "specify either the topic name or the topic id, not both")
	case t.Topic == nil && !byID:
		return topicRef{}, refuse(kerr.InvalidRequest, "specify a topic name or a topic id")
	case byID:
		return topicRef{id: id, byID: true}, nil
	}
	return topicRef{name: *t.Topic}, nil
}

// namedForDeletion counts how often the request lists each topic, by name or by id.
func namedForDeletion(node Node, req *kmsg.DeleteTopicsRequest) map[vtop.TopicID]int {
	named := make(map[vtop.TopicID]int, len(req.Topics))
	for i := range req.Topics {
		if ref, err := refToDelete(&req.Topics[i]); err == nil {
			if t, ok := ref.in(node.State()); ok {
				named[t.ID]++
			}
		}
	}
	return named
}

func (c *call) deleteTopic(ctx context.Context, t *kmsg.DeleteTopicsRequestTopic, named map[vtop.TopicID]int,
	rt *kmsg.DeleteTopicsResponseTopic) error {
	if err := c.node.Ready(); err != nil {
		return err
	}
	ref, err := refToDelete(t)
	if err != nil {
		return err
	}
	topic, ok := ref.in(c.node.State())
	if !ok && (ref.byID || c.frame.may(acl.Describe, acl.Topic, ref.name)) {
		return ref.unknown()
	}
	name := ref.name
	if ok {
		name = topic.Name
	}
	if c.frame.may(acl.Describe, acl.Topic, name) {
		rt.Topic = &name
	}
	err = c.frame.authorize(acl.Topic, name)
	if err == nil && !ref.byID {
		err = c.frame.authorizeAs(needs{topic: acl.Describe, orCluster: acl.Delete}, acl.Topic, name)
	}
	if err != nil {
		return err
	}
	if !ok {
		return ref.unknown()
	}
	if topic == fsm.OffsetsTopic {
		return errInternalTopic
	}
	if named[topic.ID] > 1 {
		return errTopicTwice
	}
	rt.Topic, rt.TopicID = &name, topic.ID
	err = c.node.DeleteTopic(ctx, topic.ID)
	c.frame.changed(acl.Topic, name, "", err)
	return err
}
