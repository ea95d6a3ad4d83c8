package imports

import (
	"cmp"
	"fmt"
	"math"
	"strconv"

	"github.com/vtop-log/vtop/topicconfig"
)

// Difference is something that an application may notice after its move.
type Difference struct{ Message, Hint string }

// TopicDifferences returns those of a topic that has these settings at the source and here.
func TopicDifferences(there, here map[string]string) (out []Difference) {
	from, to := topicconfig.Parse(there), topicconfig.Parse(here)
	if from.RetentionBytes >= 0 && to.RetentionBytes >= 0 && to.RetentionBytes < from.SegmentBytes ||
		from.RetentionTime >= 0 && to.RetentionTime >= 0 && to.RetentionTime < from.SegmentAge {
		out = append(out, Difference{"the source keeps up to a segment more than its retention asks for. Here that " +
			"stays only for the backlog that a group has committed offsets in. Other readers, and groups that fall behind " +
			"later, lose records sooner", "to keep as much, raise the retention here first with vtopctl topic alter, by " +
			"the size or the age of a segment"})
	}
	if to.Compact && (to.RollBytes() < from.SegmentBytes || to.RollAge() < from.SegmentAge) {
		out = append(out, Difference{"segments close at the limits of retention here, so compaction removes replaced " +
			"values sooner, also those that a group has not read", "if a consumer needs every value, set " +
			"min.compaction.lag.ms at the source before the import starts"})
	}
	if limit(valueIn(there, topicconfig.MaxMessageBytes)) > topicconfig.MaxBatchBytes {
		out = append(out, Difference{"max.message.bytes is above 64 MiB, which is the most that vtop accepts",
			"make sure that no producer sends larger batches"})
	}
	return out
}

// brokerRule compares one setting of brokers.
type brokerRule struct {
	name string
	// matters gets the values at the source and here.
	matters func(there, here string) bool
	// effect says what applications notice here.
	effect, hint string
}

func higher(there, here string) bool { return limit(there) > limit(here) }
func lower(there, here string) bool  { return limit(there) < limit(here) }
func other(there, here string) bool  { return there != here }

// limit is the highest number if the value is negative, and 0 if it is no number.
func limit(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64)
	if n < 0 {
		return math.MaxInt64
	}
	return n
}

const (
	adaptClients = "vtop has no such setting, so check those of your applications"
	adaptDefault = "copies keep their own values. For new topics, see vtopctl defaults alter"
)

var brokerRules = []brokerRule{
	{"transaction.max.timeout.ms", higher, "a producer with a longer timeout is refused",
		"raise --transaction-max-timeout on all nodes"},
	{"offsets.retention.minutes", higher, "a group that pauses for longer loses its offsets, and may skip records",
		"raise --offsets-retention on all nodes"},
	{"auto.create.topics.enable", other, "that decides whether clients create topics by using them",
		"change --auto-create-topics on all nodes"},
	{"num.partitions", other, "new topics get that many ranges", "change --default-ranges on all nodes"},
	{"group.min.session.timeout.ms", lower, "a consumer with a shorter session is refused", adaptClients},
	{"group.max.session.timeout.ms", higher, "a consumer with a longer session is refused", adaptClients},
	{"offset.metadata.max.bytes", higher, "a commit with more metadata is refused", adaptClients},
	{"transactional.id.expiration.ms", higher, "an idle transactional producer must start again sooner", adaptClients},
	{"log.cleaner.enable", other, "topics with cleanup.policy=compact lose their older values here",
		"to keep those, set min.compaction.lag.ms on the topics at the source before the import starts"},
	{"delete.topic.enable", other, "clients can delete topics", "set vtop.deletion.protection on the topics"},
	{"log.retention.ms", higher, "new topics keep less", adaptDefault},
	{"log.retention.bytes", higher, "new topics keep less", adaptDefault},
	{"log.cleanup.policy", other, "new topics keep other records", adaptDefault},
	{"message.max.bytes", higher, "new topics refuse larger batches", adaptDefault},
	{"log.message.timestamp.type", other, "new topics store other timestamps", adaptDefault},
	{"log." + topicconfig.TimestampAfterMaxMs, higher, "new topics refuse later timestamps", adaptDefault},
	{"log." + topicconfig.TimestampBeforeMaxMs, higher, "new topics refuse earlier timestamps", adaptDefault},
}

// BrokerDifferences compares the settings of a broker of the source with those of a node, which have Kafka's names.
func BrokerDifferences(there, here map[string]string) (out []Difference) {
	there = withTimestampLimits(there, "log.")
	there["log.retention.ms"] = cmp.Or(there["log.retention.ms"], inMillis(there["log.retention.minutes"], 60_000),
		inMillis(there["log.retention.hours"], 3_600_000))
	for _, r := range brokerRules {
		if from, to := there[r.name], here[r.name]; from != "" && to != "" && r.matters(from, to) {
			out = append(out, Difference{fmt.Sprintf("the source has %s=%s, but this cluster has %s: %s", r.name, from, to,
				r.effect), r.hint})
		}
	}
	return out
}

// inMillis returns "" for no number.
func inMillis(value string, unit int64) string {
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		return ""
	}
	return strconv.FormatInt(max(n*unit, -1), 10)
}
