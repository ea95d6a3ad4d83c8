package imports

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop/topicconfig"
)

// pinned are set on every imported topic, so that a later change of the cluster's defaults deletes nothing of it.
var pinned = []string{topicconfig.CleanupPolicy, topicconfig.RetentionMs, topicconfig.RetentionBytes,
	topicconfig.DeleteRetentionMs}

// Copied names the settings that decide which records a topic keeps and accepts. Those for replicas and tiering belong
// to each cluster.
var Copied = slices.Concat(pinned, []string{
	topicconfig.MinCompactionLagMs, topicconfig.MaxCompactionLagMs, topicconfig.MinCleanableDirtyRatio,
	topicconfig.SegmentBytes, topicconfig.SegmentMs, topicconfig.SegmentJitterMs,
	topicconfig.MaxMessageBytes, topicconfig.MaxDecompressedBytes,
	topicconfig.CompressionType, topicconfig.GzipLevel, topicconfig.LZ4Level, topicconfig.ZstdLevel,
	topicconfig.MessageTimestampType, topicconfig.TimestampBeforeMaxMs, topicconfig.TimestampAfterMaxMs,
})

// SourceSettings returns the copied settings that differ from the built-in defaults, given all values in effect at the
// source.
func SourceSettings(effective map[string]string) (map[string]string, error) {
	out := map[string]string{}
	for _, name := range Copied {
		key, _ := topicconfig.Lookup(name)
		value, known := effective[name]
		if !known && (name == topicconfig.CleanupPolicy || name == topicconfig.RetentionMs) {
			return nil, fmt.Errorf("the source does not report %s", name)
		} else if !known {
			continue
		}
		value = withinLimits(name, key.Normalize(value))
		if err := key.Check(value); err != nil {
			return nil, err
		}
		if value != key.Default {
			out[name] = value
		}
	}
	return out, nil
}

// withinLimits raises the small segments that Kafka allowed before 4.0.
func withinLimits(name, value string) string {
	const smallestSegment = 1 << 20
	if n, err := strconv.Atoi(value); name == topicconfig.SegmentBytes && err == nil && n < smallestSegment {
		return strconv.Itoa(smallestSegment)
	}
	return value
}

// InitialSettings returns what a new topic must set to behave as at the source, in a cluster with these defaults.
func InitialSettings(source, defaults map[string]string) map[string]string {
	set := ChangedSettings(defaults, source)
	for _, name := range pinned {
		set[name] = valueIn(source, name)
	}
	return set
}

// ChangedSettings returns the values that have changed at the source. So an operator's own value stays until then.
func ChangedSettings(before, now map[string]string) map[string]string {
	set := map[string]string{}
	for _, name := range Copied {
		if value := valueIn(now, name); value != valueIn(before, name) {
			set[name] = value
		}
	}
	return set
}

func valueIn(settings map[string]string, name string) string {
	if value, set := settings[name]; set {
		return value
	}
	key, _ := topicconfig.Lookup(name)
	return key.Default
}
