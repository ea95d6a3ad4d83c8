package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// IncrementalAlterConfigs: v0-1
//
//   - Sets and deletes topic settings, atomically for each topic. topicconfig validates the result. validate_only is
//     supported.
//   - Deleting a key that is not set succeeds, even if the key is unknown.
//   - Append and subtract change a list. They start from the default if the list is not set.
//   - Broker settings are rejected, with a hint to change the flags, environment or config file of each node.
//   - Setting a rate of Kafka's reassignment tool is rejected, with a hint at the alternative. Deleting one
//     succeeds and does nothing, because the tool deletes them after every reassignment.

func runIncrementalAlterConfigs(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.IncrementalAlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	ctx, cancel := c.within(0)
	defer cancel()
	c.catchUpForChange()
	for i := range req.Resources {
		q := &req.Resources[i]
		rr := kmsg.NewIncrementalAlterConfigsResponseResource()
		rr.ResourceType, rr.ResourceName = q.ResourceType, q.ResourceName
		if err := c.alterResource(ctx, q, req.ValidateOnly); err != nil {
			rr.ErrorCode, rr.ErrorMessage = c.adminAnswer(err)
		}
		resp.Resources = append(resp.Resources, rr)
	}
	return resp, nil
}

// throttles are Kafka's broker settings that limit the bandwidth of a reassignment.
var throttles = []string{
	"follower.replication.throttled.rate",
	"leader.replication.throttled.rate",
	"replica.alter.log.dirs.io.max.bytes.per.second",
}

// withoutThrottles removes the operations that delete a throttle, and rejects those that set one.
func withoutThrottles(ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) (
	[]kmsg.IncrementalAlterConfigsRequestResourceConfig, error) {
	var out []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, op := range ops {
		switch {
		case !slices.Contains(throttles, op.Name):
			out = append(out, op)
		case op.Op != kmsg.IncrementalAlterConfigOpDelete && op.Op != kmsg.IncrementalAlterConfigOpSubtract:
			return nil, refuse(kerr.InvalidConfig,
				fmt.Sprintf("%s is not supported: reassignments slow down for client traffic automatically; "+
					"omit the throttle, or limit a single move with 'vtopctl repair --max-rate'", op.Name))
		}
	}
	return out, nil
}

func (c *call) alterResource(ctx context.Context, q *kmsg.IncrementalAlterConfigsRequestResource,
	validateOnly bool) error {
	if q.ResourceType == kmsg.ConfigResourceTypeGroupConfig {
		return c.alterGroup(ctx, fsm.AlterGroupConfig{Group: q.ResourceName}, q.Configs, validateOnly)
	}
	ops, err := withoutThrottles(q.Configs)
	if err == nil && len(ops) == 0 && q.ResourceType == kmsg.ConfigResourceTypeBroker {
		return c.checkBroker(q.ResourceName)
	}
	if err != nil {
		return err
	}
	t, err := c.alterable(q.ResourceType, q.ResourceName)
	if err != nil {
		return err
	}
	set, unset, err := configChange(t.Config, ops)
	if err != nil {
		return err
	}
	return c.alterTopic(ctx, t, set, unset, validateOnly)
}

// alterable returns the topic whose settings are to change. It rejects all other resource types.
func (c *call) alterable(kind kmsg.ConfigResourceType, name string) (*fsm.Topic, error) {
	if err := c.node.Ready(); err != nil {
		return nil, err
	}
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
	case kmsg.ConfigResourceTypeBroker:
		return nil, refuse(kerr.InvalidRequest,
			"broker settings come from the flags, environment and file of each vtopd: change them there and restart it")
	default:
		return nil, refuse(kerr.InvalidRequest,
			fmt.Sprintf("resource type %d cannot be altered: only topics (2) and groups (32) can", kind))
	}
	if name == fsm.OffsetsTopic.Name {
		return nil, errInternalTopic
	}
	t, ok := c.node.State().TopicByName(name)
	if !ok {
		return nil, fmt.Errorf("%w: %q", vtop.ErrUnknownRange, name)
	}
	return t, nil
}

// alterTopic validates the resulting settings, then applies the change.
func (c *call) alterTopic(ctx context.Context, t *fsm.Topic, set map[string]string, unset []string,
	validateOnly bool) error {
	v := viewOf(c.node)
	after := maps.Clone(t.Config)
	if after == nil {
		after = map[string]string{}
	}
	for _, name := range unset {
		delete(after, name)
	}
	maps.Copy(after, set)
	if err := topicconfig.Validate(after, v.replicaCount(t)); err != nil || validateOnly || len(set)+len(unset) == 0 {
		return err
	}
	return c.node.AlterTopicConfig(ctx, t.ID, set, unset)
}

// configChange parses the operations for one resource. Each key may appear only once.
func configChange(current map[string]string, ops []kmsg.IncrementalAlterConfigsRequestResourceConfig) (
	set map[string]string, unset []string, err error) {
	set = map[string]string{}
	seen := map[string]bool{}
	for i := range ops {
		op := &ops[i]
		if seen[op.Name] {
			return nil, nil, refuse(kerr.InvalidRequest, fmt.Sprintf("%s is listed more than once", op.Name))
		}
		seen[op.Name] = true
		switch {
		case op.Op == kmsg.IncrementalAlterConfigOpDelete:
			unset = append(unset, op.Name)
		case op.Value == nil:
			err = refuse(kerr.InvalidRequest, fmt.Sprintf("%s: the value must not be null", op.Name))
		case op.Op == kmsg.IncrementalAlterConfigOpSet:
			set[op.Name] = *op.Value
		case op.Op == kmsg.IncrementalAlterConfigOpAppend, op.Op == kmsg.IncrementalAlterConfigOpSubtract:
			set[op.Name], err = changedList(current, op)
		default:
			err = refuse(kerr.InvalidRequest, fmt.Sprintf("%s: operation %d: must be 0 to 3", op.Name, op.Op))
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return set, unset, nil
}

// changedList returns the value of a list after an append or a subtract.
func changedList(current map[string]string, op *kmsg.IncrementalAlterConfigsRequestResourceConfig) (string, error) {
	key, known := topicconfig.Lookup(op.Name)
	if !known || key.Type != topicconfig.TypeList {
		return "", refuse(kerr.InvalidConfig, fmt.Sprintf("%s is not a list: use set or delete", op.Name))
	}
	if err := key.CheckLength(*op.Value); err != nil {
		return "", err
	}
	list, _ := configValue(key, current)
	if op.Op == kmsg.IncrementalAlterConfigOpAppend {
		return key.Normalize(list + "," + *op.Value), nil
	}
	removed := topicconfig.Items(*op.Value)
	slices.Sort(removed)
	return strings.Join(slices.DeleteFunc(topicconfig.Items(list), func(item string) bool {
		_, found := slices.BinarySearch(removed, item)
		return found
	}), ","), nil
}
