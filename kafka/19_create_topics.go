package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// CreateTopics: v2-7
//
//   - Any node accepts the request. Each topic is created atomically with all its ranges. The response is sent after
//     this node has applied the change.
//   - A partition count or replication factor of -1 selects the default from Config.
//   - The cluster places the replicas, unless the request assigns them (assignment.go).
//   - Package topicconfig validates the settings. The message of INVALID_CONFIG lists the allowed values.
//   - validate_only runs all local checks and changes nothing.
//   - v7 returns the id of the new topic, or zero if no topic was created.
//   - A retry gets TOPIC_ALREADY_EXISTS if the first attempt created the topic, even if that attempt returned
//     REQUEST_TIMED_OUT.

func runCreateTopics(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.CreateTopicsRequest)
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	named := map[string]int{}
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
		spec, err := c.topicSpec(t)
		if named[t.Topic] > 1 {
			named[t.Topic] = 0
			err = refuse(kerr.InvalidRequest, "the request names this topic more than once")
		}
		if err == nil && !req.ValidateOnly {
			rt.TopicID, err = c.node.CreateTopic(ctx, spec)
		}
		if err != nil {
			rt.TopicID = vtop.TopicID{}
			rt.ErrorCode, rt.ErrorMessage = c.adminAnswer(err)
		} else {
			rt.NumPartitions, rt.ReplicationFactor = spec.Ranges, spec.Replicas
			rt.Configs = createdConfigs(spec.Config)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, nil
}

// topicSpec validates one topic of the request and fills in the defaults.
func (c *call) topicSpec(t *kmsg.CreateTopicsRequestTopic) (TopicSpec, error) {
	spec := TopicSpec{Name: t.Topic, Ranges: t.NumPartitions, Replicas: t.ReplicationFactor, Config: map[string]string{}}
	if err := c.node.Ready(); err != nil {
		return spec, err
	}
	v := viewOf(c.node)
	if err := checkTopicName(t.Topic); err != nil {
		return spec, err
	}
	if _, ok := v.state.ReadableTopicByName(t.Topic); ok {
		return spec, refuse(kerr.TopicAlreadyExists, fmt.Sprintf("topic %q already exists", t.Topic))
	}
	if len(t.ReplicaAssignment) > 0 {
		if err := spec.assign(v, t.ReplicaAssignment); err != nil {
			return spec, err
		}
	}
	if spec.Ranges == -1 {
		spec.Ranges = c.server.cfg.DefaultRanges
	}
	if spec.Ranges < 1 || spec.Ranges > fsm.MaxRangesPerTopic {
		return spec, refuse(kerr.InvalidPartitions,
			fmt.Sprintf("%d partitions: must be 1 to %d, or -1 for the default", spec.Ranges, fsm.MaxRangesPerTopic))
	}
	if spec.Replicas == -1 {
		spec.Replicas = c.server.defaultReplicas(v)
	}
	if err := checkReplicas(v, spec.Replicas); err != nil {
		return spec, err
	}
	for _, kv := range t.Configs {
		if kv.Value == nil {
			return spec, refuse(kerr.InvalidConfig, fmt.Sprintf("%s: the value must not be null", kv.Name))
		}
		spec.Config[kv.Name] = *kv.Value
	}
	return spec, topicconfig.Validate(spec.Config, int(spec.Replicas))
}

// defaultReplicas returns the configured default, limited to the number of nodes so that a single node can create
// topics. Nodes that are down count too, so an outage never reduces the replication factor of a new topic.
func (s *Server) defaultReplicas(v *view) int16 {
	return int16(max(1, min(int(s.cfg.DefaultReplicas), v.active())))
}

// checkReplicas rejects a replication factor for which the cluster has too few nodes.
func checkReplicas(v *view, replicas int16) error {
	limit := min(v.active(), fsm.MaxReplicas)
	if replicas < 1 || int(replicas) > limit {
		return refuse(kerr.InvalidReplicationFactor,
			fmt.Sprintf("replication factor %d: must be 1 to %d with the current active nodes", replicas, limit))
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
	return refuse(kerr.InvalidTopicException,
		fmt.Sprintf("topic name %.260q: use 1 to %d characters from a-z A-Z 0-9 . _ - (but not . or ..)", name, maxTopicName))
}

func createdConfigs(set map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	out := []kmsg.CreateTopicsResponseTopicConfig{}
	for _, key := range topicconfig.Keys() {
		value, source := configValue(key, set)
		rc := kmsg.NewCreateTopicsResponseTopicConfig()
		rc.Name, rc.Value, rc.Source = key.Name, &value, int8(source)
		out = append(out, rc)
	}
	return out
}

// adminAnswer returns the error code and message for a failed admin request, and counts the error.
func (c *call) adminAnswer(err error) (int16, *string) {
	code := c.server.adminCode(err)
	c.server.metrics.failed(c.frame.api.key, code)
	return code, text(err)
}

// readCode returns the error code for a failed read, and counts the error.
func (c *call) readCode(err error) int16 {
	code := c.server.code(classRead, err)
	c.frame.note(true)
	c.server.metrics.failed(c.frame.api.key, code)
	return code
}
