//go:build cluster

package backup

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// pastRecent is the number of points after which an earlier one is no longer recent, so that it is thinned.
const pastRecent = 125

// takePoints lets some points pass.
func takePoints(c *harness.Cluster, points int) {
	for range points {
		ctl(c, 0, "backup", "now")
	}
}

// awaitThinning restarts the only running node, because a new Raft leader soon sweeps, and waits for that sweep.
func awaitThinning(c *harness.Cluster, s store) {
	n, before := c.Running()[0], s.points()
	n.Stop(limit)
	n.Start()
	n.WaitReady()
	c.Eventually(limit, "a sweep", func() error {
		now := s.points()
		gone := func(key archive.PointKey) bool { return !slices.Contains(now, key) }
		return unless(slices.ContainsFunc(before, gone), "no point is deleted")
	})
	awaitPoint(c) // the sweep has ended before it
}

// followAdvice runs the restore that a command has printed.
func followAdvice(c *harness.Cluster, output, topic, as string) {
	c.T.Helper()
	found := regexp.MustCompile(`vtopctl restore --topic \S+ --as \S+ --point (\S+)`).FindStringSubmatch(output)
	if found == nil {
		c.T.Fatalf("no point is named in:\n%s", output)
	}
	ctl(c, 0, "restore", "--topic", topic, "--as", as, "--point", found[1])
}

// oldDisk stops a node, and copies its disk. goBack kills all nodes, and recovers the cluster from that copy.
func oldDisk(t *testing.T, c *harness.Cluster, n *harness.Node) (goBack func() (output string)) {
	copied := t.TempDir()
	n.Stop(limit)
	must(0, os.CopyFS(copied, os.DirFS(n.Dir)))
	n.Start()
	c.WaitReady()
	return func() string {
		destroy(c)
		must(0, os.CopyFS(n.Dir, os.DirFS(copied)))
		args := slices.Concat([]string{"recover", "--accept-data-loss"}, n.Args())
		out, err := exec.CommandContext(t.Context(), harness.Binary(t, "vtopd"), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("vtopd recover: %v\n%s", err, out)
		}
		n.Start()
		n.WaitReady()
		return string(out)
	}
}

// The second recovery is from the same old disk, so it loses the hold of the first claim, and two histories end.
func TestLoss_RecoveriesFromAnOldDisk(t *testing.T) {
	dir := t.TempDir()
	s, c := openStore(t, dir, 0), startTiering(t, 3, dir)
	createTopic(c, "old", 1, tiered()...)
	awaitPoint(c)
	goBack := oldDisk(t, c, c.Nodes[0])
	produceNumbered(t, bulkClient(c), "old", 0, 1000)
	awaitTier(c, "old")

	first := goBack()
	contains(t, first, "the last point is ", "run vtopctl store claim")
	contains(t, ctl(c, 0, "store", "claim"), "the last claimed point is ", "it stays until 20")
	produce(c, "old", "second")
	awaitPoint(c)
	goBack()
	takePoints(c, pastRecent)
	second := ctl(c, 0, "store", "claim")
	awaitThinning(c, s)

	followAdvice(c, first, "old", "first")
	wantNumbered(t, readAll(c, "first"), 0, 1000)
	followAdvice(c, second, "old", "second")
	wantRecords(c, "second", "gap 0:second")
	contains(t, ctl(c, 0, "store", "status"), "before the store was claimed at ")
}

// The operator deletes the topic after the recovery, to restore it under its own name.
func TestLoss_ARangeLosesAllReplicas(t *testing.T) {
	dir := t.TempDir()
	s, c := openStore(t, dir, 0), startTiering(t, 1, dir)
	createTopic(c, "old", 1, tiered()...)
	cl, n := bulkClient(c), c.Nodes[0]
	produceNumbered(t, cl, "old", 0, 110)
	awaitTier(c, "old")
	produceNumbered(t, cl, "old", 110, 210)
	awaitPoint(c)
	replica := c.RangeDir("old", 0, n)
	n.Stop(limit)
	must(0, os.RemoveAll(replica))
	n.Start()
	giveUp := []string{"range", "recover", "old/0", "--from", n.Name, "--empty"}
	eventuallyCtl(c, n, append(giveUp, "--dry-run")...)
	contains(t, ctl(c, 0, append(giveUp, "--dry-run")...), "has offsets [0, 210)")
	advice := ctl(c, 0, append(giveUp, "--accept-data-loss", "--confirm", "old/0")...)
	contains(t, advice, "has offsets [0, 210); it stays until 20")
	c.WaitInSync("old", limit)
	awaitPoint(c)
	contains(t, ctl(c, 0, "restore", "--topic", "old", "--as", "gap", "--dry-run"), "a range was recovered", "--point ")
	ctl(c, 0, "topic", "delete", "old")
	takePoints(c, pastRecent)
	awaitThinning(c, s)
	followAdvice(c, advice, "old", "old")
	wantNumbered(t, readAll(c, "old"), 0, 210)
}

// Points leave out a deleted topic that they cannot read, and are complete all the same.
func TestLoss_AnUnreadableTopicIsDeleted(t *testing.T) {
	dir := t.TempDir()
	s, c := openStore(t, dir, 0), startTiering(t, 1, dir)
	awaitPoint(c)
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	awaitPoint(c)
	n := c.Nodes[0]
	replica := c.RangeDir("orders", 0, n)
	n.Stop(limit)
	must(0, os.RemoveAll(replica))
	n.Start()
	eventuallyCtl(c, n, "topic", "delete", "orders")
	hidden := awaitBackups(c, "the topic", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 1 })
	ctl(c, 0, "topic", "delete", hidden.DeletedTopics[0])
	awaitPoint(c)
	takePoints(c, pastRecent)
	awaitThinning(c, s)
	point := regexp.MustCompile(`--point (\S+)`).FindStringSubmatch(ctl(c, 3, "restore", "--topic", "orders"))
	if point == nil {
		t.Fatal("no point has the topic")
	}
	ctl(c, 0, "restore", "--topic", "orders", "--point", point[1])
	wantRecords(c, "orders", "0:a")
}

// The Raft leader leads the range, so no other node uploads.
func TestViews_NodesWithStoresOfTheirOwn(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	c := harness.Start(t, harness.Options{Nodes: 3,
		NodeFlags: func(i int) []string { return []string{"--store", dirs[i], "--backup-interval", "1s"} }})
	createTopic(c, "old", 1, tiered()...)
	createTopic(c, "deleted", 1)
	leader, _ := c.PlaceHolder("old", true)
	c.LeadAt("deleted", 0, leader)
	produce(c, "deleted", "a")
	produceNumbered(t, bulkClient(c), "old", 0, 1000)
	ctl(c, 0, "seal", "old/0")
	awaitStatus(c, "2 nodes cannot find the last backup", "has a replica, but has not seen the store")
	takePoints(c, 1) // the deletion moves the lease, and another node could not upload the record
	ctl(c, 0, "topic", "delete", "deleted")
	takePoints(c, 3)
	leader.Kill()
	c.RaftLeader()
	eventuallyCtl(c, c.Running()[0], "topic", "undelete", "deleted")
	wantRecords(c, "deleted", "0:a")
	wantNumbered(t, readAll(c, "old"), 0, 1000)
}

// Tiering waits for a node that is down only if that has never seen the store.
func TestViews_ANodeThatIsDown(t *testing.T) {
	dir := t.TempDir()
	dirs := []string{dir, dir, ""}
	c := harness.Start(t, harness.Options{Nodes: 3,
		NodeFlags: func(i int) []string { return []string{"--store", dirs[i], "--backup-interval", "1s"} }})
	createTopic(c, "old", 1, tiered()...)
	third := c.Nodes[2]
	third.Stop(limit)
	produceNumbered(t, bulkClient(c), "old", 0, 150)
	awaitStatus(c, "node n3 has a replica, but has not seen the store: it does not respond")
	if inStore, _ := segments(c, "old"); len(inStore) > 0 {
		t.Fatalf("%d segments have left the disks", len(inStore))
	}
	dirs[2] = dir
	third.Start()
	c.WaitInSync("old", limit)
	awaitTier(c, "old")
	third.Stop(limit)
	awaitPoint(c)
	produceNumbered(t, bulkClient(c), "old", 150, 300)
	awaitTier(c, "old")
	if text := ctl(c, 0, "store", "status"); strings.Contains(text, "cannot find") {
		t.Error(text)
	}
}

// The operator has changed --store, and on the followers it names something that cannot be read.
func TestViews_NodesThatRestartWithAnUnreadableStore(t *testing.T) {
	dir, hangs := t.TempDir(), faultys3.Start(t)
	hold(t, hangs, "GET ")
	urls := []string{dir, dir, dir}
	c := harness.Start(t, harness.Options{Nodes: 3,
		NodeFlags: func(i int) []string { return storeFlags(t, urls[i], "--backup-interval", "1s") }})
	createTopic(c, "old", 1, tiered()...)
	awaitPoint(c)
	leader, others := c.RaftLeader(), []string{filepath.Join(dir, "missing"), hangs.URL}
	for i, n := range c.Nodes {
		if n != leader {
			n.Stop(limit)
			urls[i], others = others[0], others[1:]
			n.Start()
			c.WaitInSync("old", limit)
		}
	}
	c.LeadAt("old", 0, leader)
	awaitStatus(c, "2 nodes cannot find the last backup")
	produceNumbered(t, bulkClient(c), "old", 0, 150)
	awaitStatus(c, "has a replica, but has not seen the store")
	if inStore, _ := segments(c, "old"); len(inStore) > 0 {
		t.Fatalf("%d segments have left the disks", len(inStore))
	}
}

// The cluster goes back to the same disk twice before the claim. Only the end of the first history has the record.
func TestLoss_OneClaimAfterTwoReturns(t *testing.T) {
	c := startTiering(t, 1, t.TempDir(), "--backup-interval", "1h")
	createTopic(c, "orders", 1)
	takePoints(c, 1)
	n, copied := c.Nodes[0], t.TempDir()
	n.Stop(limit)
	must(0, os.CopyFS(copied, os.DirFS(n.Dir)))
	n.Start()
	n.WaitReady()
	produce(c, "orders", "a")
	takePoints(c, 10)
	want := awaitBackups(c, "the last point", func(adminapi.Backups) bool { return true }).LastComplete.Name
	for range 2 {
		destroy(c)
		must(0, os.CopyFS(n.Dir, os.DirFS(copied)))
		n.Start()
		n.WaitReady()
		takePoints(c, 2)
	}
	restore := []string{"restore", "--topic", "orders", "--as", "before", "--dry-run"}
	contains(t, ctl(c, 0, restore...), "run vtopctl store claim")
	contains(t, ctl(c, 0, "store", "claim"), "has also gone back after "+want)
	takePoints(c, 1)
	contains(t, ctl(c, 0, "store", "status"), want)
	contains(t, ctl(c, 0, restore...), want)
}

// Without the store, an old disk would name a point from long before the loss.
func TestLoss_RecoverWithoutTheStoreSaysWhatItKnows(t *testing.T) {
	c := startTiering(t, 3, t.TempDir())
	takePoints(c, 2)
	for _, n := range c.Nodes {
		n.Kill()
	}
	plan := exec.CommandContext(t.Context(), harness.Binary(t, "vtopd"), "recover", "--data-dir", c.Nodes[0].Dir)
	contains(t, string(must(plan.CombinedOutput())), "the last point that this disk knows is ", "Use that point below")
}
