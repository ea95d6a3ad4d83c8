//go:build cluster

package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// segmentsAside returns the segment files in a node's store/aside, and their size.
func segmentsAside(n *harness.Node) (files []string, bytes int64) {
	_ = filepath.WalkDir(filepath.Join(n.Dir, "store", "aside"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".log" {
			return nil // the node may be deleting it
		}
		if info, err := entry.Info(); err == nil {
			files, bytes = append(files, path), bytes+info.Size()
		}
		return nil
	})
	return files, bytes
}

// awaitSpace waits until a node has no file of a range, except for a replica that the metadata gives it.
func awaitSpace(c *harness.Cluster, n *harness.Node, dir string) {
	c.T.Helper()
	c.Eventually(time.Minute, "the space on "+n.Name, func() error {
		if _, err := c.ReplicaOn("ledger", 0, n); err != nil {
			if _, err := os.Stat(dir); err == nil {
				return errors.New(dir + " exists")
			}
		}
		if left, _ := filepath.Glob(filepath.Join(n.Dir, "store", "aside", filepath.Base(dir)+"*")); len(left) > 0 {
			out, _, _ := n.Ctl("aside", "list")
			return fmt.Errorf("%v is left:\n%s", left, out)
		}
		return nil
	})
}

// awaitAside waits until the status has exactly one replica that a node has set aside, with a verdict and a reason.
func awaitAside(c *harness.Cluster, n *harness.Node, verdict, reason string) (found adminapi.SetAside) {
	c.T.Helper()
	c.Eventually(2*time.Minute, "a replica that "+verdict, func() error {
		s, err := n.Status()
		if err != nil || s.SetAside == nil {
			return fmt.Errorf("nothing is set aside: %v", err)
		}
		replicas := slices.DeleteFunc(slices.Clone(s.SetAside.Items), func(i adminapi.SetAside) bool {
			return i.Node != n.Name || i.Cause != "removed" && i.Cause != "replaced"
		})
		if len(replicas) != 1 || replicas[0].Verdict != verdict || !strings.Contains(replicas[0].Reason, reason) {
			return fmt.Errorf("the status has %+v", s.SetAside)
		}
		found = replicas[0]
		return nil
	})
	return found
}

func move(t *testing.T, from, to *harness.Node) {
	t.Helper()
	job, stderr, code := to.Repair(2*time.Minute, "ledger/0", "--node", to.Name, "--replace", from.Name, "--seal-tail")
	mustBeRepaired(t, job, stderr, code)
}

// A move frees the old node's space without an operator. So does one that the node has missed because it was down.
func TestSpace_AMoveGivesItBack(t *testing.T) {
	c, spare := withSpare(t, harness.Options{}, 1)
	acks := fill(t, c, 1, 20*mib, 16<<10, 1)
	old := replicasOf(t, c, 0)[1]
	dir := c.RangeDir("ledger", 0, old)
	move(t, old, spare)
	awaitSpace(c, old, dir)

	acks = append(acks, fill(t, c, 1, mib, 16<<10, after(acks))...)
	dir = c.RangeDir("ledger", 0, spare)
	spare.Kill()
	move(t, spare, old)
	spare.Start()
	awaitSpace(c, spare, dir)
	c.VerifyLedger("ledger", acks)
}

// damageTail seals a range, writes a new tail, and restarts a node with a flipped bit in that file, which it returns.
func damageTail(t *testing.T, c *harness.Cluster, n *harness.Node) string {
	t.Helper()
	c.MustCtl("seal", "ledger/0")
	fill(t, c, 1, 64<<10, 1<<10, 1<<20)
	c.WaitCaughtUp("ledger", time.Minute)
	dir := c.RangeDir("ledger", 0, n)
	n.Stop(time.Minute)
	files, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	tail := files[len(files)-1]
	data, err := os.ReadFile(tail)
	if err != nil {
		t.Fatal(err)
	}
	data[harness.ValidLength(data)/2] ^= 1
	if err := errors.Join(os.WriteFile(tail, data, 0o600), os.RemoveAll(filepath.Join(dir, "checkpoint"))); err != nil {
		t.Fatal(err)
	}
	n.Start()
	return tail
}

// A damaged tail makes a replica lost. After its repair only that file stays, and it goes with the topic.
func TestSpace_OnlyTheDamagedFileOfAReplacedReplicaStays(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 1, 3, smallSegments...)
	fill(t, c, 1, 5*mib, 16<<10, 1)
	damaged := replicasOf(t, c, 0)[1]
	dir := c.RangeDir("ledger", 0, damaged)
	tail := damageTail(t, c, damaged)
	item := awaitAside(c, damaged, "stays", "cannot be checked")
	if left, _ := segmentsAside(damaged); len(left) != 1 || filepath.Base(left[0]) != filepath.Base(tail) {
		t.Errorf("%v stay, want only the damaged %s: %+v", left, filepath.Base(tail), item)
	}
	healthy(t, c, "ledger", 1, 3)
	c.MustCtl("topic", "delete", "ledger", "--yes")
	awaitSpace(c, damaged, dir)
}

// The only replica of a range is lost, and the operator gives up its records. They are below the new log start, but
// were not deleted on purpose.
func TestSpace_RecordsThatARecoveryGaveUpStay(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	createTopic(t, c, "ledger", 1, 1, smallSegments...)
	acks := fill(t, c, 1, 3*mib, 16<<10, 1)
	owner := replicasOf(t, c, 0)[0]
	dir := c.RangeDir("ledger", 0, owner)
	damageTail(t, c, owner)
	other := running(t, c, owner)
	c.Eventually(time.Minute, "the recovery", func() error {
		_, errOut, code := other.Ctl("range", "recover", "ledger/0", "--empty", "--from", other.Name,
			"--accept-data-loss", "--confirm", "ledger/0")
		if code != 0 {
			return errors.New(errOut)
		}
		return nil
	})
	item := awaitAside(c, owner, "stays", "a recovery gave up")
	c.MustCtl("aside", "prune")
	files, _ := segmentsAside(owner)
	if out := c.MustCtl(append([]string{"segment", "export"}, files[:len(files)-1]...)...); strings.Count(out, "\n") < len(acks) {
		t.Errorf("%s has %d records, want the %d acknowledged ones", item.Path, strings.Count(out, "\n"), len(acks))
	}
	c.MustCtl("topic", "delete", "ledger", "--yes")
	awaitSpace(c, owner, dir)
}

// Two histories have the same epochs and offsets. The node with the lost one is marked as restored, as the manual says.
// Its records stay. A disk that only lacks the latest records is compared with the new replica, and gives its space back.
func TestSpace_ARestoredDiskKeepsOnlyWhatTheClusterLacks(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base})
	restored, good := c.Nodes[:2], c.Nodes[2]
	run := func(argv ...string) {
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", argv, err, out)
		}
	}
	restart := func(nodes []*harness.Node, meanwhile func(*harness.Node)) {
		for _, n := range c.Running() {
			n.Kill()
		}
		for _, n := range nodes {
			meanwhile(n)
			n.Start()
		}
		c.WaitReady()
	}
	createTopic(t, c, "ledger", 1, 3)
	fill(t, c, 1, 100<<10, 1<<10, 1)
	c.WaitCaughtUp("ledger", time.Minute)
	restart(c.Nodes, func(n *harness.Node) { run("cp", "-a", n.Dir, n.Dir+"-saved") })
	lost := fill(t, c, 1, 60<<10, 1<<10, 1<<20)
	c.WaitCaughtUp("ledger", time.Minute)
	putBack := func(n *harness.Node) {
		wipe(t, n)
		run("cp", "-a", n.Dir+"-saved", n.Dir)
	}
	restart(restored, putBack)
	fill(t, c, 1, (2*len(lost)+100)<<10, 1<<10, 2<<20)
	run(harness.Binary(t, "vtopd"), "mark-restored", "--data-dir", good.Dir)
	good.Start()
	kept := awaitAside(c, good, "stays", "old copy")
	good.KeepsAside(filepath.Base(kept.Path), "it has the records of the lost history")
	healthy(t, c, "ledger", 1, 3)
	c.MustCtl("aside", "prune")
	if files, bytes := segmentsAside(good); bytes < int64(len(lost))<<10 {
		t.Errorf("%v have %d bytes, want at least those of %d lost records", files, bytes, len(lost))
	}

	c.Eventually(time.Minute, "three Raft voters", func() error { return raftVoters(c, 3) })
	behind := restored[0]
	dir := c.RangeDir("ledger", 0, behind)
	behind.Kill()
	putBack(behind)
	run(harness.Binary(t, "vtopd"), "mark-restored", "--data-dir", behind.Dir)
	behind.Start()
	behind.WaitReady()
	healthy(t, c, "ledger", 1, 3)
	awaitSpace(c, behind, dir)
}

// What release 0.5 has set aside is shown, but deleted only on request, and only while a majority has its records.
func TestSpace_FilesOfAnEarlierReleaseWaitForTheCommand(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Bin: release.Numbered("0.5").Binaries(t)}, 1, smallSegments...)
	acks := fill(t, c, 1, 4*mib, 16<<10, 1)
	old := replicasOf(t, c, 0)[1]
	dir := c.RangeDir("ledger", 0, old)
	move(t, old, spare)
	c.Eventually(time.Minute, "the replica in store/aside", func() error {
		if files, bytes := segmentsAside(old); bytes < 4*mib {
			return fmt.Errorf("it has %v", files)
		}
		return nil
	})
	_, size := segmentsAside(old)
	for _, n := range c.Nodes {
		n.Stop(time.Minute)
		n.Bin = ""
		n.Start()
		n.WaitReady()
	}
	healthy(t, c, "ledger", 1, 3)
	c.MustCtl("upgrade", "finalize")

	item := awaitAside(c, old, "may_go", "of 3 voters confirm")
	if item.Automatic || item.Range != "ledger/0" || item.Cause != "removed" || item.Bytes < size ||
		item.DeletableBytes != item.Bytes {
		t.Errorf("the status has %+v for %d bytes of segments", item, size)
	}
	if got, err := old.Metric(`vtop_set_aside_bytes{cause="removed",verdict="may_go"}`); int64(got) != item.Bytes {
		t.Errorf("the metric is %v (%v), want %d", got, err, item.Bytes)
	}
	shown := humanize.IBytes(uint64(item.Bytes))
	for args, want := range map[string]string{"status": "are set aside on " + old.Name, "status --all": item.Path,
		"aside list": "may go", "aside prune --dry-run": "would delete " + shown} {
		if out := c.MustCtl(strings.Fields(args)...); !strings.Contains(out, want) {
			t.Errorf("vtopctl %s lacks %q:\n%s", args, want, out)
		}
	}

	voters := replicasOf(t, c, 0)[:2]
	for _, n := range voters {
		n.Kill()
	}
	out, errOut, code := old.Ctl("aside", "prune")
	if _, left := segmentsAside(old); left != size || code != 1 || !strings.Contains(out, "only 1 of 3 voters") {
		t.Fatalf("without a majority, %d of %d bytes are left: exit %d: %s%s", left, size, code, out, errOut)
	}
	for _, n := range voters {
		n.Start()
	}
	c.WaitReady()
	healthy(t, c, "ledger", 1, 3)
	if out := c.MustCtl("aside", "prune"); !strings.Contains(out, "deleted "+shown) {
		t.Errorf("vtopctl aside prune:\n%s", out)
	}
	awaitSpace(c, old, dir)
	c.VerifyLedger("ledger", acks)
}

// An operator has moved a replica to store/aside, and linked it back. The only voter confirms the records, but from
// these very files.
func TestSpace_AReplicaInUseStaysUnderAnyName(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: base})
	createTopic(t, c, "ledger", 1, 1, smallSegments...)
	acks := fill(t, c, 1, 3*mib, 16<<10, 1)
	n := c.Nodes[0]
	dir := c.RangeDir("ledger", 0, n)
	aside := filepath.Join(n.Dir, "store", "aside", filepath.Base(dir)+".1")
	n.Stop(time.Minute)
	if err := errors.Join(os.Rename(dir, aside), os.Symlink(aside, dir)); err != nil {
		t.Fatal(err)
	}
	n.Start()
	n.WaitReady()
	c.WaitCaughtUp("ledger", time.Minute)
	before, _ := segmentsAside(n)
	out := c.MustCtl("aside", "prune")
	if after, _ := segmentsAside(n); !slices.Equal(before, after) || !strings.Contains(out, "in use") {
		t.Fatalf("%d of %d segments are left:\n%s", len(after), len(before), out)
	}
	c.VerifyLedger("ledger", acks)
	n.KeepsAside(filepath.Base(aside), "it is the replica")
}
