//go:build cluster

package backup

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// tiered has the settings of a topic whose segments of 1 MiB leave the disks as soon as they can.
func tiered(more ...string) []string {
	return append([]string{"remote.storage.enable=true", "local.retention.ms=0", "segment.bytes=1048576"}, more...)
}

// smallBatches makes segments that are close to their limit.
var smallBatches = kgo.ProducerBatchMaxBytes(100_000)

// segments returns the segments of range 0 that only the store has, and those of the leader.
func segments(c *harness.Cluster, topic string) (inStore, onDisk []adminapi.Segment) {
	var all []adminapi.Segment
	c.Running()[0].CtlJSON(&all, "segment", "list", topic+"/0")
	n := slices.IndexFunc(all, func(s adminapi.Segment) bool { return s.State != "tiered" })
	return all[:n], all[n:]
}

// awaitTier waits until range 0 has only its open segment on the leader's disk.
func awaitTier(c *harness.Cluster, topic string) (inStore []adminapi.Segment) {
	c.T.Helper()
	c.Eventually(limit, "the sealed segments of "+topic+" are tiered", func() error {
		var onDisk []adminapi.Segment
		if inStore, onDisk = segments(c, topic); len(inStore) == 0 || len(onDisk) > 1 {
			return fmt.Errorf("%d segments are tiered, and %d on the disk", len(inStore), len(onDisk))
		}
		return nil
	})
	return inStore
}

func listOffset(c *harness.Cluster, cl *kgo.Client, topic string, timestamp int64) (offset int64) {
	c.T.Helper()
	c.Eventually(limit, "ListOffsets", func() error {
		req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
		p.Timestamp = timestamp
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
		resp, err := req.RequestWith(c.T.Context(), cl)
		if err != nil {
			return err
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return offset
}

// replace starts a node whose disk is empty, and waits until it has its replicas of a topic again.
func replace(c *harness.Cluster, n *harness.Node, topic string) {
	c.T.Helper()
	other := c.Running()[0]
	n.Start()
	c.Eventually(limit, "the empty node is admitted", func() error {
		if _, stderr, code := other.Ctl("node", "replace", n.Name, n.Name); code != 0 {
			return errors.New(stderr)
		}
		return nil
	})
	c.WaitInSync(topic, limit)
}

func awaitProblem(c *harness.Cluster, kind, text string) {
	c.T.Helper()
	c.Eventually(limit, "status reports "+kind, func() error {
		status, err := c.Status()
		if err == nil && !slices.ContainsFunc(status.Problems, func(p adminapi.Problem) bool {
			return p.Kind == kind && strings.Contains(p.Message, text)
		}) {
			err = fmt.Errorf("the problems are %+v", status.Problems)
		}
		return err
	})
}

// Clients see one log. KAFKA-15351: its start survives a failover. KAFKA-20609: records dated 2100 leave the disks.
func TestTier_ClientsSeeOneLog(t *testing.T) {
	t.Parallel()
	s := seaweed(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: s.flags("--backup-interval", "1s")})
	createTopic(c, "old", 1, tiered("message.timestamp.after.max.ms=9000000000000")...)
	cl := client(c, plainBatches, smallBatches)
	acked := produce(t, cl, "old", 150)
	future := &kgo.Record{Topic: "old", Timestamp: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)}
	must(cl.ProduceSync(t.Context(), future).First())
	acked = slices.Concat(acked, lines([]*kgo.Record{future}), produce(t, cl, "old", 300))
	inStore := awaitTier(c, "old")
	local := inStore[len(inStore)-1].End

	leader, _ := c.Holder("old", 0)
	leader.Kill()
	must(0, os.RemoveAll(leader.Dir))
	for timestamp, want := range map[int64]int64{-2: 0, -4: local, -5: local - 1, -6: local, 0: 0, -3: future.Offset,
		future.Timestamp.UnixMilli(): future.Offset, future.Timestamp.UnixMilli() + 1: -1} {
		if got := listOffset(c, cl, "old", timestamp); got != want {
			t.Errorf("ListOffsets %d gives %d, want %d", timestamp, got, want)
		}
	}
	checkRecords(c, "old", acked)

	replace(c, leader, "old")
	for _, file := range must(filepath.Glob(filepath.Join(c.RangeDir("old", 0, leader), "*.log"))) {
		if filepath.Base(file) < fmt.Sprintf("%020d", local) {
			t.Errorf("the repair has copied the tiered segment %s", file)
		}
	}
	ctl(c, "topic", "trim", "old/0", "--before", "120")
	checkRecords(c, "old", acked[120:])
	ctl(c, "backup", "now")
	contains(t, ctl(c, "drill", "restore", "--store-credentials", s.credentials, "--dir", t.TempDir()), "tiered")

	contains(t, ctlExit(c, 2, "topic", "alter", "old", "--config", "cleanup.policy=compact"), "cannot be tiered")
	off := []string{"topic", "alter", "old", "--config", "remote.storage.enable=false"}
	contains(t, ctlExit(c, 2, off...), "remote.log.delete.on.disable")
	ctl(c, append(off, "--config", "remote.log.delete.on.disable=true")...)
	c.Eventually(limit, "the tier is deleted", func() error {
		if start := listOffset(c, cl, "old", -2); start != local {
			return fmt.Errorf("the log starts at %d, want %d", start, local)
		}
		return nil
	})
}

// KAFKA-20732: a new leader counts each segment once, and retention.bytes includes the tier.
func TestTier_RetentionCountsEachSegmentOnce(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: s.flags("--backup-interval", "1s", "--backup-keep", "4s")})
	createTopic(c, "sized", 1, tiered("retention.bytes=5000000")...)
	cl := client(c, plainBatches, smallBatches)
	acked := produce(t, cl, "sized", 450)
	for turn := range 4 {
		c.LeadAt("sized", 0, c.Nodes[turn%3])
		ctl(c, "backup", "now")
	}
	awaitTier(c, "sized")
	checkRecords(c, "sized", acked)
	produce(t, cl, "sized", 450)
	c.Eventually(limit, "retention deletes tiered segments, and the sweep their objects", func() error {
		if kept := 901 - listOffset(c, cl, "sized", -2); kept < 490 {
			t.Fatalf("%d records of 10 kB are left, with retention.bytes=5000000", kept)
		} else if kept > 610 {
			return fmt.Errorf("%d records are left", kept)
		}
		if first := must(filepath.Glob(s.url + "/*/segments/*/0/00000000000000000000-*")); len(first) > 0 {
			return fmt.Errorf("%s is left", first[0])
		}
		return s.leftovers(t)
	})
}

// A store that is down or has lost an object stops neither writes nor local reads, and no record is skipped.
func TestTier_StoreFails(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s")})
	createTopic(c, "old", 1, tiered()...)
	cl := client(c, plainBatches, smallBatches)
	acked := produce(t, cl, "old", 350)
	inStore := awaitTier(c, "old")

	s.refuse(func(*http.Request) bool { return true })
	reader := client(c, kgo.ConsumeTopics("old"), kgo.KeepRetryableFetchErrors())
	ctx, cancel := contextOf(t)
	defer cancel()
	if got := reader.PollFetches(ctx); !errors.Is(got.Err(), kerr.KafkaStorageError) || got.NumRecords() > 0 {
		t.Fatalf("got %d records and %v, want KAFKA_STORAGE_ERROR", got.NumRecords(), got.Err())
	}
	acked = append(acked, produce(t, cl, "old", 200)...)
	tail := client(c, kgo.ConsumeTopics("old"), kgo.ConsumeResetOffset(kgo.NewOffset().At(350)))
	if got := tail.PollRecords(ctx, 1).Records(); !slices.Equal(lines(got), acked[350:351]) {
		t.Fatalf("a local read gives %q", lines(got))
	}
	awaitProblem(c, "tier_unreadable", "503")

	s.refuse(func(r *http.Request) bool { return r.Method != http.MethodDelete })
	must(0, s.Delete(ctx, inStore[1].File))
	s.heal()
	awaitProblem(c, "tier_unreadable", inStore[1].File)
	var got []*kgo.Record
	for failed := false; !failed || len(got) < int(inStore[0].End); {
		fetches := reader.PollFetches(ctx)
		got, failed = append(got, fetches.Records()...), fetches.Err() != nil
		must(0, ctx.Err())
	}
	if !slices.Equal(lines(got), acked[:inStore[0].End]) {
		t.Fatalf("got %d records, want the %d before the lost object", len(got), inStore[0].End)
	}
	ctl(c, "backup", "now")
	listed := strings.Split(strings.TrimSpace(ctl(c, "backup", "list")), "\n")
	last := strings.Fields(listed[len(listed)-1]) // its name and its time
	contains(t, ctl(c, "restore", "--topic", "old", "--as", "copy", "--at", last[1], "--dry-run"), inStore[1].File,
		last[0])
	ctl(c, "topic", "trim", "old/0", "--before", fmt.Sprint(inStore[1].End))
	checkRecords(c, "old", acked[inStore[1].End:])
}

// An upload that the store has damaged never replaces the disks.
func TestTier_ReadsObjectsBackFirst(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "old", 1, "segment.bytes=1048576")
	acked := produce(t, client(c, plainBatches, smallBatches), "old", 250)
	ctl(c, "seal", "old/0")
	ctl(c, "backup", "now")
	s.damage(must(c.TopicID("old")))
	must(kadm.NewClient(client(c)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.bytes", Value: new("0")}}, "old"))
	awaitTier(c, "old")
	checkRecords(c, "old", acked)
}

// Transfers in a tiered ledger survive the loss of all disks. They serve before their objects are copied, also from a
// point that was taken before the copy. After the copy, the cluster needs nothing of its ancestors.
func TestTier_RestoresWithoutCopyingFirst(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	start := func(nodes int) *harness.Cluster {
		return harness.Start(t, harness.Options{Nodes: nodes, Flags: s.flags("--backup-interval", "1s")})
	}
	c := start(3)
	createTopic(c, "balances", 2, "cleanup.policy=compact")
	createTopic(c, "ledger", accounts, tiered("segment.ms=500")...)
	staff := runBank(t, c, 6)
	awaitTier(c, "ledger")
	ancestors, point := []string{}, adminapi.Point{}
	first := fmt.Sprintf("/%s/0/%020d-", must(c.TopicID("ledger")), 0)
	for _, nodes := range []int{1, 3} {
		ctl(c, "backup", "now")
		b := backups(c)
		if ancestors = append(ancestors, b.ClusterID); point.Name == "" {
			point = b.Points[len(b.Points)-1]
		}
		destroy(c)

		s.refuse(func(r *http.Request) bool {
			return r.Method == http.MethodPut && strings.Contains(r.URL.Path, first)
		})
		c = start(nodes)
		contains(t, ctl(c, "restore", "--from", s.url, "--cluster", b.ClusterID), "tiered records")
		checkBank(t, c, point, staff)
		contains(t, ctl(c, "store", "status"), "keep "+b.ClusterID)
	}
	s.heal()
	awaitCopy(c)
	for _, id := range ancestors {
		for _, object := range must(s.List(t.Context(), id)) {
			must(0, s.Delete(t.Context(), object.Key))
		}
	}
	for _, n := range c.Nodes { // so that no cache answers
		n.Kill()
		n.Start()
	}
	c.WaitReady()
	checkBank(t, c, point, staff)
	contains(t, ctl(c, "backup", "verify", "--deep", "--store-credentials", s.credentials), ": 0 broken")
}

// A directory whose volume is not mounted looks like an empty store. It must not get the only copy of any record.
func TestTier_StopsAtAnEmptyStore(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "old", 1, "segment.bytes=1048576")
	acked := produce(t, client(c, plainBatches, smallBatches), "old", 250)
	ctl(c, "seal", "old/0")
	ctl(c, "backup", "now")
	must(0, os.Rename(filepath.Join(s.url, backups(c).ClusterID), filepath.Join(t.TempDir(), "volume")))
	ctl(c, "topic", "alter", "old", "--config", "remote.storage.enable=true", "--config", "local.retention.ms=0")
	contains(t, ctlExit(c, 1, "backup", "now"), "mounted")
	awaitProblem(c, "tiering_stuck", "not found")
	if inStore, _ := segments(c, "old"); len(inStore) > 0 {
		t.Fatalf("%d segments are tiered", len(inStore))
	}
	ctl(c, "store", "claim")
	ctl(c, "backup", "now")
	awaitTier(c, "old")
	checkRecords(c, "old", acked)
}

// A restored topic gets a lost object once that is back in the backup.
func TestTier_RestoreWaitsForALostObject(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s")})
	createTopic(c, "old", 1, tiered()...)
	acked := produce(t, client(c, plainBatches, smallBatches), "old", 250)
	ctl(c, "seal", "old/0")
	key := awaitTier(c, "old")[1].File
	ctl(c, "backup", "now")
	object, aside := filepath.Join(s.url, key), filepath.Join(t.TempDir(), "object")
	must(0, os.Rename(object, aside))
	contains(t, ctl(c, "restore", "--topic", "old", "--as", "copy"), "cannot be read")
	awaitProblem(c, "tiering_stuck", key)
	must(0, os.Rename(aside, object))
	awaitCopy(c)
	checkRecords(c, "copy", acked)
}

// The only replica of a range is lost. Its tier stays, and a consumer reaches the end of the range.
func TestTier_OutlivesAllReplicas(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeAt(t, t.TempDir()).flags("--backup-interval", "1s")})
	createTopic(c, "old", 1, tiered()...)
	acked, n := produce(t, client(c, plainBatches, smallBatches), "old", 250), c.Nodes[0]
	ctl(c, "seal", "old/0")
	awaitTier(c, "old")
	produce(t, client(c), "old", 5)
	dir := c.RangeDir("old", 0, n)
	n.Stop(limit)
	must(0, os.RemoveAll(dir))
	n.Start()
	c.Eventually(limit, "the range continues empty", func() error {
		if _, stderr, code := n.Ctl("range", "recover", "old/0", "--from", n.Name, "--empty", "--accept-data-loss",
			"--confirm", "old/0"); code != 0 {
			return errors.New(stderr)
		}
		return nil
	})
	c.WaitInSync("old", limit)
	checkKcat(t, c, acked)
	checkRecords(c, "old", acked)
}

// checkKcat reads the topic "old" until librdkafka sees its end.
func checkKcat(t *testing.T, c *harness.Cluster, acked []string) {
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Log("kcat is not installed: the end of the range is not checked")
		return
	}
	out := must(exec.CommandContext(t.Context(), "timeout", "60", "kcat", "-b", c.Bootstrap()[0], "-C", "-t", "old", "-e",
		"-q", "-f", "%o %T %k %S\\n").Output())
	if got := strings.Split(strings.TrimSpace(string(out)), "\n"); !slices.Equal(got, acked) {
		t.Errorf("kcat has read %d records, want the %d tiered ones", len(got), len(acked))
	}
}

// The last backup of a topic replaces an object that was damaged in the store.
func TestUndelete_AfterDamageInTheStore(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "orders", 1, "segment.bytes=1048576")
	acked := produce(t, client(c, plainBatches, smallBatches), "orders", 250)
	ctl(c, "backup", "now")
	s.damage(must(c.TopicID("orders")))
	ctl(c, "topic", "delete", "orders")
	ctl(c, "topic", "undelete", "orders")
	checkRecords(c, "orders", acked)
}

// damage changes the last byte of each object of a topic's first range, in a directory.
func (s store) damage(topicID string) {
	for _, object := range must(filepath.Glob(s.url + "/*/segments/" + topicID + "/0/*")) {
		data := must(os.ReadFile(object))
		data[len(data)-1]++
		must(0, os.WriteFile(object, data, 0o600))
	}
}

func awaitCopy(c *harness.Cluster) {
	c.T.Helper()
	c.Eventually(limit, "the copy of the tiered objects ends", func() error {
		if b := backups(c); b.Borrowed != nil {
			return fmt.Errorf("%+v", b.Borrowed)
		}
		return nil
	})
}
