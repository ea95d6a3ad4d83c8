//go:build cluster

package backup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// startOnHeldS3 starts a cluster whose store the test can hold up. vtopctl has the keys of that store.
func startOnHeldS3(t *testing.T) (*harness.Cluster, *faultys3.Server) {
	t.Setenv("AWS_ACCESS_KEY_ID", keyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", keySecret)
	s3 := faultys3.Start(t)
	return startOn(t, s3.URL), s3
}

func TestProof_APointFromBeforeTheRestore(t *testing.T) {
	dir, _ := lostCluster(t)
	c, s3 := startOnHeldS3(t)
	takePoints(c, 1)
	for i, topic := range []string{"orders", "second"} { // the point is empty, and then has another topic
		_, release := hold(t, s3, "PUT ")
		ctl(c, 0, "restore", "--from", dir, "--topic", "orders", "--as", topic)
		contains(t, ctl(c, 1, "drill", "restore"), "lacks "+topic, "backup now")
		contains(t, ctl(c, 1-i, "backup", "verify", "--deep"), "lacks "+topic) // it passes once it has checked records
		contains(t, ctl(c, 1, "backup", "safe-to-delete", "--stopped"), "lacks "+topic)
		release()
		takePoints(c, 1)
	}
	createTopic(c, "young", 1)
	contains(t, ctl(c, 0, "drill", "restore"), "lacks young")
	ctl(c, 0, "backup", "verify")
	ctl(c, 0, "backup", "safe-to-delete", "--stopped")
}

func TestProof_NothingWasChecked(t *testing.T) {
	dir := t.TempDir()
	c := startOn(t, dir)
	takePoints(c, 1)
	contains(t, ctl(c, 1, "drill", "restore", "--from", dir), "has no topics")
	contains(t, ctl(c, 1, "restore", "status", "--wait"), "no restore")
	writeTopic(c, "orders", "")
	contains(t, ctl(c, 1, "drill", "restore"), "has no records")
	contains(t, ctl(c, 1, "backup", "verify", "--from", dir), "no records")
	contains(t, ctl(c, 0, "backup", "verify", "--deep"), "no records") // a step of the installation
	contains(t, ctl(c, 0, "scrub"), "no records")
	produce(c, "orders", "a")
	contains(t, ctl(c, 1, "backup", "verify"), "no records")
	contains(t, ctl(c, 1, "scrub"), "nothing was checked", "orders/0")
	writeTopic(c, "empty", "")
	contains(t, ctl(c, 1, "drill", "restore", "--topic", "empty"), "has no records")
	writeTopic(c, "sealed", "a")
	ctl(c, 0, "seal", "sealed/0")
	contains(t, ctl(c, 0, "scrub"), "not checked", "orders/0")
}

func flipLastByte(path string) {
	data := must(os.ReadFile(path))
	data[len(data)-1] ^= 1
	must(0, os.WriteFile(path, data, 0o600))
}

func TestProof_TieredRecords(t *testing.T) {
	dir := t.TempDir()
	old := startOn(t, dir)
	writeTopic(old, "orders", "a b", tiered()...)
	awaitTier(old, "orders")
	takePoints(old, 1)
	destroy(old)
	p := openStore(t, dir, 0).lastPoint()
	object := filepath.Join(dir, archive.Places(p.Cluster, slices.Collect(p.Tiered())[0])[0].Key)
	flipLastByte(object)
	contains(t, ctl(old, 1, "drill", "restore", "--from", dir), "damaged")
	flipLastByte(object)

	storeless := harness.Start(t, harness.Options{Nodes: 1})
	ctl(storeless, 0, "restore", "--from", dir)
	contains(t, ctl(storeless, 1, "backup", "safe-to-delete", "--stopped"), "no --store")

	c, s3 := startOnHeldS3(t)
	_, release := hold(t, s3, "PUT .*/segments/[^/]+/0/") // not the pack with the gap
	ctl(c, 0, "restore", "--from", dir)
	takePoints(c, 1)
	contains(t, ctl(c, 1, "backup", "safe-to-delete", "--stopped"), "tiered records of orders")
	release()
	eventuallyCtl(c, c.Nodes[0], "backup", "safe-to-delete", "--stopped")
	must(0, os.RemoveAll(dir))
	wantRecords(c, "orders", "0:a 1:b")
	ctl(c, 0, "drill", "restore")
}

func TestProof_ReasonsToKeepOldBackups(t *testing.T) {
	dir := t.TempDir()
	old := startOn(t, dir)
	writeTopic(old, "orders", "a b")
	writeTopic(old, "other", "x")
	ctl(old, 0, "topic", "consume", "orders", "--group", "billing", "--num", "1")
	takePoints(old, 1)
	c := startOn(t, dir)
	ctl(c, 0, "restore", "--topic", "orders", "--without-groups")
	takePoints(c, 1)
	contains(t, ctl(c, 3, "backup", "safe-to-delete", "--stopped"), "1 offset of other", "billing")
	contains(t, ctl(c, 2, "backup", "safe-to-delete", "--cluster", clusterID(c)), "this cluster")

	object := filepath.Join(dir, openStore(t, dir, 0).keys(clusterID(c) + "/segments/")[0])
	flipLastByte(object)
	contains(t, ctl(c, 1, "backup", "safe-to-delete", "--stopped"), "damaged")
	flipLastByte(object)
	contains(t, ctl(c, 1, "backup", "safe-to-delete"), "may still run")
	deleteTopic(c, "orders") // the last point has it, but will expire
	contains(t, ctl(c, 3, "backup", "safe-to-delete", "--stopped"), "2 offsets of orders")
}

func TestProof_TheNewStoreIsInsideTheOldFolder(t *testing.T) {
	dir, old := lostCluster(t)
	c := startOn(t, filepath.Join(dir, old))
	ctl(c, 0, "restore", "--from", dir)
	takePoints(c, 1)
	contains(t, ctl(c, 1, "backup", "safe-to-delete", "--stopped"), "inside that folder")
}

// The point is older than the retention of its topic, which pauses until the restore.
func TestProof_RecordsOfAnOldPointAreTrimmed(t *testing.T) {
	dir, _ := lostCluster(t)
	s := openStore(t, dir, 0)
	p, month := s.lastPoint(), (30 * 24 * time.Hour).Milliseconds()
	must(0, os.RemoveAll(filepath.Join(dir, archive.PointsFolder(p.Cluster))))
	p.At -= month
	for _, r := range p.Ranges() {
		for i := range r.Objects {
			r.Objects[i].SealedAt -= month
		}
	}
	must(0, archive.WriteAndCompare(t.Context(), s, p.Key().String(), must(p.Encode())))

	c := startOn(t, dir)
	ctl(c, 0, "restore")
	ctl(c, 0, "topic", "trim", "orders", "--before", "end", "--yes")
	takePoints(c, 1)
	contains(t, ctl(c, 3, "backup", "safe-to-delete"), "2 offsets of orders")
}
