//go:build cluster

package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/manual"
)

// Each test causes one accident, and runs the manual's commands for it.

// The values that the manual has as examples.
const (
	examplePoint = "20260214T080000.000Z-4711-9f3c2b1a5d6e7f81"
	exampleTime  = "2026-02-14T08:00:00Z"
)

// readAsBilling returns the next record of "orders" for a group.
func readAsBilling(c *harness.Cluster) string {
	return c.MustCtl("topic", "consume", "orders", "--group", "billing", "--num", "1")
}

func TestManual_ATopicWasDeleted(t *testing.T) {
	c := startOn(t, t.TempDir())
	writeTopic(c, "orders", "first")
	produce(c, "orders", "second")
	readAsBilling(c)
	deleteTopic(c, "orders")
	manual.Open(t, c.Nodes[0], "backup.md", "A topic was deleted").Next(0)
	wantRecords(c, "orders", "0:first 1:second")
	contains(t, readAsBilling(c), "second")
}

func TestManual_BadRecordsWereWritten(t *testing.T) {
	c := startOn(t, t.TempDir())
	writeTopic(c, "orders", "first")
	readAsBilling(c)
	takePoints(c, 1)
	before := time.Now().Format(time.RFC3339Nano)
	produce(c, "orders", "bad")
	produce(c, "orders", "good")
	readAsBilling(c)
	takePoints(c, 1)

	m := manual.Open(t, c.Nodes[0], "backup.md", "Bad records were written")
	checked := m.Next(0, exampleTime, before)
	contains(t, checked, "first")
	_, point, _ := strings.Cut("\n"+checked, "\npoint ")
	m.Next(0, examplePoint, strings.Fields(point)[0])
	m.Next(0, "1000", "2")
	wantRecords(c, "orders", "0:first gap 0:good")
	contains(t, readAsBilling(c), "good")
}

// withLaggingNode returns a stopped cluster. n3 has the record a, the last point also b, and the other nodes also c.
// A group has read all three.
func withLaggingNode(t *testing.T) (c *harness.Cluster, replicas []string) {
	c = startTiering(t, 3, t.TempDir(), "--backup-interval", "1h")
	writeTopic(c, "orders", "a")
	c.WaitInSync("orders", limit)
	for _, n := range c.Nodes {
		replicas = append(replicas, c.RangeDir("orders", 0, n))
	}
	c.Nodes[2].Stop(limit)
	produce(c, "orders", "b")
	takePoints(c, 1)
	produce(c, "orders", "c")
	ctl(c, 0, "topic", "consume", "orders", "--group", "billing", "--num", "3")
	for _, n := range c.Running() {
		n.Kill()
	}
	return c, replicas
}

func TestManual_ARangeIsLost(t *testing.T) {
	c, replicas := withLaggingNode(t)
	for _, dir := range replicas[:2] {
		must(0, os.RemoveAll(dir))
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	eventuallyCtl(c, c.Nodes[0], "range", "recover", "orders/0", "--from", "n3", "--dry-run")
	m := manual.Open(t, c.Nodes[0], "backup.md", "A range is lost")
	m.Next(0, examplePoint, namedPoint(t, m.Next(0)))
	m.Next(0, "1000", "1")
	wantRecords(c, "orders", "0:a gap 0:b")
	contains(t, readAsBilling(c), " b\n")
}

func TestManual_TheMajorityIsLost(t *testing.T) {
	c, _ := withLaggingNode(t)
	n := c.Nodes[2]
	m := manual.Open(t, n, "backup.md", "The majority is lost")
	point := namedPoint(t, m.Next(0, "--config /etc/vtop/vtopd.toml", "'"+strings.Join(n.Args(), "' '")+"'"))
	n.Start()
	n.WaitReady()
	m.Next(0)
	contains(t, ctl(c, 0, "lease", "show", "orders/0"), "LOST [1, ")
	m.Next(0, examplePoint, point, "1000", "1")
	wantRecords(c, "orders", "0:a gap 0:b")
}

func TestManual_TheClusterIsLost(t *testing.T) {
	dir, old := lostCluster(t)
	c := startTiering(t, 1, dir)
	m := manual.Open(t, c.Nodes[0], "backup.md", "The cluster is lost")
	m.Skip() // the installation, which TestDocs_Install in test/cluster runs
	m.Next(0, "/mnt/backups", dir)
	m.Next(0, "/mnt/backups", dir)
	m.Skip()                                                 // and the password
	eventuallyCtl(c, c.Nodes[0], "backup", "safe-to-delete") // until the old cluster has missed its points
	contains(t, m.Next(0), "you may delete the folder "+old)
	must(0, os.RemoveAll(filepath.Join(dir, old)))
	destroy(c)

	again := startOn(t, dir)
	ctl(again, 0, "restore")
	wantRecords(again, "orders", "0:a 1:b")
}

// withTieredRecord returns a cluster whose topic "events" has one record in the store, and one on the disk.
func withTieredRecord(t *testing.T) (c *harness.Cluster, store string) {
	store = t.TempDir()
	c = startOn(t, store)
	writeTopic(c, "events", "tiered", tiered()...)
	awaitTier(c, "events")
	produce(c, "events", "local")
	takePoints(c, 1)
	return c, store
}

func TestManual_TheStoreIsLost(t *testing.T) {
	c, dir := withTieredRecord(t)
	must(0, os.RemoveAll(dir))
	must(0, os.Mkdir(dir, 0o700))
	m := manual.Open(t, c.Nodes[0], "backup.md", "The store is lost")
	m.Next(0)
	m.Next(0)
	m.Next(0)
	awaitTier(c, "events")
	wantRecords(c, "events", "1:local")
}

func TestManual_TheStoreIsDown(t *testing.T) {
	c, dir := withTieredRecord(t)
	must(0, os.Rename(dir, dir+"-away"))
	ctl(c, 1, "backup", "now")
	m := manual.Open(t, c.Nodes[0], "tiering.md", "The store is down")
	contains(t, m.Next(0), "backups fail")
	must(0, os.Rename(dir+"-away", dir))
	m.Next(0)
	wantRecords(c, "events", "0:tiered 1:local")
}

func TestManual_AnObjectIsDamaged(t *testing.T) {
	c, dir := withTieredRecord(t)
	p := openStore(t, dir, 0).lastPoint()
	flipLastByte(filepath.Join(dir, archive.Places(p.Cluster, slices.Collect(p.Tiered())[0])[0].Key))
	m := manual.Open(t, c.Nodes[0], "tiering.md", "An object is missing or damaged")
	contains(t, m.Next(3), "events/0, offsets 0 to 0")
	m.Next(0, "1000", "1")
	wantRecords(c, "events", "1:local")
	ctl(c, 0, "backup", "verify", "--deep", "--last")
}
