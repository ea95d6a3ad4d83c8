package records

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// settings are those of a topic. all has every value, and own those that were set on the topic.
type settings struct{ all, own map[string]string }

// settings asks one node, or any.
func (s *session) settings(ctx context.Context, node kmsg.Requestor) (settings, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: s.topic}}
	req.IncludeSynonyms = true // in release 0.4, only they always have min.insync.replicas as it was set
	resp, err := req.RequestWith(ctx, node)
	found := settings{map[string]string{}, map[string]string{}}
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		err = refusalOf(resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage)
		for _, c := range resp.Resources[i].Configs {
			if c.Value == nil {
				continue
			}
			if found.all[c.Name] = *c.Value; c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				if len(c.ConfigSynonyms) > 0 {
					c.Value = cmp.Or(c.ConfigSynonyms[0].Value, c.Value)
				}
				found.own[c.Name] = *c.Value
			}
		}
	}
	if err != nil {
		return found, explain(err, fmt.Sprintf("read the settings of topic %q", s.topic))
	}
	return found, nil
}

// awaitSettings is settings with retries.
func (s *session) awaitSettings(ctx context.Context) (found settings, err error) {
	err = s.retry(ctx, "the settings of topic "+s.topic, func(ctx context.Context) (err error) {
		found, err = s.settings(ctx, s)
		return err
	})
	return found, err
}

// alter replaces all settings of a topic, or only checks that it could.
func (s *session) alter(ctx context.Context, topic string, values map[string]string, onlyCheck bool) error {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	for name, value := range values {
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrAlterConfigsRequest()
	req.ValidateOnly, req.Resources = onlyCheck, append(req.Resources, resource)
	resp, err := req.RequestWith(ctx, s)
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		err = refusalOf(resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage)
	}
	if err != nil {
		return explain(err, fmt.Sprintf("change the settings of topic %q", topic))
	}
	return nil
}

// configure replaces the settings of the topic, and waits until the leaders of its ranges have them.
func (s *session) configure(ctx context.Context, values map[string]string) error {
	what := "the new settings of topic " + s.topic
	alter := func(ctx context.Context) error { return s.alter(ctx, s.topic, values, false) }
	if err := s.retry(ctx, what, alter); err != nil {
		return err
	}
	return s.retry(ctx, what, func(ctx context.Context) error {
		l, err := s.layout(ctx)
		for _, leader := range slices.Compact(slices.Sorted(slices.Values(l.leaders))) {
			if found, err := s.settings(ctx, s.Broker(int(leader))); err != nil || !maps.Equal(found.own, values) {
				return cmp.Or(err, fmt.Errorf("broker %d has not applied the settings of topic %q", leader, s.topic))
			}
		}
		return err
	})
}
