package imports

import (
	"cmp"
	"fmt"
	"maps"
	"math"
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

// timestampDifference is the one limit on timestamps that Kafka had before 3.6.
const timestampDifference = "message.timestamp.difference.max.ms"

// Described names the settings that SourceSettings needs.
var Described = append(slices.Clip(Copied), timestampDifference)

// never is the value of a limit that does not apply.
var never = strconv.FormatInt(math.MaxInt64, 10)

// SourceSettings returns the copied settings that differ from the built-in defaults, given all values in effect at the
// source.
func SourceSettings(effective map[string]string) (map[string]string, error) {
	out := map[string]string{}
	effective = withTimestampLimits(effective, "")
	for _, name := range Copied {
		key, _ := topicconfig.Lookup(name)
		value, known := effective[name]
		if !known && (name == topicconfig.CleanupPolicy || name == topicconfig.RetentionMs) {
			return nil, fmt.Errorf("the source does not report %s", name)
		} else if !known {
			continue
		}
		value = translate(key, key.Normalize(value))
		if err := key.Check(value); err != nil {
			return nil, err
		}
		if value != key.Default {
			out[name] = value
		}
	}
	return out, nil
}

// withTimestampLimits returns a copy of settings that has both limits on timestamps. As in Kafka 3.6 to 3.9, the old
// setting applies where the new one sets no limit. A source that reports neither has none.
func withTimestampLimits(settings map[string]string, prefix string) map[string]string {
	out := maps.Collect(maps.All(settings))
	for _, name := range []string{topicconfig.TimestampBeforeMaxMs, topicconfig.TimestampAfterMaxMs} {
		if value := settings[prefix+name]; value == "" || value == never {
			out[prefix+name] = cmp.Or(settings[prefix+timestampDifference], never)
		}
	}
	return out
}

// translate returns what comes closest to a value that vtop does not allow, but Kafka before 4.0 or another broker
// does. A negative number turns a rule off. Unknown values stay as they are.
func translate(key topicconfig.Key, value string) string {
	const smallestSegment = 1 << 20
	switch {
	case key.Check(value) == nil:
		return value
	case value == "none" && key.Name == topicconfig.CleanupPolicy:
		return ""
	case value == "none" && key.Name == topicconfig.CompressionType:
		return "uncompressed"
	}
	n, err := strconv.ParseFloat(value, 64)
	if err != nil {
		return value
	}
	switch off := n < 0 || n > math.MaxInt32; key.Name {
	case topicconfig.RetentionMs, topicconfig.RetentionBytes:
		if off {
			return "-1"
		}
	case topicconfig.SegmentBytes, topicconfig.MaxMessageBytes:
		if off {
			return strconv.Itoa(math.MaxInt32)
		}
		return strconv.Itoa(smallestSegment)
	case topicconfig.DeleteRetentionMs, topicconfig.MaxCompactionLagMs, topicconfig.SegmentMs,
		topicconfig.TimestampBeforeMaxMs, topicconfig.TimestampAfterMaxMs:
		if off {
			return never
		}
		return "1"
	case topicconfig.MinCompactionLagMs, topicconfig.MinCleanableDirtyRatio, topicconfig.SegmentJitterMs:
		if n < 0 {
			return key.Default
		}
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
