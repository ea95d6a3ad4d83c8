//go:build cluster

package imports

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/oldkafka"
)

// writeLarge appends records of 10 KB to range 0.
func (k *kafkaSide) writeLarge(topic string, count int) {
	values := make([]string, count)
	for i := range values {
		values[i] = strings.Repeat("x", 5000)
	}
	k.write(topic, values...)
}

// mustReadFrom checks where a new member of a group begins. Like most clients, it would skip to the end after a loss.
func (k *kafkaSide) mustReadFrom(group, topic string, want int64) {
	k.t.Helper()
	client := k.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	defer client.Close()
	ctx, cancel := harness.WithLimit(k.t.Context(), 20*time.Second)
	defer cancel()
	if got := client.PollRecords(ctx, 1).Records(); len(got) == 0 {
		k.t.Errorf("group %s gets no record of %s, want offset %d", group, topic, want)
	} else if got[0].Offset != want {
		k.t.Errorf("group %s begins at offset %d of %s, want %d", group, got[0].Offset, topic, want)
	}
}

func (c *target) awaitStartAbove(topic string, offset int64) {
	c.T.Helper()
	c.Eventually(time.Minute, "retention of "+topic, func() error {
		if start := c.starts(topic)[0]; start <= offset {
			return fmt.Errorf("the log starts at %d, want more than %d", start, offset)
		}
		return nil
	})
}

// Kafka keeps its active segment beyond both limits of retention. vtop closes its segments at those limits.
func TestBacklog_OutlastsRetention(t *testing.T) {
	_, src := startOld(t, oldkafka.V36)
	c := startTarget(t, 1, "--store", t.TempDir())
	limits := map[string]string{"by-size": "retention.bytes=2000000", "by-time": "retention.ms=2000",
		"forced": "retention.bytes=2000000"}
	for topic, limit := range limits {
		src.create(topic, 1, limit)
		src.writeLarge(topic, 2000)
		src.commit(topic, 100, "billing")
	}
	src.create("unread", 1, "retention.bytes=2000000")
	src.writeLarge("unread", 2000)
	must(t, src.writeAt("by-time", 2*time.Hour)) // Kafka keeps the segment, as it does while producers write
	from := " --topics .* --from " + src.address()
	c.ctl("import plan"+from, 0, "by-size, by-time, forced and unread: the source keeps up to a segment more",
		"Other readers", "by-time: records have timestamps in the future")
	c.ctl("import start old --wait"+from, 0)
	c.ctlSoon("segment list by-time/0", 0, "sealed")
	c.ctl("import finish old --topics forced --force --yes", 0)
	c.ctl("import finish old", 0, "unread: the source keeps up to a segment more", "by-time: records have")
	for topic := range limits {
		c.writeLarge(topic, 600)
	}
	c.awaitStartAbove("unread", 1000)
	time.Sleep(5 * time.Second) // in which retention would delete the backlog
	c.ctl("topic describe by-size", 0, "retention spares what these groups have not read: billing")
	c.ctl("topic alter by-size --config retention.bytes=1 --dry-run", 0, "that may take a while")
	c.ctl("backup now", 0)
	c.ctl("restore --topic by-size --as restored --groups", 0)
	c.ctl("topic delete by-size", 0)
	time.Sleep(3 * time.Second)
	c.ctlSoon("topic undelete by-size", 0)
	for _, topic := range []string{"by-size", "by-time", "forced", "restored"} {
		c.mustReadFrom("billing", topic, 100)
		c.commit(topic, c.ends(topic)[0], "billing")
		c.awaitStartAbove(topic, 1999)
	}
}

// The group has read every record, but its offset is before the gap.
func TestBacklog_AGapIsNone(t *testing.T) {
	primary, c := startTarget(t, 1), startTarget(t, 1)
	primary.create("orders", 1)
	primary.write("orders", "a", "b")
	primary.commit("orders", 2, "billing")
	c.ctl("import start primary --wait --topics orders --from "+primary.address(), 0)
	c.ctl("import finish primary --force --yes", 0)
	c.ctl("topic alter orders --yes --config retention.ms=1 --config segment.ms=100", 0)
	c.awaitStartAbove("orders", 1)
}

// The group has committed the end of the copy, and no client commits an offset for the gap that follows.
func TestBacklog_ABackupKeepsTheGapOfAForcedCutOver(t *testing.T) {
	primary, store := startTarget(t, 1), t.TempDir()
	c := startTarget(t, 1, "--store", store)
	primary.create("orders", 1)
	primary.write("orders", "a", "b")
	primary.commit("orders", 2, "billing")
	c.ctl("import start primary --wait --topics orders --from "+primary.address(), 0)
	c.ctl("import finish primary --force --yes", 0)
	next := c.ends("orders")[0]
	c.write("orders", "1", "2", "3", "4", "5")
	c.ctl("backup now", 0)

	restored := startTarget(t, 1, "--store", t.TempDir())
	restored.ctl("restore --from "+store, 0)
	c.ctl("topic delete orders", 0)
	c.ctl("backup now", 0)
	c.ctlSoon("topic undelete orders", 0)
	for _, cluster := range []*target{restored, c} {
		must(t, cluster.trim("orders", 0, next))
		cluster.mustReadFrom("billing", "orders", next)
	}
}
