package kafka

import (
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// described is one setting in the answer to DescribeConfigs.
type described = kmsg.DescribeConfigsResponseResourceConfig

var configSources = map[defaults.Source]kmsg.ConfigSource{
	defaults.FromTopic:   kmsg.ConfigSourceDynamicTopicConfig,
	defaults.FromCluster: kmsg.ConfigSourceDynamicDefaultBrokerConfig,
	defaults.BuiltIn:     kmsg.ConfigSourceDefaultConfig,
}

// inHours has the settings whose built-in default Kafka gives in hours, with that default's name. flush.ms has none.
var inHours = map[string]string{
	topicconfig.RetentionMs: "log.retention.hours", topicconfig.SegmentMs: "log.roll.hours",
	topicconfig.SegmentJitterMs: "log.roll.jitter.hours", "flush.ms": "",
}

// hours converts milliseconds. It rounds down, so that no tool expects records to stay longer than they do.
func hours(ms string) string {
	n, _ := strconv.ParseInt(ms, 10, 64) // the value was validated
	return strconv.FormatInt(wholeUnits(n, time.Hour), 10)
}

// wholeUnits converts milliseconds to one of Kafka's 32-bit numbers, in which -1 means no limit.
func wholeUnits(ms int64, unit time.Duration) int64 {
	if ms < 0 {
		return -1
	}
	return min(ms/unit.Milliseconds(), math.MaxInt32)
}

func (v *view) topicConfigs(t *fsm.Topic) (out []described) {
	layers := defaults.Layers{Topic: t.Config, Cluster: v.state.DefaultsOf(t.Name), Replicas: v.factor(t)}
	for _, key := range layers.Keys() {
		out = append(out, describeKey(key, layers))
	}
	return out
}

// describeKey returns a setting with its synonyms: the value of each source, from the one that wins.
func describeKey(key topicconfig.Key, layers defaults.Layers) described {
	value, source := layers.Value(key)
	entry := configEntry(key.Name, value, configSources[source], kmsg.ConfigType(key.Type))
	entry.Documentation = new(key.Doc + " Allowed: " + key.Allowed() + ".")
	add := func(name, value string, source defaults.Source) {
		entry.ConfigSynonyms = append(entry.ConfigSynonyms, synonym(name, value, configSources[source]))
	}
	if source == defaults.FromTopic {
		add(key.Name, value, source)
	}
	layers.Topic = nil
	if value, source = layers.Value(key); source == defaults.FromCluster {
		add(defaults.BrokerName(key.Name), value, source)
	}
	layers.Cluster = nil
	value, _ = layers.Value(key)
	switch name, otherUnit := inHours[key.Name]; {
	case name != "" && source == defaults.FromCluster: // Kafka lists it only then
		add(name, hours(value), defaults.BuiltIn)
	case !otherUnit && (defaults.InKafka(key.Name) || isOwnSetting(key.Name)):
		add(defaults.BrokerName(key.Name), value, defaults.BuiltIn)
	}
	return entry
}

// factor returns the number of replicas of a topic, without one that a move has added for the moment.
func (v *view) factor(t *fsm.Topic) int {
	for r := range v.ranges(t) {
		return min(len(r.Voters()), int(r.Factor))
	}
	return 0
}
