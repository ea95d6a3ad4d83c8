//go:build cluster

package repair

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// unscrubbed is a cluster of three nodes in which only the code under test finds damage. ledger/0 has two sealed
// segments and a tail, all in their files.
type unscrubbed struct {
	*harness.Cluster
	t    *testing.T
	acks []harness.Ack
	// stays is the node that remains when the replication factor falls to 1. It leads at first.
	stays *harness.Node
	// others are the other nodes with a replica, in the order of the target.
	others []*harness.Node
}

func startUnscrubbed(t *testing.T, replicas int, bin string) *unscrubbed {
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: bin, Flags: append([]string{"--scrub-rate", "0"}, base...)})
	createTopic(t, c, "ledger", 1, replicas)
	w := &unscrubbed{Cluster: c, t: t}
	for i := range 3 {
		w.acks = append(w.acks, fill(t, c, 1, 1000*4096, 4096, after(w.acks))...)
		if i < 2 {
			c.MustCtl("seal", "ledger/0")
		}
	}
	c.WaitCaughtUp("ledger", 30*time.Second)
	_, lease := c.Holder("ledger", 0)
	for _, r := range lease.Replicas {
		w.others = append(w.others, c.Node(r.Node))
		sealed(t, c, 0, c.Node(r.Node), 2)
	}
	w.stays, w.others = w.others[0], w.others[1:]
	c.LeadAt("ledger", 0, w.stays)
	return w
}

// file returns one of a node's three segments.
func (w *unscrubbed) file(n *harness.Node, index int) string {
	files, _ := filepath.Glob(filepath.Join(w.RangeDir("ledger", 0, n), "*"+layout.Log))
	if len(files) != 3 {
		w.t.Fatalf("%s has the segments %v, want three", n.Name, files)
	}
	return files[index]
}

func (w *unscrubbed) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *unscrubbed) alter(replicas int) {
	w.t.Helper()
	w.MustCtl("topic", "alter", "ledger", "--replicas", fmt.Sprint(replicas), "--no-wait")
}

// copies counts the copies of the first segment on a node, in use or set aside. A damaged tail stays aside.
func copies(n *harness.Node) int {
	files, _ := filepath.Glob(filepath.Join(n.Dir, "store", "*", "*", layout.FileName(0, layout.Log)))
	return len(files)
}

// awaitCopies waits until the running nodes have the given number of copies, and all are voters.
func (w *unscrubbed) awaitCopies(want int) {
	w.t.Helper()
	w.Eventually(120*time.Second, fmt.Sprintf("%d copies", want), func() error {
		found := 0
		for _, n := range w.Running() {
			found += copies(n)
		}
		leases, err := w.Leases("ledger")
		if err == nil && (found != want || len(leases[0].Replicas) != want || voters(leases[0]) != want) {
			err = fmt.Errorf("%d on the disks, and the replicas are %+v", found, leases[0].Replicas)
		}
		return err
	})
}

// wantIntact reads all records, and all bytes of every copy.
func (w *unscrubbed) wantIntact() {
	w.t.Helper()
	if out, code := scrub(w.t, w.stays); code != 0 {
		w.t.Errorf("scrub: exit %d, %+v", code, out.Summary)
	}
	readBack(w.t, w.Cluster, w.acks)
}

// I15: the replica that stays has damage that nobody has noticed. The other copies go only after it was repaired.
func TestIntact_FewerReplicas(t *testing.T) {
	flipSealed := func(w *unscrubbed) { flip(w.t, w.file(w.stays, 0)) }
	flipTail := func(w *unscrubbed) { flip(w.t, w.file(w.stays, 2)) }
	for name, c := range map[string]struct {
		from, to int
		damage   func(*unscrubbed)
	}{
		"a bit in the leader's sealed segment": {3, 1, flipSealed},
		"a bit in the leader's tail":           {3, 1, flipTail},
		"a bit in the tail of one of two":      {2, 1, flipTail},
		"a missing file":                       {3, 1, func(w *unscrubbed) { w.must(os.Remove(w.file(w.stays, 1))) }},
		"the same segment of both that stay": {3, 2, func(w *unscrubbed) {
			flipSealed(w)
			flip(w.t, w.file(w.others[0], 0))
		}},
		"a bit in a follower's sealed segment": {3, 1, func(w *unscrubbed) {
			w.LeadAt("ledger", 0, w.others[1])
			flipSealed(w)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := startUnscrubbed(t, c.from, "")
			c.damage(w)
			w.alter(c.to)
			w.awaitCopies(c.to)
			w.wantIntact()
		})
	}
}

// While healing is paused, the damage stays, and so does the intact copy. That outlasts a restart of all nodes.
func TestIntact_WaitsAcrossRestarts(t *testing.T) {
	w := startUnscrubbed(t, 2, "")
	w.MustCtl("heal", "pause", "--why", "test")
	flip(t, w.file(w.stays, 0))
	w.alter(1)
	w.Eventually(60*time.Second, "the damage to be found", func() error {
		rep, err := w.ReplicaOn("ledger", 0, w.stays)
		if err == nil && rep.State != "damaged" {
			err = fmt.Errorf("the replica is %s", rep.State)
		}
		return err
	})
	for _, n := range w.Nodes {
		n.Kill()
	}
	for _, n := range w.Nodes {
		n.Start()
	}
	w.WaitReady()
	w.MustCtl("heal", "resume")
	w.awaitCopies(1)
	w.wantIntact()
}

// A node is down while its voter is removed, and the only other copy is damaged afterwards. The node returns with the
// last intact copy, and deletes it only after the voter has fetched the segment.
func TestIntact_MendedFromANodeThatWasDown(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	w.others[1].Kill()
	w.alter(1)
	w.awaitCopies(1)
	flip(t, w.file(w.stays, 0))
	w.others[1].Start()
	w.others[1].WaitReady()
	w.awaitCopies(1)
	w.wantIntact()
}

// The only voter runs release 0.6, which cannot verify its records on request. The other copy stays until its upgrade.
func TestIntact_TheNodeThatStaysRunsARelease(t *testing.T) {
	w := startUnscrubbed(t, 2, release.Numbered("0.6").Binaries(t))
	upgrade := func(n *harness.Node) {
		n.Stop(30 * time.Second)
		n.Bin = ""
		n.Start()
		n.WaitReady()
	}
	for _, n := range w.Nodes {
		if n != w.stays {
			upgrade(n)
		}
	}
	w.WaitCaughtUp("ledger", 30*time.Second)
	flip(t, w.file(w.stays, 0))
	w.alter(1)
	w.Eventually(60*time.Second, "the copy to wait for the upgrade", func() error {
		if out, _, _ := w.others[0].Ctl("aside", "prune", "-o", "json"); !strings.Contains(out, "cannot verify") {
			return errors.New(out)
		}
		return nil
	})
	upgrade(w.stays)
	w.awaitCopies(1)
	w.wantIntact()
}

// A replica moves while the two other copies of a segment are damaged. The new replica may have come from the
// leaving one alone, so only the check before the removal finds the damage.
func TestIntact_Move(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	spare := w.AddNode()
	spare.Start()
	spare.WaitReady()
	waitAlive(t, w.Cluster, 4)
	flip(t, w.file(w.stays, 0))
	flip(t, w.file(w.others[0], 0))
	job, stderr, code := w.stays.Repair(120*time.Second, "ledger/0", "--node", spare.Name, "--replace", w.others[1].Name,
		"--source", w.others[1].Name)
	mustBeRepaired(t, job, stderr, code)
	w.awaitCopies(3)
	w.wantIntact()
}

// A replica moves away from a dead node while a follower's tail is damaged. If the follower were found to be lost while
// the dead node still had its vote, two of four voters would be left, and the range would take no writes.
// The damage is found before the dead node's files are deleted.
func TestIntact_MoveFromADeadNode(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	spare := w.AddNode()
	spare.Start()
	spare.WaitReady()
	waitAlive(t, w.Cluster, 4)
	damaged, err := w.ReplicaOn("ledger", 0, w.others[0])
	w.must(err)
	w.others[1].Kill()
	flip(t, w.file(w.others[0], 2))
	job, stderr, code := w.stays.Repair(40*time.Second, "ledger/0", "--node", spare.Name, "--replace", w.others[1].Name,
		"--source", w.stays.Name)
	mustBeRepaired(t, job, stderr, code)
	if rep, err := w.ReplicaOn("ledger", 0, w.others[0]); err != nil || rep.ReplicaID != damaged.ReplicaID ||
		rep.State != "following" {
		t.Fatalf("the follower lost its vote before the dead node did: %+v, %v", rep, err)
	}
	w.others[1].Start()
	w.others[1].WaitReady()
	w.Eventually(60*time.Second, "the follower to be rebuilt", func() error {
		rep, err := w.ReplicaOn("ledger", 0, w.others[0])
		if err == nil && (rep.ReplicaID == damaged.ReplicaID || rep.State != "following") {
			err = fmt.Errorf("the replica is %+v", rep)
		}
		return err
	})
	w.awaitCopies(3)
	w.wantIntact()
}

// All copies of a segment are damaged, so no replica goes. Once a trim has deleted that segment, nothing is damaged.
func TestIntact_DeletedDamageHoldsNothingUp(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	for _, n := range w.Nodes {
		flip(t, w.file(n, 0))
	}
	second := harness.SegmentBase(w.file(w.stays, 1))
	w.alter(2)
	waitStep(t, w.Cluster, 60*time.Second, func(adminapi.Repair) bool { return true })
	w.MustCtl("topic", "trim", "ledger", "--before", fmt.Sprint(second), "--yes")
	w.Eventually(60*time.Second, "two replicas", func() error {
		leases, err := w.Leases("ledger")
		if err == nil && len(leases[0].Replicas) != 2 {
			err = fmt.Errorf("the replicas are %+v", leases[0].Replicas)
		}
		return err
	})
}

// Missing and short files are found and replaced without a scrub, a reader or an operator.
func TestIntact_BadFilesAreNoticed(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	manifestOf := func(path string) string { return strings.TrimSuffix(path, layout.Log) + layout.Manifest }
	for _, busy := range []bool{false, true} {
		paths := []string{w.file(w.stays, 0), w.file(w.others[0], 1), manifestOf(w.file(w.others[1], 0))}
		var sizes []int64
		for _, path := range paths {
			info, err := os.Stat(path)
			w.must(err)
			sizes = append(sizes, info.Size())
		}
		stop := func(time.Duration) []harness.Ack { return nil }
		if busy {
			stop = harness.StartLedger(t, w.Bootstrap(), "ledger",
				harness.LedgerOptions{Ranges: 1, Size: 100, InFlight: 4, PerSecond: 200, First: after(w.acks)}).Stop
			w.must(errors.Join(os.Truncate(paths[0], sizes[0]-1), os.Remove(paths[1]), os.Truncate(paths[2], 10)))
		} else {
			w.must(errors.Join(os.Remove(paths[0]), os.Truncate(paths[1], sizes[1]/2), os.Remove(paths[2])))
		}
		began := time.Now()
		w.Eventually(60*time.Second, "the files to be back", func() error {
			for i, path := range paths {
				if info, err := os.Stat(path); err != nil || info.Size() != sizes[i] {
					return fmt.Errorf("%s is missing or short", path)
				}
			}
			return nil
		})
		t.Logf("busy=%t: the files were back after %s", busy, time.Since(began).Round(time.Millisecond))
		w.acks = append(w.acks, stop(60*time.Second)...)
		scrubsClean(t, w.Cluster, 3)
	}
	w.wantIntact()
}

// The commands look for themselves, however new the damage is. Healing is paused, so that the damage stays.
func TestIntact_CommandsCheckTheReplica(t *testing.T) {
	w := startUnscrubbed(t, 3, "")
	victim := w.others[0]
	w.MustCtl("heal", "pause", "--why", "test")
	repair := func(what string) {
		job, stderr, code := w.stays.Repair(60*time.Second, "ledger/0", "--node", victim.Name)
		if err := checkRepaired(job, stderr, code); err != nil {
			t.Errorf("repair of %s: %v", what, err)
		}
	}
	w.must(os.Remove(w.file(victim, 0)))
	if out, _, code := w.stays.Ctl("node", "safe-to-stop", w.others[1].Name); code == 0 ||
		!strings.Contains(out, "its file is missing") {
		t.Errorf("safe-to-stop: exit %d: %s", code, out)
	}
	repair("a known hole")
	w.must(os.Remove(w.file(victim, 1)))
	repair("a missing file")
	flip(t, w.file(victim, 0))
	repair("a flipped bit")
	flip(t, w.file(victim, 2))
	repair("a flipped bit in the tail")
	job, stderr, code := w.stays.Repair(60*time.Second, "ledger/0", "--node", victim.Name)
	if code != 0 || job.Outcome != adminapi.OutcomeNothingToRepair {
		t.Errorf("repair of a healthy replica: exit %d, %+v: %s", code, job, stderr)
	}
	w.MustCtl("heal", "resume")
	w.wantIntact()
}
