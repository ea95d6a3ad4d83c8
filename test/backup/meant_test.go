//go:build cluster

package backup

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A restore brings back what the operator meant, or says what it leaves out.

// startOn starts a cluster of one node that takes points only for a reason.
func startOn(t *testing.T, store string) *harness.Cluster {
	return startTiering(t, 1, store, "--backup-interval", "1h")
}

func clusterID(c *harness.Cluster) string {
	return awaitBackups(c, "the id", func(adminapi.Backups) bool { return true }).ClusterID
}

// writeTopic creates a topic with one range, writes some records, and takes a point.
func writeTopic(c *harness.Cluster, topic, values string, settings ...string) {
	createTopic(c, topic, 1, settings...)
	for value := range strings.FieldsSeq(values) {
		produce(c, topic, value)
	}
	takePoints(c, 1)
}

// lostCluster leaves a store with a backup of "orders", which has the records a and b.
func lostCluster(t *testing.T) (store, id string) {
	store = t.TempDir()
	c := startOn(t, store)
	defer destroy(c)
	writeTopic(c, "orders", "a b")
	return store, clusterID(c)
}

// deleteTopic returns once the topic has had its last point.
func deleteTopic(c *harness.Cluster, topic string) {
	ctl(c, 0, "topic", "delete", topic)
	awaitBackups(c, "the last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
}

// loseReplicas restarts the only node without the files of some topics.
func loseReplicas(c *harness.Cluster, topics ...string) {
	n, dirs := c.Nodes[0], []string{}
	for _, topic := range topics {
		dirs = append(dirs, c.RangeDir(topic, 0, n))
	}
	n.Stop(limit)
	for _, dir := range dirs {
		must(0, os.RemoveAll(dir))
	}
	n.Start()
}

func awaitLogStart(c *harness.Cluster, topic string, want int64) {
	c.Eventually(limit, "retention", func() error {
		_, lease := c.Holder(topic, 0)
		return unless(lease.LogStart == want, "the records still exist")
	})
}

// namedPoint returns the first point that an output advises.
func namedPoint(t *testing.T, output string) string {
	t.Helper()
	found := regexp.MustCompile(`--point (\d[\w.-]+\w)`).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("no point is named in:\n%s", output)
	}
	return found[1]
}

func TestMeant_NewerPointsArePartial(t *testing.T) {
	dir := t.TempDir()
	old := startOn(t, dir)
	createTopic(old, "orders", 1, tiered()...)
	produceNumbered(t, bulkClient(old), "orders", 0, 10)
	writeTopic(old, "broken", "x")
	loseReplicas(old, "broken")
	eventuallyCtl(old, old.Nodes[0], "topic", "create", "young")
	produceNumbered(t, bulkClient(old), "orders", 10, 1000)
	contains(t, ctl(old, 1, "backup", "now"), "-partial")
	destroy(old)

	single := harness.Start(t, harness.Options{Nodes: 1})
	contains(t, ctl(single, 0, "restore", "--from", dir, "--topic", "orders,broken", "--dry-run"),
		"990 more offsets of orders")
	ctl(single, 0, "restore", "--from", dir, "--topic", "orders")
	wantNumbered(t, readAll(single, "orders"), 0, 1000)
	contains(t, ctl(single, 0, "drill", "restore", "--from", dir), "990 more offsets of orders")

	c := startOn(t, dir)
	notes := ctl(c, 0, "restore", "--from", dir)
	contains(t, notes, "990 more offsets of orders", "the topic young", "broken")
	produceNumbered(t, bulkClient(c), "orders", 10, 1100) // other records at the same offsets
	takePoints(c, 1)
	contains(t, ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--as", "all", "--dry-run"), "--cluster")
	contains(t, ctl(c, 3, "backup", "safe-to-delete", "--stopped"), "990 offsets of orders", "young", namedPoint(t, notes))
	ctl(c, 0, "restore", "--topic", "orders", "--as", "all", "--point", namedPoint(t, notes))
	ctl(c, 0, "restore", "--topic", "young", "--point", namedPoint(t, notes))
	takePoints(c, 1)
	eventuallyCtl(c, c.Nodes[0], "backup", "safe-to-delete", "--stopped")
}

func TestMeant_AClientHasCreatedTheTopicInTheNewCluster(t *testing.T) {
	dir, old := lostCluster(t)
	c := startOn(t, dir)
	takePoints(c, 1)
	contains(t, ctl(c, 3, "restore", "--from", dir, "--topic", "orders"), "--cluster "+old)
	writeTopic(c, "orders", "stray")
	contains(t, ctl(c, 3, "restore", "--from", dir, "--topic", "orders", "--as", "old"), "--cluster "+old)
	contains(t, ctl(c, 0, "restore", "--topic", "orders", "--as", "old", "--dry-run"), "--cluster "+old)
	deleteTopic(c, "orders")
	contains(t, ctl(c, 3, "restore", "--from", dir, "--topic", "orders"), "--cluster "+old, "--cluster "+clusterID(c))
	contains(t, ctl(c, 0, "topic", "undelete", "orders", "--dry-run"), "--cluster "+old)
	contains(t, ctl(c, 3, "restore", "--topic", "orders"), "--cluster "+old)
	contains(t, ctl(c, 0, "restore", "--from", dir, "--dry-run"), "of cluster "+old, "--cluster "+clusterID(c))
	ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--cluster", old)
	produce(c, "orders", "c")
	takePoints(c, 1)
	ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--as", "copy") // the own topic continues the old one
	wantRecords(c, "copy", "0:a 1:b gap 0:c")

	deleteTopic(c, "orders")
	writeTopic(c, "orders", "stray")
	deleteTopic(c, "orders")
	contains(t, ctl(c, 3, "restore", "--from", dir, "--topic", "orders"), "--cluster "+old)
}

func TestMeant_ClustersThatShareAStoreGetTheirOwnTopics(t *testing.T) {
	dir := t.TempDir()
	one, other := startOn(t, dir), startOn(t, dir)
	writeTopic(one, "orders", "a")
	writeTopic(other, "orders", "x y")
	ctl(one, 0, "restore", "--from", dir, "--topic", "orders", "--as", "copy")
	wantRecords(one, "copy", "0:a")
	deleteTopic(one, "orders")
	ctl(one, 0, "restore", "--from", dir, "--topic", "orders")
	wantRecords(one, "orders", "0:a")
}

func TestMeant_TopicsWereDeletedBeforeTheLastPoint(t *testing.T) {
	dir := t.TempDir()
	old, c := startOn(t, dir), harness.Start(t, harness.Options{Nodes: 1})
	writeTopic(old, "orders", "a b")
	deleteTopic(old, "orders")
	takePoints(old, 1)
	contains(t, ctl(c, 3, "restore", "--from", dir), "has no topics", "--point ")
	writeTopic(old, "orders", "stray")
	contains(t, ctl(c, 0, "restore", "--from", dir, "--dry-run"), "--topic orders@deleted-")
	notes := ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--dry-run")
	ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--point", namedPoint(t, notes))
	wantRecords(c, "orders", "0:a 1:b")
}

func TestMeant_ATimeThatLiesAhead(t *testing.T) {
	dir, _ := lostCluster(t)
	c := startOn(t, dir)
	for _, at := range []time.Time{time.Now().AddDate(1, 0, 0), time.Now().Add(30 * time.Minute)} {
		contains(t, ctl(c, 3, "restore", "--at", at.Format(time.RFC3339)), "in the future", "year", "zone")
	}
	contains(t, ctl(c, 0, "restore", "--at", "now"), "after the last point", "Kafka Streams", "Flink", "Connect")
}

func TestMeant_SettingsKeepTheRecordsAndWork(t *testing.T) {
	dir := t.TempDir()
	old := startTiering(t, 3, dir)
	ctl(old, 0, "defaults", "alter", "--config", "retention.ms=-1")
	writeTopic(old, "orders", "a b", "min.insync.replicas=2")
	destroy(old)

	c := startOn(t, t.TempDir())
	ctl(c, 0, "defaults", "alter", "--config", "retention.ms=1000", "--yes")
	restore := func(code int, flags ...string) string {
		return ctl(c, code, append([]string{"restore", "--from", dir, "--topic", "orders"}, flags...)...)
	}
	contains(t, restore(0, "--replicas", "1"), "orders gets retention.ms=-1", "min.insync.replicas")
	contains(t, restore(0, "--as", "short", "--config", "retention.ms=2000"), "retention deletes records of short")
	awaitLogStart(c, "short", 2)
	wantRecords(c, "orders", "0:a 1:b")
	for _, topic := range []string{"orders", "short"} { // the second one waits for two more nodes
		ctl(c, 0, "topic", "alter", topic, "--config", "max.message.bytes=2000000")
	}
	contains(t, restore(3, "--as", "other", "--replicas", "1", "--config", "min.insync.replicas=2"), "majority")
}

// One range continues without its records. Another is still down, so the next point is partial.
func TestMeant_ARangeWasRecoveredBeforeTheLastPoint(t *testing.T) {
	dir := t.TempDir()
	old, c := startOn(t, dir), harness.Start(t, harness.Options{Nodes: 1})
	writeTopic(old, "orders", "a b")
	writeTopic(old, "other", "x")
	loseReplicas(old, "orders", "other")
	giveUp := func(topic string) {
		eventuallyCtl(old, old.Nodes[0], "range", "recover", topic+"/0", "--from", "n1", "--empty", "--accept-data-loss",
			"--confirm", topic+"/0")
	}
	giveUp("orders")
	ctl(old, 1, "backup", "now")
	ctl(c, 0, "restore", "--from", dir, "--topic", "orders")
	wantRecords(c, "orders", "0:a 1:b")

	giveUp("other")
	takePoints(old, 2)
	notes := ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--as", "again", "--dry-run")
	contains(t, notes, "2 offsets of orders")
	ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--as", "again", "--point", namedPoint(t, notes))
	wantRecords(c, "again", "0:a 1:b")
}

func TestMeant_ADefaultChangesWhileADeletedTopicWaits(t *testing.T) {
	c, s3 := startOnHeldS3(t)
	for _, topic := range []string{"orders", "witness"} {
		writeTopic(c, topic, "a b")
		ctl(c, 0, "seal", topic+"/0")
	}
	hold(t, s3, "PUT ")
	ctl(c, 0, "topic", "delete", "orders")
	ctl(c, 0, "defaults", "alter", "--config", "retention.ms=1000", "--yes")
	awaitLogStart(c, "witness", 2)
	ctl(c, 0, "topic", "undelete", "orders")
	wantRecords(c, "orders", "0:a 1:b")
	contains(t, ctl(c, 0, "topic", "describe", "orders"), "retention.ms=604800000")
}

// Another topic grows, so the sizes of the points don't show the loss.
func TestMeant_ATopicWasTrimmedBeforeTheLastPoint(t *testing.T) {
	c := startOn(t, t.TempDir())
	writeTopic(c, "orders", "a b")
	ctl(c, 0, "topic", "trim", "orders", "--before", "end", "--yes")
	writeTopic(c, "busy", "a b c d")
	contains(t, ctl(c, 0, "restore", "--topic", "orders", "--as", "copy", "--dry-run"), "2 offsets of orders")
}
