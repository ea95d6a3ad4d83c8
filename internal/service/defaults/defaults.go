// Package defaults has the rules of cluster defaults: their names in Kafka, their validation, and where a topic gets
// each value from. The state machine stores them under the names of the topic settings.
package defaults

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/topicconfig"
)

// brokerNames has the setting of a Kafka broker that is the default of a topic setting.
var brokerNames = map[string]string{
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
	topicconfig.ZstdLevel:              topicconfig.ZstdLevel,
	"file.delete.delay.ms":             "log.segment.delete.delay.ms",
	"flush.messages":                   "log.flush.interval.messages",
	"index.interval.bytes":             "log.index.interval.bytes",
	topicconfig.LocalRetentionBytes:    "log.local.retention.bytes",
	topicconfig.LocalRetentionMs:       "log.local.retention.ms",
	"preallocate":                      "log.preallocate",
	"remote.copy.lag.bytes":            "log.remote.copy.lag.bytes",
	"remote.copy.lag.ms":               "log.remote.copy.lag.ms",
	"segment.index.bytes":              "log.index.size.max.bytes",
	"flush.ms":                         "log.flush.interval.ms",
	topicconfig.RetentionMs:            "log.retention.ms",
	topicconfig.SegmentJitterMs:        "log.roll.jitter.ms",
	topicconfig.SegmentMs:              "log.roll.ms",
}

// InKafka reports whether Kafka's brokers have a default for a topic setting.
func InKafka(name string) bool { return brokerNames[name] != "" }

// BrokerName returns the name under which Kafka's tools know the default of a topic setting. If Kafka has no such
// default, it is the name of the topic setting.
func BrokerName(name string) string { return cmp.Or(brokerNames[name], name) }

// TopicName is the reverse of BrokerName. It returns all other names unchanged.
func TopicName(name string) string {
	for topic, broker := range brokerNames {
		if broker == name {
			return topic
		}
	}
	return name
}

// Meant returns the broker name of the default that a name stands for, also if it has hours or minutes as its unit.
func Meant(name string) (brokerName string, ok bool) {
	key, ok := topicconfig.Lookup(TopicName(strings.NewReplacer(".hours", ".ms", ".minutes", ".ms").Replace(name)))
	return BrokerName(key.Name), ok
}

// Changed returns a copy of settings after a change.
func Changed(settings, set map[string]string, unset []string) map[string]string {
	after := map[string]string{}
	maps.Copy(after, settings)
	for _, name := range unset {
		delete(after, name)
	}
	maps.Copy(after, set)
	return after
}

// For is fsm.State.DefaultsOf for defaults that are not those of a state.
func For(topic string, defaults map[string]string) map[string]string {
	if name, _ := fsm.FormerName(topic); name == audit.Topic {
		return nil
	}
	return defaults
}

// ReplicasToCheck returns the number of replicas with which to validate a change of a topic's settings. It is 0 if
// min.insync.replicas stays as it is: a restored topic can have fewer replicas, which must not block other changes.
func ReplicasToCheck(before, after map[string]string, replicas int) int {
	if before[topicconfig.MinInsyncReplicas] == after[topicconfig.MinInsyncReplicas] {
		return 0
	}
	return replicas
}

// Validate checks a change of the current defaults in a cluster whose new topics get the given number of replicas.
func Validate(level uint32, current, set map[string]string, unset []string, replicas int) error {
	if err := feature.Require(feature.ClusterDefaults, level, "a cluster default"); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		switch meant, ok := Meant(name); {
		case !ok:
			return fmt.Errorf(`%q is not a topic setting: "vtopctl defaults describe" lists them; others, such as `+
				"--default-ranges, are flags of vtopd", name)
		case TopicName(meant) != name:
			return fmt.Errorf("%s cannot be set: set %s", name, TopicName(meant))
		}
	}
	if _, changes := set[topicconfig.MinInsyncReplicas]; !changes {
		replicas = 0 // the cluster may have become smaller, which must not block other changes
	}
	if err := topicconfig.ValidateAt(level, Changed(current, set, unset), replicas); err != nil {
		return err
	}
	if err := topicconfig.CheckTiering(Changed(current, set, unset)); err != nil &&
		topicconfig.CheckTiering(current) == nil {
		return fmt.Errorf("%w: %w", topicconfig.ErrInvalid, err)
	}
	if topicconfig.Parse(map[string]string{topicconfig.RetentionMs: set[topicconfig.RetentionMs]}).RetentionTime == 0 {
		return fmt.Errorf("%w: a default retention time of 0 would delete the records of every topic: use -1 for no limit",
			topicconfig.ErrInvalid)
	}
	return nil
}

// Source says where a value comes from.
type Source string

// The sources, from the one that wins.
const (
	FromTopic   Source = "topic"
	FromCluster Source = "cluster"
	BuiltIn     Source = "built-in"
)

// Layers are the settings of a topic by their source.
type Layers struct {
	Topic, Cluster map[string]string
	// Replicas is the replication factor.
	Replicas int
	// noTopic is set if the layers describe the cluster defaults themselves.
	noTopic bool
}

// OfCluster returns the layers of the cluster defaults. replicas is the replication factor of new topics.
func OfCluster(defaults map[string]string, replicas int) Layers {
	return Layers{Cluster: defaults, Replicas: replicas, noTopic: true}
}

// Keys returns the settings to list.
func (l Layers) Keys() []topicconfig.Key { return topicconfig.Listed(Changed(l.Cluster, l.Topic, nil)) }

// Majority returns the number of replicas that a write needs.
func (l Layers) Majority() int { return l.Replicas/2 + 1 }

// Value returns the value of a setting, and its source.
func (l Layers) Value(key topicconfig.Key) (string, Source) {
	if value, set := l.Topic[key.Name]; set {
		return key.Normalize(value), FromTopic
	}
	value, set := l.Cluster[key.Name]
	value = key.Normalize(value)
	if key.Name == topicconfig.MinInsyncReplicas {
		// Restart scripts compare this setting with the in-sync replicas. So a topic that does not set it shows its own
		// majority: one default cannot be that of every topic.
		key.Default = strconv.Itoa(l.Majority())
		set = set && (l.noTopic || value == key.Default)
	}
	if set {
		return value, FromCluster
	}
	return key.Default, BuiltIn
}

// MinimumBelowMajority reports whether min.insync.replicas is described with a value below the majority.
func (l Layers) MinimumBelowMajority() bool {
	key, _ := topicconfig.Lookup(topicconfig.MinInsyncReplicas)
	value, _ := l.Value(key)
	n, err := strconv.Atoi(value)
	return err == nil && n < l.Majority()
}

// MajorityApplies completes a warning that begins with min.insync.replicas, if MinimumBelowMajority is true.
const MajorityApplies = "has no effect: a write always needs a majority of the replicas. Remove the setting, because " +
	"it makes kafka-topics --at-min-isr-partitions miss ranges that cannot lose another replica"

// ValidateTiers checks a valid change of the defaults for new conflicts, also with the settings of each topic. off says
// why the cluster cannot tier, or is nil.
func ValidateTiers(st *fsm.State, set map[string]string, unset []string, off error) error {
	before, after := st.Defaults(), Changed(st.Defaults(), set, unset)
	if err := checkDefaults(before, after, off); err != nil {
		return err
	}
	for t := range st.Topics() {
		if t.Name == audit.Topic {
			continue
		}
		var err error
		if st.TieredBytes(t.ID) > 0 {
			err = topicconfig.ValidateTiered(t.Settings(), Changed(after, t.Config, nil))
		}
		if err = cmp.Or(err, checkInheritance(t.Config, before, after, off)); err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	return nil
}

// CheckLocalLimits returns an error for a topic that has a local limit of its own, but does not say whether it is
// tiered. own are the values that were set on the topic, and settings those in effect.
func CheckLocalLimits(own, settings map[string]string) error {
	if _, decided := own[topicconfig.RemoteStorageEnable]; decided || topicconfig.ParseTiering(settings).Enabled {
		return nil
	}
	for _, key := range []string{topicconfig.LocalRetentionMs, topicconfig.LocalRetentionBytes} {
		if value, set := own[key]; set && !strings.HasPrefix(strings.TrimSpace(value), "-") { // -1 and -2 are no limits
			return fmt.Errorf("%s has no effect without %s=true", key, topicconfig.RemoteStorageEnable)
		}
	}
	return nil
}
