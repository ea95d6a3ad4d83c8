//go:build cluster

package upgrade

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/gaps"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Release 0.3 stores the settings for tiering without effect. They take effect when the upgrade is finalized,
// which says so. The release's segments are then read from the store.
func TestStored_IsTieredAfterTheUpgrade(t *testing.T) {
	c, dir := startRelease(t, release.LastWithout(feature.Tiering), harness.Options{}), t.TempDir()
	c.createTopic("old", 1, 3, "remote.storage.enable=true", "local.retention.ms=0")
	c.produce("old", 0, 300, 1000, kgo.NoCompression())
	c.MustCtl("seal", "old/0")
	before := c.MustCtl("topic", "consume", "old")
	c.stopAll()
	for _, n := range c.Nodes {
		n.Bare = append(n.Args(), "--store", dir)
	}
	c.startAll("")
	c.requireHealthy()
	for _, step := range [][2]string{
		{"status", "tiering of old cannot work: tiering needs feature level 8"},
		{"upgrade status", "will be tiered: old"},
		{"upgrade finalize --dry-run", "will be tiered: old"},
		{"upgrade finalize", "will be tiered: old"},
	} {
		if got := strings.Join(strings.Fields(c.MustCtl(strings.Fields(step[0])...)), " "); !strings.Contains(got, step[1]) {
			t.Errorf("vtopctl %s prints %q, want %q in it", step[0], got, step[1])
		}
	}
	c.waitUntilTiered("old", 1)
	if after := c.MustCtl("topic", "consume", "old"); after != before || len(before) < 300_000 {
		t.Errorf("a consumer prints %d bytes that differ from the earlier %d", len(after), len(before))
	}
}

// A release tiers records and takes a backup. This build must serve those records from the release's disks and store,
// and add to both. A new cluster must restore the store as the release has left it.
func TestStored_BackupAndTiersOfARelease(t *testing.T) {
	for _, r := range release.Tested() {
		if !r.Has(feature.Tiering) {
			continue
		}
		t.Run(r.String(), func(t *testing.T) {
			store, untouched, key := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "backup.key")
			if err := os.WriteFile(key, []byte(harness.GossipKey), 0o600); err != nil {
				t.Fatal(err)
			}
			c := startRelease(t, r, harness.Options{Flags: []string{"--store", store, "--backup-key-file", key}})
			c.writeDataSet()
			c.createTopic("tiered", 1, 3, "remote.storage.enable=true", "local.retention.ms=0")
			c.tierSegment("tiered", 1)
			c.produce("tiered", 0, 20, 100, kgo.ZstdCompression())
			c.MustCtl("backup", "now")
			before, contents := c.ask(), c.restorable()
			c.stopAll()
			c.must(os.CopyFS(untouched, os.DirFS(store)))

			c.startAll("")
			c.requireAnswers(before)
			c.requireHealthy()
			c.tierSegment("tiered", 2)
			c.MustCtl("backup", "verify", "--deep")
			c.requireBackedUp(store)
			c.killAll()

			c.Cluster = harness.Start(t, harness.Options{Nodes: 3,
				Flags: []string{"--store", t.TempDir(), "--backup-key-file", key}})
			c.MustCtl("restore", "--from", untouched)
			restored := c.restorable()
			for _, fact := range slices.Sorted(maps.Keys(contents)) {
				if restored[fact] != contents[fact] {
					t.Errorf("%s: restored %q, but release %s had %q", fact, restored[fact], r, contents[fact])
				}
			}
		})
	}
}

// restorable returns the answers that a restore keeps. They name topics without their ids.
func (c *storedCluster) restorable() answers {
	client, ctx := c.connect()
	admin, found := kadm.NewClient(client), answers{}
	c.must(found.addQuotas(ctx, admin))
	c.must(c.addUsers(ctx, found, admin))
	starts, err := admin.ListStartOffsets(ctx, "tiered", "orders", "trimmed", "compacted", "single")
	c.must(err)
	ends, err := admin.ListEndOffsets(ctx)
	c.must(err)
	offsets, err := admin.FetchOffsets(ctx, "billing")
	c.must(err)
	starts.Each(func(start kadm.ListedOffset) {
		c.must(start.Err)
		topic, index := start.Topic, start.Partition
		end := map[int32]int64{index: ends[topic][index].Offset}
		c.must(gaps.LowerEnds(ctx, client, topic, end))
		records, err := c.read(topic, index, start.Offset, end[index], kgo.ReadCommitted())
		c.must(err)
		found[fmt.Sprint(topic, "/", index)] = fmt.Sprint(digest(records), ", committed offset ", offsets[topic][index].At)
	})
	return found
}

// tierSegment writes the nth segment of a topic with one range, and waits until it has left the disks.
func (c *storedCluster) tierSegment(topic string, nth int) {
	c.produce(topic, 0, 300, 1000, kgo.NoCompression())
	c.MustCtl("seal", topic+"/0")
	c.MustCtl("backup", "now")
	c.waitUntilTiered(topic, nth)
}

// waitUntilTiered waits until only the store has the nth and last segment of a topic with one range.
func (c *storedCluster) waitUntilTiered(topic string, nth int) {
	c.t.Helper()
	id, err := c.TopicID(topic)
	c.must(err)
	c.Eventually(storedLimit, "the segment is tiered", func() error {
		var segments []adminapi.Segment
		err := c.Nodes[0].Get("/v1/segments/"+topic+"/0", &segments)
		if err != nil || len(segments) < nth || segments[nth-1].State != adminapi.SegmentTiered {
			return fmt.Errorf("the segments are %+v: %v", segments, err)
		}
		for _, n := range c.Nodes {
			if logs, _ := filepath.Glob(filepath.Join(n.Dir, "store/ranges", id+"-0", "*.log")); len(logs) > 0 {
				return fmt.Errorf("%s still has the segments %q", n.Name, logs)
			}
		}
		return nil
	})
}
