package kafka

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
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

// Tools that manage the settings of Kafka topics don't know vtop's own, such as the deletion protection. They must not
// remove one by accident, and must not report a difference that they cannot resolve.
//
//   - AlterConfigs keeps an own setting that it does not name.
//   - A request to delete one is obeyed, because it looks the same as that of an operator. So the tools below, which
//     can be recognized by their client id, see the setting as a default. They leave defaults alone.

const (
	// strimziClient begins the client id of Strimzi's topic operator. It deletes every setting that a topic has set and
	// its resource does not declare. For the declared ones, it compares only the values.
	strimziClient = "strimzi-topic-operator"
	// terraformClient is the client id of Terraform's Kafka provider. It sends AlterConfigs to the controller, and waits
	// until that node describes exactly the declared settings as set.
	terraformClient = "terraform-provider-kafka"
)

func isOwnSetting(name string) bool { return strings.HasPrefix(name, "vtop.") }

// survivesReset reports whether a setting stays if AlterConfigs does not name it. A value without any effect does not.
func survivesReset(name, value string, clusterDefaults map[string]string) bool {
	key, known := topicconfig.Lookup(name)
	if !known || !isOwnSetting(name) {
		return false
	}
	inherited, _ := defaults.Layers{Cluster: clusterDefaults}.Value(key)
	return key.Normalize(value) != key.Default || inherited != key.Default
}

// disguiseOwnSettings changes the source of the entries that a client must see as defaults, and returns all entries.
func (d *declarationTable) disguiseOwnSettings(client string, topic vtop.TopicID, entries []described) []described {
	for i := range entries {
		if d.showsAsDefault(client, topic, entries[i]) {
			entries[i].Source, entries[i].IsDefault = kmsg.ConfigSourceDefaultConfig, true
		}
	}
	return entries
}

// showsAsDefault reports whether a client must see a setting of a topic as a built-in default.
func (d *declarationTable) showsAsDefault(client string, topic vtop.TopicID, entry described) bool {
	switch {
	case !isOwnSetting(entry.Name):
		return false
	case client == terraformClient: // its older releases take a cluster default for a setting of the topic
		return entry.Source != kmsg.ConfigSourceDynamicTopicConfig || d.lacks(topic, entry.Name)
	}
	return strings.HasPrefix(client, strimziClient)
}

// maxDeclarations limits the topics in a declarationTable. A full table is emptied (I13).
const maxDeclarations = 100_000

// declarationTable has the own settings that Terraform named in its last AlterConfigs for each topic. Without an entry,
// they are described as set, and Terraform applies its configuration once more. The zero value is an empty table.
type declarationTable struct {
	mu     sync.Mutex
	topics map[vtop.TopicID][]string
}

// record stores the own settings of a valid request.
func (d *declarationTable) record(topic vtop.TopicID, set map[string]string) {
	var names []string
	for name := range set {
		if isOwnSetting(name) {
			names = append(names, name)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.topics == nil || len(d.topics) >= maxDeclarations {
		d.topics = map[vtop.TopicID][]string{}
	}
	d.topics[topic] = names
}

// lacks reports whether Terraform is known not to declare a setting.
func (d *declarationTable) lacks(topic vtop.TopicID, name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	names, known := d.topics[topic]
	return known && !slices.Contains(names, name)
}
