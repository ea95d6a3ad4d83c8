//go:build cluster

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// patience is the limit of every wait. Only a failing test reaches it.
const patience = 2 * time.Minute

// rollout is a cluster of a release under load: a producer with default timing, a group of each protocol, and a
// compacted topic.
type rollout struct {
	t             *testing.T
	c             *harness.Cluster
	old           string // the directory of the release's binaries
	orders, keyed *harness.Ledger
	groups        []*harness.Members
	topics        int
}

// startRollout starts the binaries in a directory, with more flags. The empty directory means this build.
func startRollout(t *testing.T, bin string, flags ...string) *rollout {
	o := &rollout{t: t, old: bin}
	o.c = harness.Start(t, harness.Options{Nodes: 3, Bin: o.old, Flags: flags})
	createTopic(o.c, "orders", "--ranges", "3", "--config", "segment.bytes=1048576")
	createTopic(o.c, "keyed", "--ranges", "1", "--config", "cleanup.policy=compact", "--config", "segment.ms=2000",
		"--config", "min.cleanable.dirty.ratio=0")
	seeds := o.c.Bootstrap()
	o.orders = harness.StartLedger(t, seeds, "orders",
		harness.LedgerOptions{Ranges: 3, Size: 1024, InFlight: 32, PerSecond: 300, Plain: true})
	o.keyed = harness.StartLedger(t, seeds, "keyed",
		harness.LedgerOptions{Ranges: 1, Size: 512, InFlight: 16, PerSecond: 100, Client: []kgo.Opt{harness.Keyed()}})
	o.groups = []*harness.Members{
		harness.StartMembers(t, seeds, "classic", "orders", 2),
		harness.StartMembers(t, seeds, "consumer", "orders", 1, kgo.ServerSideBalancer()),
	}
	o.orders.WaitMore(300, patience)
	return o
}

// createTopic waits until a new cluster sees all its nodes.
func createTopic(c *harness.Cluster, name string, flags ...string) {
	c.T.Helper()
	c.Eventually(patience, "topic "+name, func() error {
		return succeeds(c.Running()[0].Ctl(append([]string{"topic", "create", name, "--replicas", "3"}, flags...)...))
	})
	c.Holder(name, 0)
}

func succeeds(stdout, stderr string, code int) error {
	if code != 0 {
		return fmt.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
	return nil
}

// restart takes the steps of docs/upgrade.md for one node, and then uses the cluster. bin is "" for this build.
func (o *rollout) restart(n *harness.Node, bin string) {
	o.t.Helper()
	o.c.Eventually(patience, "safe to stop "+n.Name, func() error {
		return succeeds(n.Ctl("node", "safe-to-stop", n.Name))
	})
	if code := n.Stop(patience); code != 0 {
		o.t.Fatalf("%s ended with %d", n.Name, code)
	}
	n.Bin = bin
	n.Start()
	n.WaitReady()
	o.c.WaitInSync("orders", patience)
	o.c.LeadAt("keyed", 0, n) // so that each build leads a compaction that the other follows
	leader, err := o.c.Leases("keyed")
	if err != nil {
		o.t.Fatal(err)
	}
	o.c.Eventually(patience, "a compaction", func() error {
		_, err := o.c.CompactedTo("keyed", leader[0].HighWatermark)
		return err
	})
	o.topics++
	o.c.Eventually(patience, "a new topic", func() error {
		return succeeds(n.Ctl("topic", "create", fmt.Sprint("t", o.topics)))
	})
	o.orders.WaitMore(300, patience)
	wantEqualStates(o.c)
}

func wantEqualStates(c *harness.Cluster) {
	c.T.Helper()
	c.Eventually(patience, "one state hash on all nodes", func() error {
		var h adminapi.StateHashes
		if err := c.Nodes[0].Get("/v1/state-hash", &h); err != nil {
			return err
		}
		for _, n := range h.Nodes {
			if n.Index != h.Index || n.Hash == "" {
				return fmt.Errorf("not at one index: %+v", h)
			} else if n.Hash != h.Nodes[0].Hash {
				c.T.Fatalf("the metadata differs: %+v", h)
			}
		}
		return nil
	})
}

// ctl runs this build's vtopctl against a node of any build, and checks its exit code and its words.
func ctl(t *testing.T, n *harness.Node, command string, code int, says ...string) {
	t.Helper()
	bin := n.Bin
	n.Bin = ""
	stdout, stderr, got := n.Ctl(strings.Fields(command)...)
	n.Bin = bin
	wantWords(t, "vtopctl "+command, stdout+stderr, says...)
	if got != code {
		t.Errorf("vtopctl %s: exit code %d, want %d:\n%s%s", command, got, code, stdout, stderr)
	}
}

// waitForStatus waits, because a node learns from heartbeats which others are up.
func waitForStatus(c *harness.Cluster, n *harness.Node, says string) {
	c.T.Helper()
	c.Eventually(patience, "a status that says "+says, func() error {
		if stdout, _, _ := n.Ctl("status"); !strings.Contains(stdout, says) {
			return errors.New(stdout)
		}
		return nil
	})
}

func wantWords(t *testing.T, what, text string, says ...string) {
	t.Helper()
	for _, want := range says {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("%s does not say %q:\n%s", what, want, text)
		}
	}
}

// verify stops the load. No write may have failed, and no record may be missing for a reader or a group. It
// returns what was acknowledged.
func (o *rollout) verify() (acks, keyed []harness.Ack) {
	o.t.Helper()
	acks, keyed = o.orders.Stop(patience), o.keyed.Stop(patience)
	o.c.VerifyLedger("orders", acks)
	ends := map[int32]int64{}
	for _, l := range o.c.WaitCaughtUp("orders", patience) {
		ends[l.Range] = l.HighWatermark
	}
	for _, group := range o.groups {
		o.c.Eventually(patience, "a group at the end", func() error { return group.Reached(ends, acks) })
		if err := errors.Join(group.Breaches()...); err != nil {
			o.t.Error(err)
		}
	}
	wantLatestValues(o.c, keyed)
	return acks, keyed
}

func wantLatestValues(c *harness.Cluster, keyed []harness.Ack) {
	c.T.Helper()
	read, err := c.ReadCompacted("keyed")
	if err == nil {
		err = harness.CheckLatest(keyed, read)
	}
	if err != nil {
		c.T.Error(err)
	}
	c.T.Logf("compaction has left %d of %d acknowledged records", len(read), len(keyed))
}

// Three nodes of a release are upgraded one by one under load. One goes back and is upgraded again, and the upgrade is
// finalized. After that, the release can neither open a data directory nor join, unless it has this build's level.
func TestRollingUpgrade_WithAWayBack(t *testing.T) {
	for _, r := range release.Rolling() {
		t.Run(r.String(), func(t *testing.T) {
			o := startRollout(t, r.Binaries(t))
			n1, n2, n3 := o.c.Nodes[0], o.c.Nodes[1], o.c.Nodes[2]
			ctl(t, n1, "upgrade status", 0, fmt.Sprint("feature level ", r.Level), "n3")
			wantSafe(t, n1, "running", "equal to the old version's")

			o.restart(n1, "")
			ctl(t, n1, "status", 0, "The nodes run different versions")
			ctl(t, n3, "upgrade status", 0, "n2")
			if r.Level == feature.Max { // this build has no feature that the release lacks
				o.finishAtTheSameLevel()
				o.verify()
				return
			}
			ctl(t, n3, "upgrade status", 0, "next step: upgrade n2")
			ctl(t, n1, "upgrade finalize", 3, `node "n2"`, "upgrade it first")
			ctl(t, n2, "upgrade finalize", 3)
			o.restart(n2, "")
			o.restart(n3, "")
			waitForStatus(o.c, n2, "ready to finalize")
			if !r.Has(feature.ManifestIndex) {
				wantNoIndex(o.c)
			}
			ctl(t, n2, "upgrade finalize --dry-run", 0, "nothing was changed")

			n2.Kill() // its registration still has the new level, but it may come back with the old build
			ctl(t, n1, "upgrade finalize", 3, `node "n2" does not answer`)
			waitForStatus(o.c, n1, "once all nodes are up")
			n2.Bin = o.old
			n2.Start()
			n2.WaitReady()
			o.restart(n2, o.old)
			ctl(t, n1, "upgrade finalize", 3, "upgrade it first")
			o.restart(n2, "")

			transact := transactCommand(t, "in-a-transaction")
			if !r.Has(feature.Transactions) {
				ctl(t, n1, transact, 3, "upgrade finalize")
			}
			finalizeThroughKafka(t, o.c)
			ctl(t, n1, transact, 0, "is committed")
			ctl(t, n3, "upgrade finalize", 0, fmt.Sprint("the cluster is at feature level ", feature.Max))
			ctl(t, n3, "upgrade status", 0, "the upgrade is complete")
			o.restart(n1, "")
			ctl(t, n1, "topic consume t1 --isolation-level read_committed", 0, "in-a-transaction")
			wantNoWayBack(t, o, n3)
			o.verify()
		})
	}
}

// transactCommand returns the arguments of vtopctl that write a value to the topic t1 in a transaction.
func transactCommand(t *testing.T, value string) string {
	t.Helper()
	input := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(input, []byte(value+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return "topic produce t1 --transactional-id import --file " + input
}

// finishAtTheSameLevel continues after the first node if there is nothing to finalize. Transactions work throughout,
// and a node can go back even after vtopctl upgrade finalize.
func (o *rollout) finishAtTheSameLevel() {
	t, n1, n2, n3 := o.t, o.c.Nodes[0], o.c.Nodes[1], o.c.Nodes[2]
	ctl(t, n1, transactCommand(t, "mixed"), 0, "is committed")
	o.restart(n2, "")
	o.restart(n3, "")
	ctl(t, n1, transactCommand(t, "discarded")+" --abort", 0, "is aborted")
	ctl(t, n1, transactCommand(t, "upgraded"), 0, "is committed")
	ctl(t, n3, "upgrade status", 0, "the upgrade is complete")
	ctl(t, n2, "upgrade finalize --dry-run", 0, fmt.Sprint("already at feature level ", feature.Max))
	ctl(t, n2, "upgrade finalize", 0, fmt.Sprint("the cluster is at feature level ", feature.Max))

	n2.Kill()
	n2.Bin = o.old
	n2.Start()
	n2.WaitReady()
	o.restart(n2, o.old)
	o.c.LeadAt("t1", 0, n2)
	ctl(t, n2, transactCommand(t, "back"), 0, "is committed")
	o.c.Eventually(patience, "the committed records", func() error {
		stdout, stderr, _ := n2.Ctl("topic", "consume", "t1", "--isolation-level", "read_committed", "-o", "raw")
		if want := "mixed\nupgraded\nback\n"; stdout != want {
			return fmt.Errorf("got %q, want %q: %s", stdout, want, stderr)
		}
		return nil
	})
	o.restart(n2, "")
}

// wantNoIndex seals a segment, and checks that no manifest has the index that the release cannot read.
func wantNoIndex(c *harness.Cluster) {
	c.T.Helper()
	c.Eventually(patience, "a seal", func() error { return succeeds(c.Nodes[0].Ctl("seal", "orders/0")) })
	var names []string
	for _, n := range c.Nodes {
		found, _ := filepath.Glob(filepath.Join(n.Dir, "store/ranges/*/*"+manifest.ManifestSuffix))
		names = append(names, found...)
	}
	if len(names) == 0 {
		c.T.Error("no node has a manifest")
	}
	for _, name := range names {
		m, err := manifest.ReadFile(vfs.OS(), name)
		if err == nil && m.Index != nil {
			err = errors.New("it has an index")
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) { // compaction deletes manifests
			c.T.Fatalf("%s, before the upgrade is finalized: %v", name, err)
		}
	}
}

func finalizeThroughKafka(t *testing.T, c *harness.Cluster) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "vtop.level", MaxVersionLevel: feature.Max, UpgradeType: 1},
	}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.ErrorCode != 0 {
		t.Fatalf("UpdateFeatures: %+v, %v", resp, err)
	}
	c.Eventually(patience, "the new level on every node", func() error {
		for _, n := range c.Nodes {
			if s, err := n.Status(); err != nil || s.FeatureLevel != feature.Max {
				return fmt.Errorf("%s: %+v, %v", n.Name, s, err)
			}
		}
		return nil
	})
}

// wantNoWayBack starts the release on a finalized data directory, and on an empty one.
func wantNoWayBack(t *testing.T, o *rollout, n *harness.Node) {
	t.Helper()
	n.Stop(patience)
	before := contents(t, n.Dir)
	for _, r := range release.All {
		if r.Level == feature.Max {
			continue
		}
		n.Bin = r.Binaries(t)
		n.Start()
		if code := n.WaitEnd(patience); code != 2 && (r.Format > 1 || code != 1) {
			t.Errorf("release %s ended with %d on a finalized data directory, want 2, or 1 for format 1", r, code)
		}
		wantContents(t, n.Dir, before)
	}
	n.Bin = ""
	n.Start()
	n.WaitReady()

	late := o.c.AddNode()
	late.Start()
	o.c.Eventually(patience, "the refusal of an old node", func() error {
		if !strings.Contains(late.Log(), "needs a newer vtopd") {
			return errors.New(late.LogTail(3))
		}
		return nil
	})
	late.Kill()
	if lines, err := o.c.NodeLines(); err != nil || len(lines) != 3 {
		t.Errorf("the nodes are %+v (%v), want only the first three", lines, err)
	}
	o.c.Nodes = o.c.Nodes[:3]
}
