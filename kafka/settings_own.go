package kafka

import (
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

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
