//go:build cluster

package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The latest release stores the settings for tiering without effect. They take effect when the upgrade is finalized,
// which says so. The release's segments are then read from the store.
func TestStored_IsTieredAfterTheUpgrade(t *testing.T) {
	c, dir := startRelease(t, release.Latest(), harness.Options{}), t.TempDir()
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
	c.Eventually(time.Minute, "the segment is tiered", func() error {
		var segments []adminapi.Segment
		if err := c.Nodes[0].Get("/v1/segments/old/0", &segments); err != nil || segments[0].State != adminapi.SegmentTiered {
			return fmt.Errorf("the segments are %+v: %v", segments, err)
		}
		return nil
	})
	if after := c.MustCtl("topic", "consume", "old"); after != before || len(before) < 300_000 {
		t.Errorf("a consumer prints %d bytes that differ from the earlier %d", len(after), len(before))
	}
}
