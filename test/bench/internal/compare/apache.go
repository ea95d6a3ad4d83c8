package compare

import (
	"context"
	"errors"
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// flushSetting at 1 makes every replica of a topic sync each batch before it counts as replicated.
const flushSetting = "flush.messages"

// StartApache starts three nodes of Apache Kafka, and returns them as two systems: as they come, and with a sync before
// each acknowledgement. Only settings of topics differ, so the JVMs need to be warmed only once.
func StartApache(t testing.TB) (plain, syncing *System) {
	if _, err := external.KafkaJars(); err != nil { // StartApacheForSpeed would skip
		t.Fatalf("Apache Kafka needs Java 17 or later, and Maven: %v", err)
	}
	// By default, Kafka would delete a topic's files a minute later, in the turn of another system.
	apache := external.StartApacheForSpeed(t, nodes, "log.segment.delete.delay.ms=50")
	system := func(name, flushAfter string) *System {
		return &System{
			Name: name, PIDs: apache.PIDs, Dirs: apache.Dirs(), transactional: apache.Seeds(),
			Create: func(spec TopicSpec) Topic {
				return createKafkaTopic(t, apache.Seeds(), spec, map[string]*string{flushSetting: &flushAfter})
			},
			beforeTransactions: func() { flushInternalTopics(t, apache, flushAfter) },
		}
	}
	plain = system("kafka", strconv.FormatInt(math.MaxInt64, 10)) // Kafka's default
	syncing = system("kafka-sync", "1")
	plain.warm = warmJVM(t, plain, syncing)
	plain.restart = func(server int) {
		if err := apache.Restart(int32(server + 1)); err != nil {
			t.Fatal(err)
		}
	}
	plain.startIn = func(network *harness.Network, first int) ([]string, []int) {
		apart := external.StartApacheIn(inside.Key{}, t, network, first, nodes)
		return apart.Seeds(), apart.PIDs()
	}
	return plain, syncing
}

// flushInternalTopics sets flushSetting for the topics in which Kafka keeps transactions and their offsets.
func flushInternalTopics(t testing.TB, apache *external.Apache, after string) {
	err := apache.WithAdmin(time.Minute, func(ctx context.Context, admin *kadm.Client) error {
		results, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: flushSetting, Value: &after}},
			"__transaction_state", "__consumer_offsets")
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
	if err != nil {
		t.Fatalf("set %s for Kafka's internal topics: %v", flushSetting, err)
	}
}
