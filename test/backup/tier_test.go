//go:build cluster

package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// numbered is the size of a record of produceNumbered.
const numbered = 10_000

// bulkClient writes batches that are not compressed, and make segments that are close to their limit.
func bulkClient(c *harness.Cluster) *kgo.Client {
	return client(c, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(100_000))
}

// produceNumbered writes records to range 0, whose keys and timestamps are the numbers from `from` to before `to`.
func produceNumbered(t testing.TB, cl *kgo.Client, topic string, from, to int64) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: make([]byte, numbered),
			Timestamp: timeOf(i)})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatalf("write the records %d to %d: %v", from, to-1, err)
	}
}

var firstTime = time.Now().Add(-time.Hour).Truncate(time.Second)

func timeOf(number int64) time.Time { return firstTime.Add(time.Duration(number) * time.Millisecond) }

func wantNumbered(t testing.TB, records []*kgo.Record, from, to int64) {
	t.Helper()
	for i, r := range records {
		if want := from + int64(i); r.Offset != want || string(r.Key) != fmt.Sprint(want) || len(r.Value) != numbered {
			t.Fatalf("record %d has the offset %d and the key %q", want, r.Offset, r.Key)
		}
	}
	if int64(len(records)) != to-from {
		t.Fatalf("got %d records, want those from %d to before %d", len(records), from, to)
	}
}

// segments returns the segments of range 0 that only the store has, and those of the leader.
func segments(c *harness.Cluster, topic string) (inStore, onDisk []adminapi.Segment) {
	var all []adminapi.Segment
	c.Eventually(limit, "the segments", func() error { return c.Running()[0].Get("/v1/segments/"+topic+"/0", &all) })
	n := slices.IndexFunc(all, func(s adminapi.Segment) bool { return s.State != adminapi.SegmentTiered })
	return all[:n], all[n:]
}

// awaitTier seals range 0, and waits until all its records are tiered.
func awaitTier(c *harness.Cluster, topic string) (inStore []adminapi.Segment) {
	c.T.Helper()
	ctl(c, 0, "seal", topic+"/0")
	ctl(c, 0, "backup", "now")
	c.Eventually(limit, "the segments of "+topic+" are tiered", func() error {
		var onDisk []adminapi.Segment
		inStore, onDisk = segments(c, topic)
		return unless(len(inStore) > 0 && len(onDisk) == 1, fmt.Sprintf("%d segments are on the disk", len(onDisk)))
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

// eventuallyCtl runs vtopctl until it succeeds.
func eventuallyCtl(c *harness.Cluster, n *harness.Node, args ...string) {
	c.T.Helper()
	c.Eventually(limit, strings.Join(args, " "), func() error {
		_, stderr, code := n.Ctl(args...)
		return unless(code == 0, stderr)
	})
}

// wipe replaces a node by one with an empty disk, and waits until that has its replicas of a topic.
func wipe(c *harness.Cluster, n *harness.Node, topic string) {
	c.T.Helper()
	n.Kill()
	must(0, os.RemoveAll(n.Dir))
	other := c.Running()[0]
	n.Start()
	eventuallyCtl(c, other, "node", "replace", n.Name, n.Name)
	c.WaitInSync(topic, limit)
}

// awaitStatus waits until vtopctl status prints all the texts.
func awaitStatus(c *harness.Cluster, parts ...string) {
	c.T.Helper()
	c.Eventually(limit, fmt.Sprintf("the status has %q", parts), func() error {
		stdout, _, _ := c.Running()[0].Ctl("status", "--all")
		text := strings.Join(strings.Fields(stdout), " ")
		return unless(!slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }), text)
	})
}

func startTiering(t *testing.T, nodes int, url string, flags ...string) *harness.Cluster {
	return harness.Start(t, harness.Options{Nodes: nodes,
		Flags: storeFlags(t, url, append([]string{"--backup-interval", "1s"}, flags...)...)})
}

// KAFKA-15351: the log start survives a failover. KAFKA-20609: records dated 2100 leave the disks.
func TestTier_ClientsSeeOneLog(t *testing.T) {
	t.Parallel()
	url, _ := seaweed(t)
	c := startTiering(t, 3, url)
	createTopic(c, "old", 1, tiered("message.timestamp.after.max.ms=9000000000000")...)
	cl, future := bulkClient(c), time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	produceNumbered(t, cl, "old", 0, 150)
	must(cl.ProduceSync(t.Context(),
		&kgo.Record{Topic: "old", Key: []byte("150"), Value: make([]byte, numbered), Timestamp: future}).First())
	produceNumbered(t, cl, "old", 151, 450)
	awaitTier(c, "old")
	produceNumbered(t, cl, "old", 450, 460)

	leader, _ := c.Holder("old", 0)
	wipe(c, leader, "old")
	for timestamp, want := range map[int64]int64{-2: 0, -4: 450, -5: 449, -6: 450, 0: 0, timeOf(120).UnixMilli(): 120,
		-3: 150, future.UnixMilli(): 150, future.UnixMilli() + 1: -1} {
		if got := listOffset(c, cl, "old", timestamp); got != want {
			t.Errorf("ListOffsets %d gives %d, want %d", timestamp, got, want)
		}
	}
	for _, file := range must(filepath.Glob(filepath.Join(c.RangeDir("old", 0, leader), "*.log"))) {
		if harness.SegmentBase(file) < 450 {
			t.Errorf("the repair has copied the tiered segment %s", file)
		}
	}
	c.LeadAt("old", 0, leader)
	wantNumbered(t, readAll(c, "old"), 0, 460)
	contains(t, ctl(c, 0, "topic", "describe", "old"), "460 records", "another 4.3 MiB are only in the store")
	for name, least := range map[string]float64{"store": 450 * numbered, "local": 10 * numbered} {
		if got := must(leader.Metric("vtop_tier_" + name + `_bytes{topic="old"}`)); got < least || got > 1.1*least {
			t.Errorf("the metrics have %.0f %s bytes, want about %.0f", got, name, least)
		}
	}
	ctl(c, 0, "topic", "trim", "old/0", "--before", "120", "--yes")
	wantNumbered(t, readAll(c, "old"), 120, 460)
	ctl(c, 0, "backup", "now")
	contains(t, ctl(c, 0, "drill", "restore", "--store-credentials", privateFile(t, credentialsText(keySecret)), "--dir",
		t.TempDir()), "tiered records were not read")
}

// Tiered records are neither compacted nor deleted by accident. TestTopicSettings_Conflicts has the other refusals.
func TestTier_Settings(t *testing.T) {
	t.Parallel()
	plain := harness.Start(t, harness.Options{Nodes: 1})
	contains(t, ctl(plain, 2, "defaults", "alter", "--config", "remote.storage.enable=true"), "has no store")

	c := startTiering(t, 1, t.TempDir())
	contains(t, ctl(c, 0, "topic", "create", "forgot", "--config", "local.retention.ms=1h"),
		"warning: local.retention.ms has no effect without remote.storage.enable=true")
	contains(t, ctl(c, 0, "status"), "forgot cannot work: local.retention.ms has no effect")
	createTopic(c, "old", 1, tiered()...)
	cl := bulkClient(c)
	produceNumbered(t, cl, "old", 0, 150)
	awaitTier(c, "old")
	produceNumbered(t, cl, "old", 150, 160)
	contains(t, ctl(c, 2, "topic", "alter", "old", "--config", "cleanup.policy=compact", "--yes"), "cannot be tiered")
	contains(t, ctl(c, 2, "defaults", "alter", "--config", "cleanup.policy=compact", "--yes"), "topic old")
	altered := must(kadm.NewClient(cl).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}}, "old"))
	if !errors.Is(altered[0].Err, kerr.InvalidConfig) {
		t.Errorf("turning tiering off gives %v, want INVALID_CONFIG", altered[0].Err)
	}
	off := []string{"topic", "alter", "old", "--config", "remote.storage.enable=false", "--config",
		"remote.log.delete.on.disable=true", "--yes"}
	contains(t, ctl(c, 0, off...), "permanently deletes 150 records")
	c.Eventually(limit, "the tier is deleted", func() error { return unless(listOffset(c, cl, "old", -2) > 0, "no") })
	wantNumbered(t, readAll(c, "old"), 150, 160)
}

// KAFKA-20732: a new leader counts each segment once, and retention.bytes includes the tier.
func TestTier_RetentionCountsEachSegmentOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, s := startTiering(t, 3, dir, "--backup-keep", "4s"), openStore(t, dir, 0)
	createTopic(c, "sized", 1, tiered("retention.bytes=5000000")...)
	cl := bulkClient(c)
	produceNumbered(t, cl, "sized", 0, 450)
	for turn := range 4 {
		c.LeadAt("sized", 0, c.Nodes[turn%3])
		awaitPoint(c)
	}
	awaitTier(c, "sized")
	wantNumbered(t, readAll(c, "sized"), 0, 450)
	produceNumbered(t, cl, "sized", 450, 900)
	c.Eventually(limit, "retention deletes tiered segments, and a sweep their objects", func() error {
		kept := 900 - listOffset(c, cl, "sized", -2)
		if kept < 490 {
			t.Fatalf("%d records of 10 kB are left, with retention.bytes=5000000", kept)
		}
		return errors.Join(unless(kept <= 610 && len(s.keys("/00000000000000000000-")) == 0, fmt.Sprint(kept, " are left")),
			s.leftovers())
	})
}

// A store that is down stops neither writes nor local reads, and the status says how long the disk will last. Once the
// disk is full, tiering still frees it.
func TestTier_TheStoreIsDown(t *testing.T) {
	t.Parallel()
	s3, disk := faultys3.Start(t), harness.NewMemoryDisk(t, 128<<20)
	c := harness.Start(t, harness.Options{Nodes: 1, Dir: func(int) string { return filepath.Join(disk.Dir, "data") },
		Flags: storeFlags(t, s3.URL, "--backup-interval", "1s", "--disk-reserve", "16MiB")})
	createTopic(c, "old", 1, tiered()...)
	cl := bulkClient(c)
	produceNumbered(t, cl, "old", 0, 350)
	awaitTier(c, "old")

	s3.Inject(faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown"))
	ctx, cancel := context.WithTimeout(t.Context(), 3*limit)
	defer cancel()
	reader := client(c, kgo.ConsumeTopics("old"), kgo.KeepRetryableFetchErrors())
	if got := reader.PollFetches(ctx); !errors.Is(got.Err(), kerr.KafkaStorageError) || got.NumRecords() > 0 {
		t.Fatalf("got %d records and %v, want KAFKA_STORAGE_ERROR", got.NumRecords(), got.Err())
	}
	produceNumbered(t, cl, "old", 350, 600)
	tail := client(c, kgo.ConsumeTopics("old"), kgo.ConsumeResetOffset(kgo.NewOffset().At(350)))
	wantNumbered(t, tail.PollRecords(ctx, 1).Records(), 350, 351)
	awaitStatus(c, "tiered records of old/0 cannot be read", "cannot leave the disks", "503")
	contains(t, ctl(c, 1, "topic", "trim", "old", "--before", "-2h", "--dry-run"), "cannot read the tiered records")
	produceNumbered(t, cl, "old", 600, 1000)
	awaitStatus(c, "disk will be full in about")

	const all = 15_000
	written := make(chan struct{})
	go func() {
		defer close(written)
		produceNumbered(t, cl, "old", 1000, all)
	}()
	awaitStatus(c, "this node's disk is full")
	s3.Inject(faultys3.None)
	<-written
	var got []*kgo.Record
	for len(got) < all && ctx.Err() == nil {
		got = append(got, reader.PollFetches(ctx).Records()...)
	}
	wantNumbered(t, got, 0, all)
}

// Transfers in a tiered ledger survive the loss of all disks. They serve before their objects are copied, also from a
// point that was taken before the copy. After the copy, the cluster needs nothing of its ancestors (kafka-backup#127).
func TestTier_RestoresWithoutCopyingFirst(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	c, s := startTiering(t, 3, s3.URL), openStore(t, s3.HealthyURL, 0)
	staff, stop := openBank(c, tiered()...)
	c.Eventually(limit, "two tiered segments", func() error {
		inStore, _ := segments(c, "ledger")
		return unless(len(inStore) > 1, "too few")
	})
	awaitPoint(c)
	first := fmt.Sprintf("PUT .*/%s/0/%020d-", must(c.TopicID("ledger")), 0)
	destroy(c)
	stop()
	last := s.lastCompleteKey()
	at, ancestors := time.UnixMilli(last.At), []string{}
	s3.Inject(faultys3.On(first, faultys3.Refuse(http.StatusForbidden, "AccessDenied")))
	for _, nodes := range []int{1, 3} {
		c, ancestors = startTiering(t, nodes, s3.URL), append(ancestors, last.Cluster.String())
		contains(t, ctl(c, 0, "restore", "--cluster", last.Cluster.String()), "tiered records are read from the backup")
		must(0, booksOf(c, staff).check(at, staff))
		awaitStatus(c, "keep the restored backup", "cannot be copied")
		if awaitPoint(c); nodes == 1 {
			destroy(c)
			last = s.lastCompleteKey()
		}
	}
	s3.Inject(faultys3.None)
	c.Eventually(limit, "the copy ends", func() error {
		status, err := c.Status()
		return errors.Join(err, unless(err != nil || len(status.Tiering) == 0, "it has not"))
	})
	for _, key := range slices.Concat(s.keys(ancestors[0]+"/"), s.keys(ancestors[1]+"/")) {
		must(0, s.Delete(t.Context(), key))
	}
	for _, n := range c.Nodes { // so that no cache answers
		n.Kill()
		n.Start()
	}
	c.WaitReady()
	if must(0, booksOf(c, staff).check(at, staff)); len(s.verify().Problems) > 0 {
		t.Errorf("the points have the problems %v", s.verify().Problems)
	}
}

func (s store) lastCompleteKey() archive.PointKey {
	keys := slices.DeleteFunc(s.points(), func(k archive.PointKey) bool { return k.Partial })
	return keys[len(keys)-1]
}

// The only replica of a range is lost. Its tier stays, and consumers reach the end of the range.
func TestTier_OutlivesAllReplicas(t *testing.T) {
	t.Parallel()
	c := startTiering(t, 1, t.TempDir())
	createTopic(c, "old", 1, tiered()...)
	cl, n := bulkClient(c), c.Nodes[0]
	produceNumbered(t, cl, "old", 0, 250)
	awaitTier(c, "old")
	produceNumbered(t, cl, "old", 250, 255)
	dir := c.RangeDir("old", 0, n)
	n.Stop(limit)
	must(0, os.RemoveAll(dir))
	n.Start()
	eventuallyCtl(c, n, "range", "recover", "old/0", "--from", n.Name, "--empty", "--accept-data-loss", "--confirm",
		"old/0")
	c.WaitInSync("old", limit)
	if got := kcat(c, "", "-C", "-t", "old", "-e", "-f", "%o "); len(got) != 250 {
		t.Errorf("librdkafka reads %d records, want the 250 tiered ones", len(got))
	}
	ctl(c, 0, "seal", "old/0") // nothing is in the catalogue, and nothing is left to seal
	produce(c, "old", "later")
	awaitTier(c, "old")
	got := readAll(c, "old")
	if wantNumbered(t, got[:len(got)-1], 0, 250); got[250].Offset <= 255 {
		t.Errorf("the next record has offset %d, want a gap from 255 on", got[250].Offset)
	}
}
