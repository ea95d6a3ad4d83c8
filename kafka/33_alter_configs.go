package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// AlterConfigs: v0-2
//
//   - Used by old tools. Sets the listed keys, and resets all other keys of the resource to their defaults.
//   - Keeps the settings that Kafka does not have, unless it lists them (settings_topic.go).
//   - Otherwise it works like IncrementalAlterConfigs.

func runAlterConfigs(c *call, req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse) {
	ctx, cancel := c.within(0)
	defer cancel()
	for _, q := range req.Resources {
		change := configChange{kind: q.ResourceType, name: q.ResourceName, resetOthers: true}
		for _, kv := range q.Configs {
			change.ops = append(change.ops, configOp{Name: kv.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: kv.Value})
		}
		rr := kmsg.AlterConfigsResponseResource{ResourceType: q.ResourceType, ResourceName: q.ResourceName}
		rr.ErrorCode, rr.ErrorMessage = c.adminAnswer(configEditor{c, ctx, req.ValidateOnly}.changeConfigs(change))
		resp.Resources = append(resp.Resources, rr)
	}
}
