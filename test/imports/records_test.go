//go:build cluster

package imports

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

func TestRecords_FromApacheKafka(t *testing.T) {
	apache := external.StartApache(t, 3, "log.cleaner.backoff.ms=500", "log.retention.hours=720",
		"transaction.state.log.num.partitions=3", "offsets.topic.num.partitions=3")
	src := connect(t, apache.Seeds())
	c := importThroughKills(t, src, func(topic string) func() {
		found, err := src.admin.ListTopics(t.Context(), topic)
		must(t, err)
		restart, err := apache.Kill(found[topic].Partitions[0].Leader)
		must(t, err)
		return func() { must(t, restart()) }
	})
	c.ctl("topic describe plain", 0, "retention.ms=2592000000", "closed to producers") // the broker's value
}

func TestRecords_FromVtop(t *testing.T) {
	from := harness.Start(t, harness.Options{Nodes: 3})
	importThroughKills(t, connect(t, from.Bootstrap()), func(topic string) func() { return killHolder(from, topic) })
}

func killHolder(c *harness.Cluster, topic string) (restart func()) {
	n, _ := c.Holder(topic, 0)
	n.Kill()
	return func() {
		n.Start()
		n.WaitReady()
	}
}

// The import begins with logs that are compacted and trimmed, and follows them while leaders die on both sides. Each
// client then reads the same from both clusters.
func importThroughKills(t *testing.T, src *kafkaSide, killLeader func(topic string) (restart func())) *target {
	c, w := startTarget(t, 3), startWorkload(src)
	w.awaitMore()
	w.trimHalf()
	w.awaitCompaction()
	c.ctl("import start old --topics .* --from "+src.address(), 0, "6 topics with 18 ranges")
	for _, topic := range []string{"aborted", "compacted"} {
		w.awaitMore()
		restartSource, restartCopy := killLeader(topic), killHolder(c.Cluster, topic)
		w.awaitMore()
		restartCopy()
		restartSource()
		w.trimHalf()
	}
	c.ctlSoon("import status --wait", 0)
	c.ctl("import verify old", 0, "18 of 18 ranges") // under writes
	w.finish()
	c.ctl("import status old --wait", 0)
	for _, topic := range topics {
		if got, want := c.ends(topic), src.ends(topic); !slices.Equal(got, want) {
			t.Errorf("%s ends at %v, want %v", topic, got, want)
		}
	}
	c.awaitOffsets(c.starts, "trimmed", src.starts("trimmed")...)
	want := src.read()
	for name, read := range readers {
		compareLines(t, name+" at the source", read(src), want)
		compareLines(t, name+" in the copy", read(c.kafkaSide), want)
	}
	return c
}

// Segments with gaps are sealed, compacted, tiered, copied to a new node and backed up while the import runs. Another
// cluster restores them, and continues the import.
func TestRecords_SurviveRepairTieringAndRestore(t *testing.T) {
	src, store := connect(t, external.StartApache(t, 1, "log.cleaner.backoff.ms=500").Seeds()), t.TempDir()
	c, w := startTarget(t, 3, "--store", store, "--backup-interval", "3s"), startWorkload(src)
	w.awaitMore()
	w.trimHalf()
	w.awaitCompaction()
	start := "import start old --wait --topics .* --from " + src.address()
	c.ctl(start, 0)
	for _, topic := range []string{"aborted", "trimmed"} {
		c.ctl("topic alter "+topic+" --yes --config remote.storage.enable=true --config local.retention.ms=1 "+
			"--config segment.ms=1000", 0)
		c.ctlSoon("segment list "+topic+"/0", 0, "tiered")
	}
	end := c.ends("compacted")[0]
	c.Eventually(time.Minute, "compaction of the copy", func() error {
		done, err := c.CompactedTo("compacted", end)
		if err == nil && done.SavedBytes == 0 {
			err = errors.New("it has removed nothing")
		}
		return err
	})
	added := c.AddNode()
	added.Start()
	added.WaitReady()
	for _, topic := range topics {
		c.ctl("repair "+topic+"/0 --node n4 --replace n1", 0)
		c.LeadAt(topic, 0, added)
	}
	w.awaitMore()
	c.ctl("import verify old", 0)
	c.ctl("backup now", 0)
	w.awaitMore()

	restored := startTarget(t, 1, "--store", t.TempDir())
	restored.ctl("restore --from "+store, 0, "imported topics stay closed")
	restored.ctl("import status", 0, "no import is running", "not being copied: aborted,")
	refusesWrites(t, restored, "plain")
	w.finish()
	restored.ctl(start, 0, "continued: aborted,")
	c.ctl("import status --wait", 0)
	c.ctlSoon("scrub", 0) // segments that are being sealed count as unknown
	want := src.read()
	compareLines(t, "repaired and tiered", c.read(), want)
	compareLines(t, "restored", restored.read(), want)
	restored.ctl("import verify old", 0)
}
