package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterConfigs: v0-2
//
//   - Used by old tools. Sets the listed keys, and resets all other keys of the topic to their defaults.
//   - Otherwise it works like IncrementalAlterConfigs: each topic is validated by topicconfig and changed atomically,
//     and broker settings are rejected.

func runAlterConfigs(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.AlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	ctx, cancel := c.within(0)
	defer cancel()
	c.catchUpForChange()
	for i := range req.Resources {
		q := &req.Resources[i]
		rr := kmsg.NewAlterConfigsResponseResource()
		rr.ResourceType, rr.ResourceName = q.ResourceType, q.ResourceName
		if err := c.replaceConfigs(ctx, q, req.ValidateOnly); err != nil {
			rr.ErrorCode, rr.ErrorMessage = c.adminAnswer(err)
		}
		resp.Resources = append(resp.Resources, rr)
	}
	return resp, nil
}

func (c *call) replaceConfigs(ctx context.Context, q *kmsg.AlterConfigsRequestResource, validateOnly bool) error {
	if q.ResourceType == kmsg.ConfigResourceTypeGroupConfig {
		return c.replaceGroupConfigs(ctx, q, validateOnly)
	}
	t, err := c.alterable(q.ResourceType, q.ResourceName)
	if err != nil {
		return err
	}
	set := map[string]string{}
	for _, kv := range q.Configs {
		if _, twice := set[kv.Name]; twice {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("%s is listed more than once", kv.Name))
		}
		if kv.Value == nil {
			return refuse(kerr.InvalidRequest, fmt.Sprintf("%s: the value must not be null", kv.Name))
		}
		set[kv.Name] = *kv.Value
	}
	var unset []string
	for name := range t.Config {
		if _, stays := set[name]; !stays {
			unset = append(unset, name)
		}
	}
	return c.alterTopic(ctx, t, set, unset, validateOnly)
}
