package compare

import (
	"context"
	"errors"
	"math"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// flushSetting at 1 makes every replica of a topic sync each batch before it counts as replicated.
const flushSetting = "flush.messages"

const offsetsTopic = "__consumer_offsets"

// deleteSoon keeps Kafka from deleting a topic's files a minute later, in the turn of another system.
const deleteSoon = "log.segment.delete.delay.ms=50"

// neverFlush is Kafka's default of flushSetting.
var neverFlush = strconv.FormatInt(math.MaxInt64, 10)

// requireJava fails where package external would skip.
func requireJava(t testing.TB) {
	if _, err := external.KafkaJars(); err != nil {
		t.Fatalf("Apache Kafka needs Java 17 or later, and Maven: %v", err)
	}
}

// StartApache starts three nodes of Apache Kafka, and returns them as two systems: as they come, and with a sync before
// each acknowledgement. Only settings of topics differ, so the JVMs need to be warmed only once.
func StartApache(t testing.TB) (plain, syncing *System) {
	requireJava(t)
	apache := external.StartApacheForSpeed(t, nodes, deleteSoon)
	system := func(name, flushAfter string) *System {
		return &System{
			Name: name, PIDs: apache.PIDs, Dirs: apache.Dirs(), transactional: apache.Seeds(),
			Create: func(spec TopicSpec) Topic {
				return createKafkaTopic(t, apache.Seeds(), spec, map[string]*string{flushSetting: &flushAfter})
			},
			beforeTransactions: func() { flushInternalTopics(t, apache, flushAfter, "__transaction_state", offsetsTopic) },
		}
	}
	plain = system("kafka", neverFlush)
	syncing = system("kafka-sync", "1")
	plain.warm = warmJVM(t, plain, syncing)
	plain.restart = func(server int) {
		if err := apache.Restart(int32(server + 1)); err != nil {
			t.Fatal(err)
		}
	}
	plain.startIn = func(network *harness.Network, first int) ([]string, []int) {
		apart := external.StartApacheIn(t, network, first, nodes)
		return apart.Seeds(), apart.PIDs()
	}
	return plain, syncing
}

// startSecureApache is StartApache with TLS on every listener, SCRAM and ACLs.
func startSecureApache(t testing.TB, how setup) (plain, syncing *System) {
	requireJava(t)
	on := mountVolumes(t, how)
	dirs := on.dirs(t)
	certs := filepath.Join(t.TempDir(), "certs")
	for _, args := range [][]string{{"init"}, {"issue", "broker", "--host", "127.0.0.1"}} {
		cmd := exec.Command(harness.Binary(t, "vtopctl"), slices.Concat([]string{"cert"}, args, []string{"--dir", certs})...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", cmd, err, out)
		}
	}
	apache := external.StartApacheSecure(t, dirs, certs, password,
		[]string{adminUser, writerUser, readerUser}, deleteSoon)
	if err := apache.WithAdmin(time.Minute, allowApplications); err != nil {
		t.Fatalf("create Kafka's ACLs: %v", err)
	}
	access := newAccess(t, apache.Seeds(), filepath.Join(certs, "ca.crt"))
	system := func(name, flushAfter string) *System {
		return &System{
			Name: name, PIDs: apache.PIDs, Dirs: dirs, access: access, volumes: on,
			Create: func(spec TopicSpec) Topic {
				return createKafkaTopic(t, access.seeds, spec, map[string]*string{flushSetting: &flushAfter},
					access.login(adminUser)...)
			},
			beforeCommits: func() { flushInternalTopics(t, apache, flushAfter, offsetsTopic) },
		}
	}
	return system("kafka", neverFlush), system("kafka-sync", "1")
}

// allowApplications creates the ACLs of a producer and of a consumer, as Kafka's tool and vtopctl define them.
func allowApplications(ctx context.Context, admin *kadm.Client) (err error) {
	allow := func(user string) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:" + user).AllowHosts().ResourcePatternType(kadm.ACLPatternPrefixed)
	}
	for _, acls := range []*kadm.ACLBuilder{
		allow(writerUser).Topics(benchPrefix).Operations(kadm.OpWrite, kadm.OpDescribe, kadm.OpCreate),
		allow(readerUser).Topics(benchPrefix).Operations(kadm.OpRead, kadm.OpDescribe),
		allow(readerUser).Groups(benchPrefix).Operations(kadm.OpRead),
	} {
		results, failure := admin.CreateACLs(ctx, acls)
		err = errors.Join(err, failure)
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
	}
	return err
}

// flushInternalTopics sets flushSetting for topics in which Kafka keeps transactions or offsets.
func flushInternalTopics(t testing.TB, apache *external.Apache, after string, topics ...string) {
	err := apache.WithAdmin(time.Minute, func(ctx context.Context, admin *kadm.Client) error {
		results, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: flushSetting, Value: &after}}, topics...)
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
	if err != nil {
		t.Fatalf("set %s for Kafka's internal topics: %v", flushSetting, err)
	}
}
