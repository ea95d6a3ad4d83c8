package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
)

// CreateTopics: v2-7
//
//   - Any node accepts the request. Each topic is created atomically with all its ranges. The response is sent after
//     this node has applied the change, and has waited for the others (new_topics.go).
//   - A partition count or replication factor of -1 selects the default from Config.
//   - The cluster places the replicas, unless the request assigns them (assignment.go).
//   - Package topicconfig validates the settings. The message of INVALID_CONFIG lists the allowed values.
//   - validate_only runs all local checks and changes nothing.
//   - v7 returns the id of the new topic, or zero if no topic was created.
//   - A retry gets TOPIC_ALREADY_EXISTS if the first attempt created the topic, even if that attempt returned
//     REQUEST_TIMED_OUT.

func runCreateTopics(c *call, req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	c.reserve(len(req.Topics) * settingsCost)
	creation, named := topicCreation{c, ctx, req.ValidateOnly}, map[string]int{}
	for i := range req.Topics {
		named[req.Topics[i].Topic]++
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		if named[t.Topic] == 0 {
			continue // a duplicate that already has a response
		}
		rt := kmsg.NewCreateTopicsResponseTopic()
		rt.Topic = t.Topic
		if named[t.Topic] > 1 {
			named[t.Topic] = 0
			rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(errTopicTwice)
		} else if i >= maxDescribed {
			rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(errTooManyDescribed)
		} else {
			rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(creation.audited(t, &rt))
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

var errTopicTwice = refuse(kerr.InvalidRequest, "the request names this topic more than once")

// topicCreation creates the topics of one request, within the time of ctx.
type topicCreation struct {
	*call
	ctx          context.Context
	validateOnly bool
}

// audited reports the topic after create has filled in the defaults.
func (c topicCreation) audited(t *kmsg.CreateTopicsRequestTopic, rt *kmsg.CreateTopicsResponseTopic) error {
	if err := c.frame.authorize(acl.Topic, t.Topic); err != nil {
		return err
	}
	err := c.create(t, rt)
	if c.validateOnly {
		return err
	}
	detail := fmt.Sprintf("%d ranges, %d replicas", t.NumPartitions, t.ReplicationFactor)
	if len(t.ReplicaAssignment) > 0 {
		detail += ", placed by the client"
	}
	var settings configChange
	for _, kv := range t.Configs[:min(len(t.Configs), maxListed)] {
		settings.ops = append(settings.ops, configOp{Name: kv.Name, Value: kv.Value})
	}
	if len(settings.ops) > 0 {
		detail += ", " + settings.String()
	}
	c.frame.changed(acl.Topic, t.Topic, detail, err)
	return err
}

// create creates one topic of the request, and describes it in rt.
func (c topicCreation) create(t *kmsg.CreateTopicsRequestTopic, rt *kmsg.CreateTopicsResponseTopic) error {
	placed, err := completeTopic(c.server, t)
	if err != nil {
		return err
	}
	config := map[string]string{}
	for _, kv := range t.Configs {
		if kv.Value == nil {
			return refusef(kerr.InvalidConfig, "%s: the value must not be null", kv.Name)
		}
		config[kv.Name] = *kv.Value
	}
	level := uint32(c.node.State().Cluster().Level)
	if err := topicconfig.ValidateAt(level, config, int(t.ReplicationFactor)); err != nil {
		return err
	}
	if err := defaults.CheckNewTopic(c.node.State().DefaultsOf(t.Topic), config, c.node.whyNoTiering()); err != nil {
		return err
	}
	var id vtop.TopicID
	switch {
	case c.validateOnly: // nothing is created, and the id stays zero
	case placed != nil:
		id, err = c.node.CreatePlacedTopic(c.ctx, t.Topic, placed, t.ReplicationFactor, config)
	default:
		id, err = c.node.CreateTopic(c.ctx, t.Topic, t.NumPartitions, t.ReplicationFactor, config)
	}
	if err != nil {
		return err
	}
	if rt.TopicID = id; c.frame.may(acl.DescribeConfigs, acl.Topic, t.Topic) {
		rt.NumPartitions, rt.ReplicationFactor = t.NumPartitions, t.ReplicationFactor
		rt.Configs = createdConfigs(defaults.Layers{Topic: config, Cluster: c.node.State().DefaultsOf(t.Topic),
			Replicas: int(t.ReplicationFactor)})
	} else {
		rt.ConfigErrorCode = kerr.TopicAuthorizationFailed.Code
	}
	return nil
}

// completeTopic validates the name and the size of a new topic, and replaces the numbers in t that are -1. It returns
// the nodes of each range if the request assigns them.
func completeTopic(s *Server, t *kmsg.CreateTopicsRequestTopic) (placed [][]vtop.NodeName, err error) {
	if err := cmp.Or(s.node.Ready(), checkTopicName(t.Topic)); err != nil {
		return nil, err
	}
	v := viewOf(s.node)
	if _, ok := v.state.ReadableTopicByName(t.Topic); ok {
		return nil, refusef(kerr.TopicAlreadyExists, "topic %q already exists", t.Topic)
	}
	if err := imports.CheckUnreserved(v.state, t.Topic); err != nil {
		return nil, err
	}
	if len(t.ReplicaAssignment) > 0 {
		if placed, err = v.newPlacement(t); err != nil {
			return nil, err
		}
		t.NumPartitions, t.ReplicationFactor = int32(len(placed)), int16(len(placed[0]))
	}
	if t.NumPartitions == -1 {
		t.NumPartitions = s.cfg.DefaultRanges
	}
	if t.NumPartitions < 1 || t.NumPartitions > fsm.MaxRangesPerTopic {
		return nil, refusef(kerr.InvalidPartitions, "%d partitions: must be 1 to %d, or -1 for the default",
			t.NumPartitions, fsm.MaxRangesPerTopic)
	}
	if t.ReplicationFactor == -1 {
		t.ReplicationFactor = s.defaultReplicas(v)
	}
	return placed, checkReplicas(v, t.ReplicationFactor)
}

// defaultReplicas returns the configured default, limited to the number of nodes so that a single node can create
// topics. Nodes that are down count too, so an outage never reduces the replication factor of a new topic.
func (s *Server) defaultReplicas(v *view) int16 {
	return int16(max(1, min(int(s.cfg.DefaultReplicas), v.state.ActiveNodes())))
}

// checkReplicas rejects a replication factor for which the cluster has too few nodes.
func checkReplicas(v *view, replicas int16) error {
	limit := min(v.state.ActiveNodes(), fsm.MaxReplicas)
	if replicas < 1 || int(replicas) > limit {
		return refusef(kerr.InvalidReplicationFactor,
			"replication factor %d: must be 1 to %d with the current active nodes", replicas, limit)
	}
	return nil
}

// maxTopicName is Kafka's limit, which its clients check too.
const maxTopicName = 249

// checkTopicName applies Kafka's rules for topic names.
func checkTopicName(name string) error {
	ok := len(name) > 0 && len(name) <= maxTopicName && name != "." && name != ".."
	for i := 0; ok && i < len(name); i++ {
		b := name[i]
		ok = b >= 'a' && b <= 'z' || b >= 'A' && b <= 'Z' || b >= '0' && b <= '9' || b == '.' || b == '_' || b == '-'
	}
	if ok {
		return nil
	}
	return refusef(kerr.InvalidTopicException,
		"topic name %.260q: use 1 to %d characters from a-z A-Z 0-9 . _ - (but not . or ..)", name, maxTopicName)
}

func createdConfigs(layers defaults.Layers) []kmsg.CreateTopicsResponseTopicConfig {
	out := []kmsg.CreateTopicsResponseTopicConfig{}
	for _, key := range layers.Keys() {
		value, source := layers.Value(key)
		rc := kmsg.NewCreateTopicsResponseTopicConfig()
		rc.Name, rc.Value, rc.Source = key.Name, &value, int8(configSources[source])
		out = append(out, rc)
	}
	return out
}
