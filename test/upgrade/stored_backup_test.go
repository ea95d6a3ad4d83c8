//go:build cluster

package upgrade

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
	"github.com/vtop-log/vtop/test/internal/release"
)

// A backup has the segments that a release has written, and they restore. If the release has no backups, the store
// stays empty until the upgrade is finalized.
func TestStored_IsBackedUp(t *testing.T) {
	for _, r := range release.Tested() {
		t.Run(r.String(), func(t *testing.T) {
			c, dir := startRelease(t, r, harness.Options{}), t.TempDir()
			c.writeDataSet()
			c.waitForSealedSegments()
			c.stopAll()
			for _, n := range c.Nodes {
				n.Bare = append(n.Args(), "--store", dir)
			}
			c.startAll("")
			c.requireHealthy()
			if !r.Has(feature.Backups) {
				_, refusal, _ := c.Nodes[0].Ctl("backup", "now")
				if files, _ := os.ReadDir(dir); len(files) > 0 || !strings.Contains(refusal, "upgrade finalize") {
					t.Fatalf("below the feature level, the store has %v, and a backup gives %q", files, refusal)
				}
			}
			c.MustCtl("upgrade", "finalize")
			c.MustCtl("backup", "now")
			c.requireBackedUp(dir)
			c.MustCtl("drill", "restore", "--dir", t.TempDir())
		})
	}
}

// After the upgrade is finalized, the first point still uses the objects that a release has uploaded.
func TestStored_BackupAndTiersAreContinued(t *testing.T) {
	dir := t.TempDir()
	c := startRelease(t, release.LastWithout(feature.Packs), harness.Options{Flags: []string{"--store", dir}})
	c.createTopic("orders", 1, 3)
	backUp := func() []archive.Object {
		c.produce("orders", 0, 20, 100, kgo.NoCompression())
		c.MustCtl("backup", "now")
		_, p := c.lastPoint(dir)
		return p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == "orders" })].Ranges[0].Objects
	}
	backUp()
	c.MustCtl("seal", "orders/0")
	released := backUp()
	c.stopAll()
	c.startAll("")
	c.requireHealthy()
	below := backUp()
	c.MustCtl("upgrade", "finalize")
	now := backUp()
	if len(released) != 2 || len(now) != 4 || !slices.Equal(now[:2], released) || now[2] != below[2] ||
		now[2].IsPacked() || !now[3].IsPacked() {
		t.Errorf("the release had %+v, and the last point has %+v", released, now)
	}
	c.MustCtl("backup", "verify", "--deep")
	c.requireBackedUp(dir)
	c.MustCtl("drill", "restore", "--dir", t.TempDir())
}

// A restore joins the slices of a release only after the upgrade is finalized.
func TestStored_SlicesAreJoinedFromTheirLevel(t *testing.T) {
	r := release.LastWithout(feature.JoinedSlices)
	c := startRelease(t, r, harness.Options{Flags: []string{"--store", t.TempDir()}})
	c.createTopic("orders", 1, 3)
	for range 5 {
		c.produce("orders", 0, 20, 100, kgo.NoCompression())
		c.MustCtl("backup", "now")
	}
	c.stopAll()
	c.startAll("")
	c.requireHealthy()
	restore := func(as, want string) {
		c.MustCtl("restore", "--topic", "orders", "--as", as)
		if out, _, _ := c.Nodes[0].Ctl("scrub", as+"/0"); !strings.Contains(out, want+" ok, 0 bad, 0 unknown") {
			t.Errorf("want %s segments of %s on all replicas together:\n%s", want, as, out)
		}
	}
	restore("below", "15")
	c.MustCtl("upgrade", "finalize")
	restore("joined", "6")
}

// The restore drill also works with the vtopd of a release, which does not join slices.
func TestStored_BackupAndTiersPassTheDrillOfARelease(t *testing.T) {
	old, this := release.LastWithout(feature.JoinedSlices).Binaries(t), filepath.Dir(harness.Binary(t, "vtopd"))
	for name, run := range map[string]struct {
		vtopctl, vtopd string
		segments       int
	}{"old vtopd": {this, old, 5}, "both new": {this, this, 2}} {
		t.Run(name, func(t *testing.T) {
			opt := harness.Options{Nodes: 1, Bin: run.vtopd, Flags: []string{"--store", t.TempDir()}}
			c := &storedCluster{Cluster: harness.Start(t, opt), t: t}
			c.createTopic("orders", 1, 1)
			for range 5 {
				c.produce("orders", 0, 20, 100, kgo.NoCompression())
				c.MustCtl("backup", "now")
			}
			var report struct{ Segments int }
			c.Nodes[0].Bin = run.vtopctl
			c.Nodes[0].CtlJSON(&report, "drill", "restore", "--topic", "orders", "--dir", t.TempDir(), "--vtopd",
				filepath.Join(run.vtopd, "vtopd"))
			if report.Segments != run.segments {
				t.Errorf("the drill has compared %d segments, want %d", report.Segments, run.segments)
			}
		})
	}
}

// lastPoint opens a directory as a store, and reads its last point.
func (c *storedCluster) lastPoint(dir string) (objstore.Store, *archive.Point) {
	at, err := objstore.Parse(dir)
	c.must(err)
	store, err := objstore.Open(at, objstore.Options{})
	c.must(err)
	keys, err := archive.ListPoints(c.t.Context(), store, vtop.ClusterID{})
	c.must(err)
	p, err := archive.ReadPoint(c.t.Context(), store, keys[len(keys)-1])
	c.must(err)
	return store, p
}

// requireBackedUp compares the last point in a directory with what a consumer reads.
func (c *storedCluster) requireBackedUp(dir string) {
	admin, ctx := c.admin()
	store, p := c.lastPoint(dir)
	starts, err := admin.ListStartOffsets(ctx)
	c.must(err)
	ends, err := admin.ListCommittedOffsets(ctx)
	c.must(err)
	delete(ends, "vtop.audit") // it has grown since
	ranges, total := maps.Collect(p.Ranges()), 0
	ends.Each(func(end kadm.ListedOffset) {
		topic := p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == end.Topic })]
		id := vtop.Range{Topic: topic.ID, Index: end.Partition}
		log, err := backupcheck.Read(ctx, store, p, id, ranges[id])
		c.must(err)
		var got, want []string
		c.must(log.Committed(func(r batch.Record) {
			if int64(r.Offset) < end.Offset { // a consumer stops at an open transaction
				got = append(got, fmt.Sprint(r.Offset, r.Timestamp, r.Key, sha256.Sum256(r.Value)))
			}
		}))
		read, err := c.read(end.Topic, end.Partition, starts[end.Topic][end.Partition].Offset, end.Offset, kgo.ReadCommitted())
		c.must(err)
		for _, r := range slices.DeleteFunc(read, func(r *kgo.Record) bool { return r.Attrs.IsControl() }) {
			want = append(want, fmt.Sprint(r.Offset, r.Timestamp.UnixMilli(), r.Key, sha256.Sum256(r.Value)))
		}
		if total += len(want); !slices.Equal(got, want) {
			c.t.Errorf("the %d records of %s/%d differ from the %d in the backup", len(want), end.Topic, end.Partition, len(got))
		}
	})
	if c.t.Logf("compared %d records", total); total == 0 {
		c.t.Error("the data set is empty")
	}
}
