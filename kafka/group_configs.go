package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// GROUP resources of DescribeConfigs, AlterConfigs and IncrementalAlterConfigs
//
//   - Any node serves them, and the group need not exist. Package group defines and validates the settings.
//   - No setting is a list, so append and subtract get INVALID_CONFIG.

func (c *call) groupConfigs(id string) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if id == "" {
		return nil, refuse(kerr.InvalidRequest, "the group id is empty")
	}
	groups, err := c.node.Groups()
	if err != nil {
		return nil, err
	}
	set := c.node.State().GroupConfig(id)
	for _, s := range groups.Settings() {
		fallback := strconv.FormatInt(s.Default.Milliseconds(), 10)
		entry := configEntry(s.Name, fallback, kmsg.ConfigSourceDefaultConfig, kmsg.ConfigTypeInt)
		if value, ok := set[s.Name]; ok {
			entry = configEntry(s.Name, value, kmsg.ConfigSourceGroupConfig, kmsg.ConfigTypeInt)
			entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(s.Name, value, entry.Source))
		}
		entry.ConfigSynonyms = append(entry.ConfigSynonyms,
			synonym("group."+s.Name, fallback, kmsg.ConfigSourceDefaultConfig))
		entry.Documentation = &s.Doc
		out = append(out, entry)
	}
	return out, nil
}

// replaceGroupConfigs sets the listed settings of a group, and deletes its other ones.
func (c *call) replaceGroupConfigs(ctx context.Context, q *kmsg.AlterConfigsRequestResource, validateOnly bool) error {
	var ops []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, kv := range q.Configs {
		ops = append(ops, kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name: kv.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: kv.Value})
	}
	old := slices.Sorted(maps.Keys(c.node.State().GroupConfig(q.ResourceName)))
	return c.alterGroup(ctx, fsm.AlterGroupConfig{Group: q.ResourceName, Delete: old}, ops, validateOnly)
}

// alterGroup adds operations to a change, and applies it.
func (c *call) alterGroup(ctx context.Context, change fsm.AlterGroupConfig,
	ops []kmsg.IncrementalAlterConfigsRequestResourceConfig, validateOnly bool) error {
	if err := c.node.Ready(); err != nil {
		return err
	}
	groups, err := c.node.Groups()
	if err != nil {
		return err
	}
	change.Set = map[string]string{}
	seen := map[string]bool{}
	for _, op := range ops {
		switch {
		case seen[op.Name]:
			return refuse(kerr.InvalidRequest, fmt.Sprintf("%s is listed more than once", op.Name))
		case op.Op == kmsg.IncrementalAlterConfigOpDelete:
			change.Delete = append(change.Delete, op.Name)
		case op.Value == nil:
			return refuse(kerr.InvalidRequest, fmt.Sprintf("%s: the value must not be null", op.Name))
		case op.Op == kmsg.IncrementalAlterConfigOpSet:
			change.Set[op.Name] = *op.Value
		default:
			return refuse(kerr.InvalidConfig, fmt.Sprintf("%s is not a list: it can only be set or deleted", op.Name))
		}
		seen[op.Name] = true
	}
	return groups.AlterSettings(ctx, &change, validateOnly)
}
