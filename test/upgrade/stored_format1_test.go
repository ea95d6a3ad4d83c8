//go:build cluster

package upgrade

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// startFormat1 starts three nodes of the release of format 1, with one topic.
func startFormat1(t *testing.T, opt harness.Options) (*storedCluster, answers) {
	c := startRelease(t, release.All[0], opt)
	c.createTopic("orders", 1, 3)
	c.produce("orders", 0, 100, 100, kgo.NoCompression())
	c.WaitCaughtUp("orders", storedLimit)
	return c, c.ask()
}

// contents returns a hash of each file of the store and of Raft.
func (c *storedCluster) contents(n *harness.Node) map[string][sha256.Size]byte {
	found := map[string][sha256.Size]byte{}
	for _, sub := range []string{"store", "raft"} {
		c.must(filepath.WalkDir(filepath.Join(n.Dir, sub), func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			data, err := os.ReadFile(name)
			found[name] = sha256.Sum256(data)
			return err
		}))
	}
	return found
}

// requireExit starts a node, which must exit with that code and an error that has the text.
func (c *storedCluster) requireExit(n *harness.Node, bin string, code int, text string) {
	c.t.Helper()
	known := len(n.Log())
	n.Bin = bin
	n.Start()
	if got := n.WaitEnd(storedLimit); got != code || !strings.Contains(n.Log()[known:], text) {
		c.t.Fatalf("%s ended with exit code %d, expected %d and %q:\n%s", n.Name, got, code, text, n.Log()[known:])
	}
}

// An operator upgrades node by node, or runs an offline command first. Nothing changes, and the old release goes on.
func TestFormat1_NodeRefusesToRunNextToTheOldRelease(t *testing.T) {
	c, before := startFormat1(t, harness.Options{TLS: true})
	n, old := c.Nodes[0], c.Nodes[0].Bin
	replica := c.RangeDir("orders", 0, n)
	n.Kill()
	files := c.contents(n)
	c.requireExit(n, "", 1, "runs release 0.1")
	for _, args := range [][]string{
		{"recover", "--data-dir", n.Dir},
		{"recover", "--data-dir", n.Dir, "--join-generation", "2-8f3a01c2"},
		{"recover", n.Dir},
	} {
		out, err := exec.Command(harness.Binary(t, "vtopd"), args...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "has data format 1") {
			t.Errorf("vtopd %v: %v: %s", args, err, out)
		}
	}
	if _, stderr, code := n.Ctl("segment", "verify", replica); code != 0 {
		t.Errorf("vtopctl segment verify: exit code %d: %s", code, stderr)
	}
	if !maps.Equal(files, c.contents(n)) {
		t.Error("the directory has changed")
	}
	c.requireExit(n.Twin(t.TempDir()), "", 1, "runs release 0.1")

	// A migration that is committed, but not finished, keeps both releases out.
	trash := filepath.Join(n.Dir, "store", "trash")
	c.must(errors.Join(os.Remove(trash), os.WriteFile(trash, nil, 0o600)))
	files = c.contents(n)
	for _, r := range release.All[:2] {
		c.requireExit(n, r.Binaries(t), 1, "not a directory")
	}
	if !maps.Equal(files, c.contents(n)) {
		t.Error("a release has changed a directory whose migration is not finished")
	}
	c.must(os.Remove(trash))

	n.Bin = old
	n.Start()
	c.WaitReady()
	c.requireAnswers(before)
	c.WaitInSync("orders", storedLimit)
}

// One node is migrated while all are down, and then the other two return with the old release. Later a majority is
// migrated, and one node returns with the old release. The two kinds never work together, and nothing is lost.
func TestFormat1_MigratedNodesKeepTheOldReleaseOut(t *testing.T) {
	c, _ := startFormat1(t, harness.Options{})
	first, second, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.killAll()
	first.Bin = ""
	first.Start()
	c.waitForLog(first, "migrated the data directory")
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	second.WaitReady()
	last.WaitReady()
	c.waitForLog(first, "runs release 0.1")
	c.ctlOn(second, "topic", "create", "meanwhile", "--replicas", "2")
	first.Kill()
	if logHas(first, "meanwhile") == nil {
		t.Fatal("the migrated node has followed a leader of the old release")
	}
	c.killAll()

	first.Start()
	second.Bin = ""
	second.Start()
	c.WaitReady()
	known := len(last.Log())
	last.Start()
	c.Eventually(storedLimit, "the old node logs why it is refused", func() error {
		if !strings.Contains(last.Log()[known:], "runs release 0.1") {
			return errors.New(last.LogTail(2))
		}
		return nil
	})
	c.ctlOn(second, "topic", "create", "afterwards", "--replicas", "2")
	last.Kill()
	if logHas(last, "afterwards") == nil {
		t.Fatal("a node of the old release has received entries of format 2")
	}
	last.Bin = ""
	last.Start()
	c.WaitReady()
	c.requireHealthy()
	admin, ctx := c.admin()
	ends, err := admin.ListEndOffsets(ctx, "orders", "meanwhile", "afterwards")
	c.must(errors.Join(err, ends.Error()))
	if end := ends["orders"][0].Offset; end != 100 {
		t.Errorf("orders ends at offset %d, expected 100", end)
	}
}

// Release 0.2 can't apply entries of format 1, so it exits on a directory that still has them, without harming it.
// A node that was marked as restored, and a node that joins later, get the converted metadata from the others.
func TestFormat1_OtherNodesAfterTheMigration(t *testing.T) {
	c, before := startFormat1(t, harness.Options{})
	c.killAll()
	restored, tried := c.Nodes[2], c.Nodes[0]
	out, err := exec.Command(harness.Binary(t, "vtopd"), "mark-restored", "--data-dir", restored.Dir).CombinedOutput()
	if err != nil {
		t.Fatalf("vtopd mark-restored: %v: %s", err, out)
	}
	tried.Bin = ""
	tried.Start()
	c.waitForLog(tried, "migrated the data directory")
	tried.Kill()
	c.Nodes[1].Bin = ""
	c.Nodes[1].Start()
	c.requireExit(tried, release.Rolling()[0].Binaries(t), 2, "command format 1")
	c.Nodes[1].Kill()

	c.AddNode()
	c.startAll("")
	c.waitForLog(restored, "moved the old raft.db away")
	c.WaitInSync("orders", storedLimit)
	c.requireEqualStates()
	before = before.corrected()
	maps.DeleteFunc(before, func(key, _ string) bool { return strings.HasSuffix(key, " replicas") }) // n4 may get one
	after := c.ask()
	for key, expected := range before {
		if after[key] != expected {
			t.Errorf("%s: got %q, but the release answered %q", key, after[key], expected)
		}
	}
	repairs, err := c.Repairs(true)
	c.must(err)
	for _, job := range repairs {
		if job.Origin != "balance" && job.Replaces != restored.Name && job.Destination != restored.Name {
			t.Errorf("a replica of another node than %s was repaired: %+v", restored.Name, job)
		}
	}
}

// A repair is copying a range to a third node when the old release is killed. It is cancelled, and can be repeated.
func TestFormat1_ActiveRepairIsCancelled(t *testing.T) {
	c := startRelease(t, release.All[0], harness.Options{})
	c.createTopic("orders", 1, 2, "segment.bytes=1048576")
	c.produce("orders", 0, 4000, 1000, kgo.NoCompression())
	lease := c.WaitCaughtUp("orders", storedLimit)[0]
	from := c.Node(lease.Replicas[0].Node)
	to := c.Nodes[3-from.Index-c.Node(lease.Replicas[1].Node).Index]
	before := c.ask()
	move := []string{"repair", "orders/0", "--node", to.Name, "--replace", from.Name}
	c.ctlOn(to, append(move, "--max-rate", "64KiB/s", "--no-wait")...)
	c.Eventually(storedLimit, "the repair copies", func() error {
		if jobs, err := c.Repairs(false); err != nil || len(jobs) != 1 || jobs[0].Step != "transferring" {
			return fmt.Errorf("%+v, %v", jobs, err)
		}
		return nil
	})
	c.killAll()

	c.startAll("")
	c.requireAnswers(before)
	if jobs, err := c.Repairs(true); err != nil || len(jobs) != 1 || jobs[0].Step != "cancelled" {
		t.Fatalf("the repairs are %+v (%v), expected one that was cancelled", jobs, err)
	}
	c.ctlOn(to, move...)
	c.WaitInSync("orders", storedLimit)
	c.must(c.CompareReplicas(c.WaitCaughtUp("orders", storedLimit)))
}

// ctlOn runs vtopctl against one node.
func (c *storedCluster) ctlOn(n *harness.Node, args ...string) {
	c.t.Helper()
	if _, stderr, code := n.Ctl(args...); code != 0 {
		c.t.Fatalf("vtopctl %v: exit code %d: %s", args, code, stderr)
	}
}
