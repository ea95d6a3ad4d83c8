//go:build cluster

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/queue"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A node of a release is killed in the middle of its work: a queue is half done, an import runs, the last backup has
// packs, and acknowledged records are only in the write journal. No other replica could hide a loss. This build must
// continue all of it, and a new cluster must restore the store as the release has left it.
func TestStored_UnfinishedWork(t *testing.T) {
	for _, r := range release.Tested() {
		if !r.Has(feature.ShareGroups) { // the newest of the features that are used here
			continue
		}
		t.Run(r.String(), func(t *testing.T) {
			store, untouched := t.TempDir(), t.TempDir()
			source, c := startSingle(t, r), startSingle(t, r, "--store", store, "--backup-interval", "1h")
			n := c.Nodes[0]
			c.startQueue()
			c.startImport(source)
			packed := c.backUpInPacks(store)
			written := c.killWithRecordsInTheJournal()
			c.must(os.CopyFS(untouched, os.DirFS(store)))
			source.produce("copied", 0, 30, 100, kgo.NoCompression())

			if out, code := upgradeCheck(t, harness.Binary(t, "vtopd"), n); code != 0 {
				t.Errorf("upgrade-check ended with %d:\n%s", code, out)
			}
			c.startAll("")
			c.VerifyLedger("ledger", written)
			c.continueQueue()
			c.waitForImport(80)
			c.MustCtl("import", "verify", "old")
			c.MustCtl("upgrade", "finalize")
			c.MustCtl("backup", "now")
			if now := c.packedObjects(store); !slices.Equal(now, packed) {
				t.Errorf("the release had the packed objects %+v, and the next point has %+v", packed, now)
			}
			c.MustCtl("backup", "verify", "--deep")
			c.requireBackedUp(store)
			c.requireHealthy()
			records := c.MustCtl("topic", "consume", "packed/1")
			c.killAll()

			c.Cluster = harness.Start(t, harness.Options{Nodes: 1})
			c.MustCtl("restore", "--from", untouched)
			if got := c.MustCtl("topic", "consume", "packed/1"); got != records || got == "" {
				t.Errorf("the restored range prints %d bytes that differ from the earlier %d", len(got), len(records))
			}
			c.continueQueue()
		})
	}
}

func startSingle(t *testing.T, r release.Release, flags ...string) *storedCluster {
	opt := harness.Options{Nodes: 1, Bin: r.Binaries(t), Flags: flags}
	return &storedCluster{Cluster: harness.Start(t, opt), t: t, release: r}
}

// startQueue leaves a share group that has finished "a" and "c", but neither "b" nor "d". If it loses its progress, it
// begins at the end.
func (c *storedCluster) startQueue() {
	client, ctx := c.connect(kgo.DefaultProduceTopic("jobs"))
	queue.Configure(c.t, client, "share.auto.offset.reset=earliest", "share.delivery.count.limit=1000")
	c.createTopic("jobs", 1, 1)
	c.must(client.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr())
	if got := queue.Work(c.t, c.Bootstrap(), "jobs", "c", "b"); got != "a b c" {
		c.t.Fatalf(`the share group has got %q, want "a b c"`, got)
	}
	queue.Configure(c.t, client, "share.auto.offset.reset=latest")
	c.must(client.ProduceSync(ctx, kgo.StringRecord("d")).FirstErr())
	c.waitForQueueProgress()
}

func (c *storedCluster) waitForQueueProgress() {
	c.t.Helper()
	c.Eventually(storedLimit, "the progress of the share group", func() error {
		out, errOut, _ := c.Nodes[0].Ctl("group", "describe", queue.Group, "-o", "json")
		for _, want := range []string{`"kind": "share"`, `"offset": 1,`, `"lag": 2,`, `"finished": 1`} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("no %s in %s%s", want, out, errOut)
			}
		}
		return nil
	})
}

func (c *storedCluster) continueQueue() {
	c.t.Helper()
	c.waitForQueueProgress()
	if got := queue.Work(c.t, c.Bootstrap(), "jobs", "d"); got != "b d" {
		c.t.Errorf(`the share group has got %q, want the unfinished "b d"`, got)
	}
}

func (c *storedCluster) startImport(source *storedCluster) {
	source.createTopic("copied", 1, 1)
	source.produce("copied", 0, 50, 100, kgo.NoCompression())
	c.MustCtl("import", "start", "old", "--from", source.Nodes[0].Kafka, "--topics", "copied")
	c.waitForImport(50)
}

// waitForImport waits until the import runs, and has copied its only range up to an offset.
func (c *storedCluster) waitForImport(end int64) {
	c.t.Helper()
	c.Eventually(storedLimit, fmt.Sprint("a running import at offset ", end), func() error {
		var all adminapi.Imports
		if err := c.Nodes[0].Get("/v1/imports", &all); err != nil {
			return err
		}
		if list := all.Imports; len(list) == 1 && len(list[0].Topics) == 1 && len(list[0].Topics[0].Ranges) == 1 {
			if r := list[0].Topics[0].Ranges[0]; r.End == end && r.Error == "" {
				return nil
			}
		}
		text, _ := json.Marshal(all)
		return fmt.Errorf("the imports are %s", text)
	})
}

// backUpInPacks takes a point in which the ranges of the topic "packed" are in packs, and returns their objects.
func (c *storedCluster) backUpInPacks(store string) []archive.Object {
	const ranges = 3
	c.MustCtl("backup", "now") // or the node's first point could come between the writes, and pack only some ranges
	c.createTopic("packed", ranges, 1)
	for index := range int32(ranges) {
		c.produce("packed", index, 20, 100, kgo.NoCompression())
	}
	c.MustCtl("backup", "now")
	packed := c.packedObjects(store)
	if len(packed) < ranges || !slices.ContainsFunc(packed, func(o archive.Object) bool { return o.PackSize > 2*o.Size }) {
		c.t.Fatalf("release %s did not put %d ranges into one pack: %+v", c.release, ranges, packed)
	}
	return packed
}

func (c *storedCluster) packedObjects(store string) (packed []archive.Object) {
	_, p := c.lastPoint(store)
	topic := p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == "packed" })]
	for _, r := range topic.Ranges {
		packed = append(packed, r.Objects...)
	}
	return slices.DeleteFunc(packed, func(o archive.Object) bool { return !o.IsPacked() })
}

// killWithRecordsInTheJournal returns the acknowledged records of the topic "ledger", of which its segments lack some.
func (c *storedCluster) killWithRecordsInTheJournal() []harness.Ack {
	const ranges = 20
	n := c.Nodes[0]
	c.createTopic("ledger", ranges, 1)
	id, err := c.TopicID("ledger")
	c.must(err)
	ledger := harness.StartLedger(c.t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: ranges, Size: 500, InFlight: 100})
	ledger.WaitMore(10_000, storedLimit)
	written := ledger.Stop(storedLimit)
	n.Kill()

	files, _ := filepath.Glob(filepath.Join(n.Dir, "store", "ranges", id+"-*", "*.log"))
	inSegments := 0
	for _, file := range files { // a copy, because the export also reads the journal of the file's data directory
		alone := filepath.Join(c.t.TempDir(), filepath.Base(file))
		c.must(os.WriteFile(alone, mustRead(c.t, file), 0o600))
		stdout, _, _ := n.Ctl("segment", "export", alone)
		inSegments += strings.Count(stdout, "\n")
	}
	c.t.Logf("the segments have %d of %d acknowledged records", inSegments, len(written))
	if len(files) != ranges || inSegments >= len(written) {
		c.t.Fatalf("no record is only in the journal: %d segments have %d of %d", len(files), inSegments, len(written))
	}
	return written
}
