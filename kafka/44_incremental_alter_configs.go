package kafka

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// IncrementalAlterConfigs: v0-1
//
//   - Sets and deletes topic settings, atomically for each topic. topicconfig validates the result. validate_only is
//     supported.
//   - Any node changes the settings of a group, which need not exist. Package group validates them. Naming a topic
//     for dead letters needs Write on it.
//   - Deleting a key that is not set succeeds, even if the key is unknown.
//   - Append and subtract change a list. They start from the built-in default if the list is not set.
//   - The broker with the empty name has the cluster defaults. Other broker settings are rejected, with the remedy.
//   - Setting a rate of Kafka's reassignment tool is rejected, with a hint at the alternative. Deleting one
//     succeeds and does nothing, because the tool deletes them after every reassignment.

func runIncrementalAlterConfigs(c *call, req *kmsg.IncrementalAlterConfigsRequest,
	resp *kmsg.IncrementalAlterConfigsResponse) {
	ctx, cancel := c.within(0)
	defer cancel()
	for i := range req.Resources {
		q := &req.Resources[i]
		rr := kmsg.NewIncrementalAlterConfigsResponseResource()
		rr.ResourceType, rr.ResourceName = q.ResourceType, q.ResourceName
		change := configChange{kind: q.ResourceType, name: q.ResourceName, ops: q.Configs}
		rr.ErrorCode, rr.ErrorMessage = c.adminAnswer(configEditor{c, ctx, req.ValidateOnly}.changeConfigs(change))
		resp.Resources = append(resp.Resources, rr)
	}
}

// throttles are Kafka's broker settings that limit the bandwidth of a reassignment.
var throttles = []string{
	"follower.replication.throttled.rate",
	"leader.replication.throttled.rate",
	"replica.alter.log.dirs.io.max.bytes.per.second",
}

// configOp is an operation on one setting.
type configOp = kmsg.IncrementalAlterConfigsRequestResourceConfig

// configChange is what a request asks to change in the settings of one resource.
type configChange struct {
	kind kmsg.ConfigResourceType
	name string
	ops  []configOp
	// resetOthers also deletes the settings that ops does not set, except vtop's own (settings_topic.go).
	resetOthers bool
}

// String describes the change for the audit trail. It includes a value only for topic settings and durations,
// because other values may be passwords.
func (change configChange) String() string {
	var parts []string
	for _, op := range change.ops {
		part := strings.ToLower(op.Op.String()) + " " + op.Name
		_, known := topicconfig.Lookup(defaults.TopicName(op.Name))
		if op.Value != nil && (known || strings.HasSuffix(op.Name, ".ms")) {
			part += "=" + *op.Value
		}
		parts = append(parts, part)
	}
	if change.resetOthers {
		parts = append(parts, "delete all other settings of Kafka")
	}
	return strings.Join(parts, ", ")
}

// configEditor makes the changes of one request, within the time of ctx.
type configEditor struct {
	*call
	ctx          context.Context
	validateOnly bool
}

// changeConfigs authorizes a change, makes it and reports it to the audit trail.
func (c configEditor) changeConfigs(change configChange) error {
	resource, name := aclResource(change.kind, change.name)
	return c.frame.change(resource, name, change.String(), c.validateOnly, func() error {
		if change.resetOthers {
			return c.alterConfigs(change)
		}
		return c.alterIncrementally(change)
	})
}

// alterIncrementally handles the throttles, and passes the other operations to alterConfigs.
func (c configEditor) alterIncrementally(change configChange) error {
	ops := change.ops
	change.ops = nil
	for _, op := range ops {
		switch {
		case change.kind == kmsg.ConfigResourceTypeGroupConfig || !slices.Contains(throttles, op.Name):
			change.ops = append(change.ops, op)
		case op.Op != kmsg.IncrementalAlterConfigOpDelete && op.Op != kmsg.IncrementalAlterConfigOpSubtract:
			return refusef(kerr.InvalidConfig, "%s is not supported: reassignments slow down for client traffic "+
				"automatically; omit the throttle, or limit a single move with 'vtopctl repair --max-rate'", op.Name)
		}
	}
	if change.kind == kmsg.ConfigResourceTypeBroker && len(change.ops) == 0 {
		return checkBroker(c.node, change.name)
	}
	return c.alterConfigs(change)
}

// alterConfigs validates the settings that would result from a change, then applies it.
func (c configEditor) alterConfigs(change configChange) error {
	switch change.kind {
	case kmsg.ConfigResourceTypeTopic:
		return c.alterTopic(change)
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.alterGroup(change)
	case kmsg.ConfigResourceTypeBroker:
		return c.alterDefaults(change)
	}
	return refusef(kerr.InvalidRequest,
		"resource type %d cannot be altered: only topics (2), brokers (4) and groups (32) can", change.kind)
}

func (c configEditor) alterTopic(change configChange) error {
	t, err := changeableTopic(c.server, change.name)
	if err != nil {
		return err
	}
	set, unset, err := change.resolve(t.Config, c.node.State().DefaultsOf(t.Name))
	if err != nil {
		return err
	}
	after := defaults.Changed(t.Config, set, unset)
	replicas := defaults.ReplicasToCheck(t.Config, after, viewOf(c.node).replicaCount(t))
	err = topicconfig.ValidateAt(uint32(c.node.State().Cluster().Level), after, replicas)
	if err == nil {
		err = defaults.CheckTopic(c.node.State(), t, after, c.node.whyNoTiering())
	}
	if err != nil || c.validateOnly {
		return err
	}
	if len(set)+len(unset) > 0 {
		err = c.node.AlterTopicConfig(c.ctx, t.ID, set, unset)
	}
	if err == nil && change.resetOthers && c.frame.client == terraformClient {
		c.server.declared.record(t.ID, set)
	}
	return err
}

func (c configEditor) alterGroup(change configChange) error {
	groups, err := c.node.Groups()
	if err != nil {
		return err
	}
	set, unset, err := change.resolve(c.node.State().GroupConfig(change.name), nil)
	if err != nil {
		return err
	}
	if topic := share.Parse(set).LetterTopic; topic != "" {
		if err := c.frame.authorizeAs(needs{topic: acl.Write}, acl.Topic, topic); err != nil {
			return err
		}
	}
	return groups.AlterSettings(c.ctx, &fsm.AlterGroupConfig{Group: change.name, Set: set, Delete: unset}, c.validateOnly)
}

// resolve returns the keys to set and to delete, given the current settings and the defaults below them. Each key may
// appear only once.
func (change configChange) resolve(current, inherited map[string]string) (set map[string]string, unset []string,
	err error) {
	set = map[string]string{}
	seen := map[string]bool{}
	for _, op := range change.ops {
		switch {
		case seen[op.Name]:
			err = refusef(kerr.InvalidRequest, "%s is listed more than once", op.Name)
		case op.Op == kmsg.IncrementalAlterConfigOpDelete:
			unset = append(unset, op.Name)
		case op.Value == nil:
			err = refusef(kerr.InvalidRequest, "%s: the value must not be null", op.Name)
		case op.Op == kmsg.IncrementalAlterConfigOpSet:
			set[op.Name] = *op.Value
		case op.Op == kmsg.IncrementalAlterConfigOpAppend, op.Op == kmsg.IncrementalAlterConfigOpSubtract:
			set[op.Name], err = changedList(current, op)
		default:
			err = refusef(kerr.InvalidRequest, "%s: operation %d: must be 0 to 3", op.Name, op.Op)
		}
		if err != nil {
			return nil, nil, err
		}
		seen[op.Name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if change.resetOthers && !seen[name] && !survivesReset(name, current[name], inherited) {
			unset = append(unset, name)
		}
	}
	return set, unset, nil
}

// changedList returns the value of a list after an append or a subtract.
func changedList(current map[string]string, op configOp) (string, error) {
	key, known := topicconfig.Lookup(op.Name)
	if !known || key.Type != topicconfig.TypeList {
		return "", refusef(kerr.InvalidConfig, "%s is not a list: use set or delete", op.Name)
	}
	if err := key.CheckLength(*op.Value); err != nil {
		return "", err
	}
	list, _ := defaults.Layers{Topic: current}.Value(key)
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
