package kafka

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	levels "github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
)

// DescribeConfigs: v1-4
//
//   - For a topic, returns every key of topicconfig with its value and source: the topic, the cluster or built in.
//   - For a broker, returns the defaults of topics under Kafka's names, and the read-only settings that tools ask for.
//     For the empty name, returns the cluster defaults that were set.
//   - For a group, returns the settings that package group defines. Any node responds, and the group need not exist.
//   - An empty or null list of keys means all keys. As in Kafka, unknown keys are omitted.

func runDescribeConfigs(c *call, req *kmsg.DescribeConfigsRequest, resp *kmsg.DescribeConfigsResponse) {
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	seen := make(map[resource]bool, len(req.Resources))
	c.reserve(len(req.Resources) * settingsCost)
	madeUp := 0 // any name is a group, and a broker's number has many spellings
	for i := range req.Resources {
		q := &req.Resources[i]
		if id := (resource{q.ResourceType, q.ResourceName}); seen[id] {
			continue // a small request must not cause a huge response
		} else {
			seen[id] = true
		}
		rr := kmsg.NewDescribeConfigsResponseResource()
		rr.ResourceType, rr.ResourceName = q.ResourceType, q.ResourceName
		if q.ResourceType != kmsg.ConfigResourceTypeTopic {
			madeUp++
		}
		var configs []kmsg.DescribeConfigsResponseResourceConfig
		err := errTooManyDescribed
		if madeUp <= maxDescribed || q.ResourceType == kmsg.ConfigResourceTypeTopic {
			configs, err = c.describeResource(q)
		}
		rr.ErrorCode, rr.ErrorMessage = c.adminAnswer(err)
		for _, entry := range configs {
			if len(q.ConfigNames) > 0 && !slices.Contains(q.ConfigNames, entry.Name) {
				continue
			}
			if !req.IncludeSynonyms {
				entry.ConfigSynonyms = nil
			}
			if !req.IncludeDocumentation {
				entry.Documentation = nil
			}
			rr.Configs = append(rr.Configs, entry)
		}
		resp.Resources = append(resp.Resources, rr)
	}
}

func (c *call) describeResource(q *kmsg.DescribeConfigsRequestResource) ([]kmsg.DescribeConfigsResponseResourceConfig,
	error) {
	if err := c.frame.authorize(aclResource(q.ResourceType, q.ResourceName)); err != nil {
		return nil, err
	}
	switch q.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		t, ok := c.node.State().ReadableTopicByName(q.ResourceName)
		if !ok {
			return nil, fmt.Errorf("%w: %q", vtop.ErrUnknownRange, q.ResourceName)
		}
		return c.server.declared.disguiseOwnSettings(c.frame.client, t.ID, viewOf(c.node).topicConfigs(t)), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		return groupConfigs(c.node, q.ResourceName)
	case kmsg.ConfigResourceTypeBroker:
		if err := checkBroker(c.node, q.ResourceName); err != nil {
			return nil, err
		}
		if n, ok := brokerNamed(c.node.State(), q.ResourceName); ok {
			return brokerConfigs(c.server, n), nil
		}
		return defaultConfigs(c.node.State()), nil
	}
	return nil, refusef(kerr.InvalidRequest,
		"resource type %d is not supported: only topics (2), brokers (4) and groups (32) are", q.ResourceType)
}

// aclResource returns the resource whose ACLs protect the settings of a config resource.
func aclResource(kind kmsg.ConfigResourceType, name string) (acl.ResourceType, string) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return acl.Topic, name
	case kmsg.ConfigResourceTypeGroupConfig:
		return acl.Group, name
	}
	return acl.Cluster, acl.ClusterName
}

// checkBroker returns an error if the broker does not exist. The empty name means all brokers.
func checkBroker(node Node, name string) error {
	if err := node.Ready(); err != nil || name == "" {
		return err
	}
	if _, ok := brokerNamed(node.State(), name); ok {
		return nil
	}
	return refusef(kerr.InvalidRequest, "broker %.40q not found", name)
}

func brokerNamed(state *fsm.State, name string) (*fsm.Node, bool) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || name != brokerName(int32(id)) {
		return nil, false
	}
	return state.NodeByBroker(vtop.BrokerID(id))
}

// brokerName returns the config resource name of a broker.
func brokerName(id int32) string { return strconv.FormatInt(int64(id), 10) }

func groupConfigs(node Node, id string) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if id == "" {
		return nil, refuse(kerr.InvalidRequest, "the group id is empty")
	}
	groups, err := node.Groups()
	if err != nil {
		return nil, err
	}
	set := node.State().GroupConfig(id)
	var all []share.Setting
	for _, s := range groups.Settings() {
		all = append(all, share.Setting{Name: s.Name, Default: strconv.FormatInt(s.Default.Milliseconds(), 10), Doc: s.Doc})
	}
	for _, s := range share.All() {
		if levels.Enabled(share.FeatureOf(s.Name), node.State().Cluster().Level) {
			all = append(all, s)
		}
	}
	for _, s := range all {
		fallback, kind := s.Default, settingTypes[s.Type]
		entry := configEntry(s.Name, fallback, kmsg.ConfigSourceDefaultConfig, kind)
		if value, ok := set[s.Name]; ok {
			entry = configEntry(s.Name, value, kmsg.ConfigSourceGroupConfig, kind)
			entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(s.Name, value, entry.Source))
		}
		entry.ConfigSynonyms = append(entry.ConfigSynonyms,
			synonym("group."+s.Name, fallback, kmsg.ConfigSourceDefaultConfig))
		entry.Documentation = &s.Doc
		out = append(out, entry)
	}
	return out, nil
}

var settingTypes = map[share.Type]kmsg.ConfigType{
	share.Number: kmsg.ConfigTypeInt, share.Bool: kmsg.ConfigTypeBoolean, share.Text: kmsg.ConfigTypeString,
}

func configEntry(name, value string, source kmsg.ConfigSource,
	kind kmsg.ConfigType) kmsg.DescribeConfigsResponseResourceConfig {
	entry := kmsg.NewDescribeConfigsResponseResourceConfig()
	entry.Name, entry.Value, entry.Source, entry.ConfigType = name, &value, source, kind
	entry.IsDefault = source == kmsg.ConfigSourceDefaultConfig
	return entry
}

func synonym(name, value string, source kmsg.ConfigSource) kmsg.DescribeConfigsResponseResourceConfigConfigSynonym {
	s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
	s.Name, s.Value, s.Source = name, &value, source
	return s
}
