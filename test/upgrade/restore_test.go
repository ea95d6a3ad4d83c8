//go:build cluster

package upgrade

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// One cluster of the latest release, with a tiered topic, is upgraded under load. One node is taken back and upgraded
// again. The cluster is then finalized, backed up and destroyed. New clusters must restore a point of the release, and
// every record and offset that both versions wrote.
func TestRollingUpgrade_ThenRestored(t *testing.T) {
	store := t.TempDir()
	withStore := []string{"--store", store}
	o := startRollout(t, release.Latest().Binaries(t), withStore...)
	o.c.MustCtl("topic", "alter", "orders", "--config", "remote.storage.enable=true", "--config", "local.retention.ms=0")
	back := o.c.Nodes[1]
	o.tierAndRead(back)
	for _, group := range o.groups {
		o.c.Eventually(patience, "a commit in every range", func() error {
			if offsets, _ := group.Acknowledged(); len(offsets) < 3 {
				return fmt.Errorf("the group has the offsets %v", offsets)
			}
			return nil
		})
	}
	early, least := o.orders.Acks(), groupOffsets(t, o.c)
	var released adminapi.Point
	back.CtlJSON(&released, "backup", "now")
	most := groupOffsets(t, o.c)

	for _, n := range o.c.Nodes {
		o.restart(n, "")
		o.tierAndRead(n)
	}
	for _, bin := range []string{o.old, ""} {
		o.restart(back, bin)
		o.tierAndRead(back)
	}
	o.c.MustCtl("upgrade", "finalize")
	o.tierAndRead(back)
	o.c.MustCtl("restore", "--topic", "orders", "--as", "earlier", "--point", released.Name)
	o.c.VerifyReadable("earlier", early)

	acks, keyed := o.verify()
	for _, group := range o.groups {
		group.Stop()
	}
	offsets := groupOffsets(t, o.c)
	o.c.MustCtl("backup", "now")
	for _, n := range o.c.Nodes {
		n.Kill()
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
	}

	earlier := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--store", t.TempDir()}})
	earlier.MustCtl("restore", "--from", store, "--point", released.Name)
	read := earlier.VerifyLedger("orders", early)
	if len(read) >= len(acks) {
		t.Errorf("the release's point has %d records, want fewer than the %d at the end", len(read), len(acks))
	}
	wantOffsetsBetween(t, groupOffsets(t, earlier), least, most)
	for _, n := range earlier.Nodes {
		n.Kill()
	}

	restored := harness.Start(t, harness.Options{Nodes: 3, Flags: withStore})
	restored.MustCtl("restore", "--from", store)
	restored.VerifyLedger("orders", acks)
	wantLatestValues(restored, keyed)
	if got := groupOffsets(t, restored); !reflect.DeepEqual(got, offsets) {
		t.Errorf("the restored groups have the offsets %v, want %v", got, offsets)
	}
	ctl(t, restored.Nodes[0], transactCommand(t, "after"), 0, "is committed")
	wantEqualStates(restored)
	restored.MustCtl("backup", "now")
	restored.MustCtl("backup", "safe-to-delete", "--stopped")
}

// tierAndRead makes a node lead orders/0, and move all that is written so far into the store. The node must then serve
// every acknowledged record of that range, whichever version has tiered it.
func (o *rollout) tierAndRead(n *harness.Node) {
	o.t.Helper()
	o.c.LeadAt("orders", 0, n)
	acks := slices.DeleteFunc(o.orders.Acks(), func(a harness.Ack) bool { return a.Range != 0 })
	last := slices.MaxFunc(acks, func(a, b harness.Ack) int { return cmp.Compare(a.Offset, b.Offset) }).Offset
	o.c.Eventually(patience, "a seal", func() error { return succeeds(n.Ctl("seal", "orders/0")) })
	o.c.Eventually(patience, "a backup", func() error { return succeeds(n.Ctl("backup", "now")) })
	o.c.Eventually(patience, fmt.Sprint("offset ", last, " only in the tier"), func() error {
		var segments []adminapi.Segment
		err := n.Get("/v1/segments/orders/0", &segments)
		if !slices.ContainsFunc(segments, func(s adminapi.Segment) bool {
			return s.State == adminapi.SegmentTiered && s.End > last
		}) {
			return fmt.Errorf("the segments are %+v: %v", segments, err)
		}
		logs, _ := filepath.Glob(filepath.Join(o.c.RangeDir("orders", 0, n), "*"+manifest.LogSuffix))
		if len(logs) == 0 || harness.SegmentBase(logs[0]) <= last {
			return fmt.Errorf("%s has the files %v", n.Name, logs)
		}
		return nil
	})
	read := harness.ReadAll(o.t, o.c.Bootstrap(), "orders", map[int32]int64{0: last + 1})
	if err := harness.CheckLedger(acks, read); err != nil {
		o.t.Fatalf("read through %s: %v", n.Name, err)
	}
}

// An upgraded node plans the restore, but a Raft leader of release 0.4 gives the topic its settings.
func TestMixed_ARestoredTopicKeepsItsRetention(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: release.LastWithout(feature.HeldPoints).Binaries(t),
		Flags: []string{"--store", t.TempDir()}})
	c.MustCtl("defaults", "alter", "--config", "retention.ms=-1")
	c.MustCtl("topic", "create", "orders")
	c.MustCtl("backup", "now")
	c.MustCtl("defaults", "alter", "--config", "retention.ms=1000")
	n := c.Nodes[(slices.Index(c.Nodes, c.RaftLeader())+1)%len(c.Nodes)]
	n.Stop(patience)
	n.Bin = ""
	n.Start()
	n.WaitReady()
	n.CtlJSON(new(adminapi.RestorePlan), "restore", "--topic", "orders", "--as", "copy")
	var restored adminapi.Topic
	if n.CtlJSON(&restored, "topic", "describe", "copy"); restored.Config["retention.ms"] != "-1" {
		t.Errorf("the restored topic has the settings %v, want retention.ms=-1", restored.Config)
	}
}

// groupOffsets returns the offsets of a rollout's groups, for each of the three ranges.
func groupOffsets(t *testing.T, c *harness.Cluster) map[string][]int64 {
	t.Helper()
	var leases []adminapi.Lease
	c.Running()[0].CtlJSON(&leases, "lease", "list", "orders")
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	out := map[string][]int64{}
	for _, group := range []string{"classic", "consumer"} {
		fetched, err := kadm.NewClient(client).FetchOffsets(t.Context(), group)
		for index := range int32(3) {
			offset, ok := fetched.Lookup("orders", index)
			if !ok || offset.At <= 0 {
				t.Fatalf("group %s has no offset for orders/%d: %v, %v", group, index, fetched, err)
			}
			for _, g := range leases[index].Gaps { // OffsetFetch moves a group past a gap
				if offset.At == g.To {
					offset.At = g.From
				}
			}
			out[group] = append(out[group], offset.At)
		}
	}
	return out
}

// wantOffsetsBetween checks the offsets of groups that went on committing while a point was taken.
func wantOffsetsBetween(t *testing.T, got, least, most map[string][]int64) {
	t.Helper()
	for group, offsets := range got {
		for i, at := range offsets {
			if at < least[group][i] || at > most[group][i] {
				t.Errorf("group %s is at %d in orders/%d, want %d to %d", group, at, i, least[group][i], most[group][i])
			}
		}
	}
}
