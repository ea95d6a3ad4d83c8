//go:build cluster

package repair

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// scrubbed is the output of `vtopctl scrub -o json`.
type scrubbed struct {
	Verdicts []adminapi.ScrubVerdict `json:"verdicts"`
	Summary  adminapi.ScrubSummary   `json:"summary"`
}

func scrub(t *testing.T, n *harness.Node) (out scrubbed, code int) {
	t.Helper()
	text, errOut, code := n.Ctl("scrub", "ledger", "-o", "json")
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		t.Fatalf("vtopctl scrub: exit %d: %v in %q: %s", code, err, text, errOut)
	}
	return out, code
}

// scrubsClean waits until a scrub covers the given number of replicas and finds no damage.
func scrubsClean(t *testing.T, c *harness.Cluster, replicas int) {
	t.Helper()
	c.Eventually(60*time.Second, "a scrub without damage", func() error {
		out, code := scrub(t, running(t, c))
		nodes := map[string]bool{}
		for _, v := range out.Verdicts {
			nodes[v.Node] = true
		}
		if code != 0 || out.Summary.OK == 0 || out.Summary.Bad+out.Summary.Unknown > 0 || len(nodes) < replicas {
			return fmt.Errorf("exit %d, %d replicas, %+v", code, len(nodes), out.Summary)
		}
		return nil
	})
}

// files returns the size and modification time of every sealed segment, by name.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, path := range harness.SealedFiles(dir) {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		out[filepath.Base(path)] = fmt.Sprintf("%d %s", info.Size(), info.ModTime())
	}
	return out
}

// I9: one bit flips in a sealed segment of a running replica, once on a follower and once on the leader. Scrub names
// the node and the segment, and clients read correct data throughout. Only that segment is replaced: the replica
// keeps its other files and its id.
func TestDamage_FlippedBitIsFoundAndReplacedAlone(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--scrub-rate", "0"}, base...)})
	createTopic(t, c, "ledger", 1, 3, smallSegments...)
	acks := fill(t, c, 1, 8*mib, 4096, 1)
	c.WaitCaughtUp("ledger", 30*time.Second)
	for _, n := range c.Nodes {
		sealed(t, c, 0, n, 6)
	}
	scrubsClean(t, c, 3)
	for i, who := range []string{"follower", "leader"} {
		t.Run(who, func(t *testing.T) {
			victim := replicasOf(t, c, 0)[1-i]
			was, err := c.ReplicaOn("ledger", 0, victim)
			if err != nil {
				t.Fatal(err)
			}
			dir := c.RangeDir("ledger", 0, victim)
			good, bad := files(t, dir), harness.SealedFiles(dir)[2+i]
			flip(t, bad)
			out, code := scrub(t, running(t, c, victim))
			if code != 3 || out.Summary.Bad != 1 {
				t.Errorf("scrub: exit %d, %+v", code, out.Summary)
			}
			for _, v := range out.Verdicts {
				if v.Verdict == adminapi.ScrubBad &&
					(v.Node != victim.Name || v.Base != harness.SegmentBase(bad) || v.Reason == "") {
					t.Errorf("scrub reports %+v, but the damage is in %s on %s", v, filepath.Base(bad), victim.Name)
				}
			}
			readBack(t, c, acks)
			healedInPlace(t, c, victim, bad)
			scrubsClean(t, c, 3)
			if now, err := c.ReplicaOn("ledger", 0, victim); err != nil || now.ReplicaID != was.ReplicaID ||
				now.Role != "voter" {
				t.Errorf("replica %+v (%v), it was %+v", now, err, was)
			}
			changed := 0
			for name, stamp := range files(t, dir) {
				if good[name] != stamp {
					changed++
					if name != filepath.Base(bad) {
						t.Errorf("%s was modified, but only %s was damaged", name, filepath.Base(bad))
					}
				}
			}
			t.Logf("%d of %d files of %s changed", changed, len(good), victim.Name)
		})
	}
	c.VerifyLedger("ledger", acks)
}

// readBack reads all acknowledged and retained records with a Kafka client.
func readBack(t *testing.T, c *harness.Cluster, acks []harness.Ack) {
	t.Helper()
	_, l := c.Holder("ledger", 0)
	if err := harness.CheckLedger(acks,
		harness.ReadAll(t, c.Bootstrap(), "ledger", map[int32]int64{0: l.HighWatermark}), l); err != nil {
		t.Error(err)
	}
}

// healedInPlace waits until the file is valid again, and checks that the repair copied only that segment.
func healedInPlace(t *testing.T, c *harness.Cluster, victim *harness.Node, bad string) {
	t.Helper()
	c.Eventually(60*time.Second, filepath.Base(bad)+" healed on "+victim.Name, func() error {
		if _, errOut, code := victim.Ctl("segment", "verify", bad); code != 0 {
			return errors.New(strings.TrimSpace(errOut))
		}
		return nil
	})
	job := waitStep(t, c, 30*time.Second, func(j adminapi.Repair) bool {
		return j.Destination == victim.Name && j.InPlace && j.Step == adminapi.StepDone
	})
	if job.Segments != 1 || job.Outcome != adminapi.OutcomeHealthy || job.Origin == "operator" {
		t.Errorf("healed by %+v", job)
	}
	t.Logf("healed by repair %d (%s, %s): %d segment, %d bytes from %v", job.ID, job.Origin, job.Reason, job.Segments,
		job.Bytes, job.Sources)
}

// I9: the segments of a repair's source are corrupted before they are copied. A source verifies data against its
// manifest before it sends it, so it refuses these segments and repairs itself. If it sent them, the destination
// would report and drop it. The repair may use only this source, so it requests every segment there, and succeeds
// once the source is repaired.
func TestDamage_CorruptSourceIsDroppedAndHeals(t *testing.T) {
	c, spare := withSpare(t, harness.Options{Flags: []string{"--scrub-rate", "0"}}, 1, smallSegments...)
	acks := fill(t, c, 1, 16*mib, 4096, 1)
	c.WaitCaughtUp("ledger", 30*time.Second)
	has := replicasOf(t, c, 0)
	leader, source, replaced := has[0], has[1], has[2]
	segments := sealed(t, c, 0, source, 14)
	run := leader.StartRepair("ledger/0", "--node", spare.Name, "--replace", replaced.Name, "--source", source.Name,
		"--max-rate", "3MiB/s")
	waitStep(t, c, 30*time.Second, transferring(spare))
	var rotten []string
	for _, path := range segments[8:] { // not copied yet
		flip(t, path)
		rotten = append(rotten, path)
	}
	job, stderr, code := run.Wait(180 * time.Second)
	mustBeRepaired(t, job, stderr, code)
	sourceWasRejected(t, c, job, source)
	if n, err := harness.CompareSealed(c.RangeDir("ledger", 0, leader), c.RangeDir("ledger", 0, spare),
		job.SealedEnd); err != nil || n == 0 {
		t.Errorf("%d segments compared with the leader's: %v", n, err)
	}
	scrub(t, leader) // finds the damage in segments that the repair did not request
	for _, path := range rotten {
		c.Eventually(60*time.Second, filepath.Base(path)+" healed on "+source.Name, func() error {
			if _, errOut, code := source.Ctl("segment", "verify", path); code != 0 {
				return errors.New(strings.TrimSpace(errOut))
			}
			return nil
		})
	}
	scrubsClean(t, c, 3)
	c.VerifyLedger("ledger", acks)
}

// sourceWasRejected checks that the repair dropped the source, or that the source refused the corrupt segments and
// started its own repair.
func sourceWasRejected(t *testing.T, c *harness.Cluster, job adminapi.Repair, source *harness.Node) {
	t.Helper()
	for _, d := range job.DroppedSources {
		if d.Node == source.Name && d.Reason != "" {
			t.Logf("dropped: %+v", d)
			return
		}
	}
	jobs, err := c.Repairs(true)
	mends := slices.IndexFunc(jobs, func(j adminapi.Repair) bool { return j.Destination == source.Name && j.InPlace })
	if mends < 0 || !strings.Contains(source.Log(), "refused a segment request") {
		t.Errorf("%s was not dropped (%+v) and did not refuse the corrupt segments: %+v (%v)", source.Name,
			job.DroppedSources,
			jobs, err)
		return
	}
	t.Logf("%s refused the corrupt segments and is repairing them: repair %d, %s", source.Name, jobs[mends].ID,
		jobs[mends].Reason)
}
