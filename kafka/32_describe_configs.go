package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// DescribeConfigs: v1-4
//
//   - For a topic, returns every key of topicconfig with its value and source (set on the topic, or default).
//   - For a broker, returns the read-only settings that tools ask for, including the topic defaults under Kafka's
//     names. A node returns its own settings for every broker, because they should be the same on all nodes.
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
		return topicConfigs(t.Config), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.groupConfigs(q.ResourceName)
	case kmsg.ConfigResourceTypeBroker:
		if err := c.checkBroker(q.ResourceName); err != nil || q.ResourceName == "" {
			return nil, err // vtop has no cluster-wide broker defaults
		}
		return c.brokerConfigs(q.ResourceName), nil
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
func (c *call) checkBroker(name string) error {
	if err := c.node.Ready(); err != nil || name == "" {
		return err
	}
	if _, ok := c.brokerNamed(name); ok {
		return nil
	}
	return refusef(kerr.InvalidRequest, "broker %.40q not found", name)
}

func (c *call) brokerNamed(name string) (*fsm.Node, bool) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || name != brokerName(int32(id)) {
		return nil, false
	}
	return c.node.State().NodeByBroker(vtop.BrokerID(id))
}

// brokerName returns the config resource name of a broker.
func brokerName(id int32) string { return strconv.FormatInt(int64(id), 10) }

// configValue returns the value and the source of a topic setting.
func configValue(key topicconfig.Key, set map[string]string) (string, kmsg.ConfigSource) {
	if value, ok := set[key.Name]; ok {
		return key.Normalize(value), kmsg.ConfigSourceDynamicTopicConfig
	}
	return key.Default, kmsg.ConfigSourceDefaultConfig
}

func topicConfigs(set map[string]string) []kmsg.DescribeConfigsResponseResourceConfig {
	var out []kmsg.DescribeConfigsResponseResourceConfig
	for _, key := range topicconfig.Listed(set) {
		value, source := configValue(key, set)
		doc := key.Doc + " Allowed: " + key.Allowed() + "."
		entry := configEntry(key.Name, value, source, kmsg.ConfigType(key.Type))
		entry.Documentation = &doc
		if source == kmsg.ConfigSourceDynamicTopicConfig {
			entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(key.Name, value, source))
		}
		if name, ok := defaultSynonyms[key.Name]; ok {
			entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(name, key.Default, kmsg.ConfigSourceDefaultConfig))
		}
		out = append(out, entry)
	}
	return out
}

// defaultSynonyms has the name under which Kafka lists the default of a topic setting. For the other settings it lists
// none, because its brokers have no such default or give it in other units.
var defaultSynonyms = map[string]string{
	topicconfig.CleanupPolicy:          "log.cleanup.policy",
	topicconfig.CompressionType:        topicconfig.CompressionType,
	topicconfig.DeleteRetentionMs:      "log.cleaner.delete.retention.ms",
	topicconfig.GzipLevel:              topicconfig.GzipLevel,
	topicconfig.LZ4Level:               topicconfig.LZ4Level,
	topicconfig.MaxCompactionLagMs:     "log.cleaner.max.compaction.lag.ms",
	topicconfig.MaxDecompressedBytes:   topicconfig.MaxDecompressedBytes,
	topicconfig.MaxMessageBytes:        "message.max.bytes",
	topicconfig.MessageTimestampType:   "log.message.timestamp.type",
	topicconfig.MinCleanableDirtyRatio: "log.cleaner.min.cleanable.ratio",
	topicconfig.MinCompactionLagMs:     "log.cleaner.min.compaction.lag.ms",
	topicconfig.MinInsyncReplicas:      topicconfig.MinInsyncReplicas,
	topicconfig.RetentionBytes:         "log.retention.bytes",
	topicconfig.SegmentBytes:           "log.segment.bytes",
	topicconfig.TimestampAfterMaxMs:    "log.message.timestamp.after.max.ms",
	topicconfig.TimestampBeforeMaxMs:   "log.message.timestamp.before.max.ms",
	topicconfig.UncleanLeaderElection:  topicconfig.UncleanLeaderElection,
	topicconfig.ValidateRecords:        topicconfig.ValidateRecords,
	topicconfig.ZstdLevel:              topicconfig.ZstdLevel,
	"file.delete.delay.ms":             "log.segment.delete.delay.ms",
	"flush.messages":                   "log.flush.interval.messages",
	"index.interval.bytes":             "log.index.interval.bytes",
	"local.retention.bytes":            "log.local.retention.bytes",
	"local.retention.ms":               "log.local.retention.ms",
	"preallocate":                      "log.preallocate",
	"remote.copy.lag.bytes":            "log.remote.copy.lag.bytes",
	"remote.copy.lag.ms":               "log.remote.copy.lag.ms",
	"segment.index.bytes":              "log.index.size.max.bytes",
}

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

// topicDefaults maps Kafka's broker settings to the topic settings whose defaults they are.
var topicDefaults = [...][2]string{
	{"compression.type", topicconfig.CompressionType}, {"log.cleanup.policy", topicconfig.CleanupPolicy},
	{"log.message.timestamp.type", topicconfig.MessageTimestampType}, {"log.retention.bytes", topicconfig.RetentionBytes},
	{"log.retention.ms", topicconfig.RetentionMs}, {"log.roll.ms", topicconfig.SegmentMs},
	{"log.segment.bytes", topicconfig.SegmentBytes}, {"log.roll.jitter.ms", topicconfig.SegmentJitterMs},
	{"log.cleaner.delete.retention.ms", topicconfig.DeleteRetentionMs},
	{"log.cleaner.max.compaction.lag.ms", topicconfig.MaxCompactionLagMs},
	{"log.cleaner.min.cleanable.ratio", topicconfig.MinCleanableDirtyRatio},
	{"log.cleaner.min.compaction.lag.ms", topicconfig.MinCompactionLagMs},
	{"log.message.timestamp.after.max.ms", topicconfig.TimestampAfterMaxMs},
	{"log.message.timestamp.before.max.ms", topicconfig.TimestampBeforeMaxMs},
	{"message.max.bytes", topicconfig.MaxMessageBytes}, {"min.insync.replicas", topicconfig.MinInsyncReplicas},
}

// brokerConfigs returns the broker settings that tools ask for, sorted by name. All are read-only.
func (c *call) brokerConfigs(name string) []kmsg.DescribeConfigsResponseResourceConfig {
	cfg := c.server.cfg
	var out []kmsg.DescribeConfigsResponseResourceConfig
	add := func(key, value string, source kmsg.ConfigSource, kind kmsg.ConfigType) {
		out = append(out, configEntry(key, value, source, kind))
	}
	number := func(key string, n int64) {
		add(key, strconv.FormatInt(n, 10), kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigTypeLong)
	}
	if n, ok := c.brokerNamed(name); ok {
		add("advertised.listeners", strings.Join(n.KafkaAddresses(), ","), kmsg.ConfigSourceStaticBrokerConfig,
			kmsg.ConfigTypeString)
		add("broker.id", name, kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigTypeInt)
		add("broker.rack", n.Rack, kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigTypeString)
		add("node.id", name, kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigTypeInt)
	}
	add("auto.create.topics.enable", strconv.FormatBool(cfg.AutoCreate), kmsg.ConfigSourceStaticBrokerConfig,
		kmsg.ConfigTypeBoolean)
	add("delete.topic.enable", "true", kmsg.ConfigSourceDefaultConfig, kmsg.ConfigTypeBoolean)
	add("unclean.leader.election.enable", "false", kmsg.ConfigSourceDefaultConfig, kmsg.ConfigTypeBoolean)
	number("connections.max.idle.ms", cfg.IdleTimeout.Milliseconds())
	number("default.replication.factor", int64(cfg.DefaultReplicas))
	number("fetch.max.bytes", int64(cfg.FetchBytes))
	number("max.connections", int64(cfg.MaxConnections))
	if cfg.MaxConnectionsPerIP > 0 {
		number("max.connections.per.ip", int64(cfg.MaxConnectionsPerIP))
	}
	number("num.partitions", int64(cfg.DefaultRanges))
	number("queued.max.request.bytes", cfg.RequestBytes)
	number("socket.request.max.bytes", int64(cfg.MaxProduceFrame))
	for _, d := range topicDefaults {
		if key, ok := topicconfig.Lookup(d[1]); ok {
			add(d[0], key.Default, kmsg.ConfigSourceDefaultConfig, kmsg.ConfigType(key.Type))
		}
	}
	slices.SortFunc(out, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	for i := range out {
		out[i].ReadOnly = true
		out[i].ConfigSynonyms = append(out[i].ConfigSynonyms, synonym(out[i].Name, *out[i].Value, out[i].Source))
	}
	return out
}
