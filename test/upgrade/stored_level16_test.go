//go:build cluster

package upgrade

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// eachWith runs a subtest for each release that has a feature.
func eachWith(t *testing.T, f feature.Feature, test func(*testing.T, release.Release)) {
	for _, r := range release.Tested() {
		if r.Has(f) {
			t.Run(r.String(), func(t *testing.T) { test(t, r) })
		}
	}
}

// A node of a release is killed while its write journal has blocks beyond the size of a new file. No other replica
// could hide a loss.
func TestStored_UnfinishedGrownJournal(t *testing.T) {
	eachWith(t, feature.GrowingJournal, func(t *testing.T, r release.Release) {
		const ranges = 300
		c := startSingle(t, r)
		n := c.Nodes[0]
		c.MustCtl("topic", "create", "ledger", "--ranges", fmt.Sprint(ranges))
		ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
			harness.LedgerOptions{Ranges: ranges, Size: 4000, InFlight: ranges, PerSecond: 2000})
		c.Eventually(5*storedLimit, "blocks in the grown part of the journal", func() error {
			if usesGrownPart(n) {
				if n.Pause(); usesGrownPart(n) {
					return nil
				}
				n.Resume()
			}
			return errors.New("not yet")
		})
		n.Kill()
		n.Resume() // so that it counts as running after its next start
		if out, code := upgradeCheck(t, harness.Binary(t, "vtopd"), n); code != 0 {
			t.Errorf("upgrade-check ended with %d:\n%s", code, out)
		}
		c.startAll("")
		ledger.WaitMore(ranges, storedLimit)
		c.VerifyLedger("ledger", ledger.Stop(storedLimit))
		c.requireHealthy()
	})
}

// usesGrownPart reports whether a file that a start would replay has a block beyond the first 16 MiB.
func usesGrownPart(n *harness.Node) bool {
	const saltsAt, saltBytes, newFile = 16, 8, 16 << 20
	state, _ := os.ReadFile(filepath.Join(n.Dir, "store", "writes.state"))
	for i := 0; i < 2 && len(state) >= saltsAt+2*saltBytes; i++ {
		salt, part := state[saltsAt+i*saltBytes:][:saltBytes], make([]byte, 128<<10)
		if f, err := os.Open(filepath.Join(n.Dir, "store", fmt.Sprint(i, ".writes"))); err == nil {
			_, _ = f.ReadAt(part, newFile) // a smaller file leaves zeros
			_ = f.Close()
		}
		if binary.BigEndian.Uint64(salt) != 0 && bytes.Contains(part, salt) {
			return true
		}
	}
	return false
}

// A release has set records aside, with notes that say when they may go. This build must follow those notes.
func TestStored_UnfinishedSetAside(t *testing.T) {
	eachWith(t, feature.AsideNotes, func(t *testing.T, r release.Release) {
		c := startSingle(t, r)
		c.loseSegments("waiting", "given-up")
		c.Eventually(storedLimit, "a recovery without records", func() error {
			return succeeds(c.Nodes[0].Ctl("range", "recover", "given-up/0", "--empty", "--from", c.Nodes[0].Name,
				"--accept-data-loss", "--confirm", "given-up/0"))
		})
		c.waitForNotes("keep: ")
		before := c.setAside("given-up/0 stays automatic", "waiting/0 waits automatic")
		c.stopAll()
		notes := c.notes()

		c.startAll("")
		after := c.setAside("given-up/0 stays automatic", "waiting/0 waits automatic")
		if !slices.Equal(after, before) || c.notes() != notes {
			t.Errorf("release %s had %q with the notes\n%s\nand this build has %q with\n%s", r, before, notes,
				after, c.notes())
		}
		c.MustCtl("topic", "delete", "waiting", "--yes")
		c.MustCtl("topic", "delete", "given-up", "--yes")
		c.setAside()
	})
}

// loseSegments restarts a node of the release without the segments of new topics, whose last records are then only in
// its write journal.
func (c *storedCluster) loseSegments(topics ...string) {
	var files []string
	for _, topic := range topics {
		c.createTopic(topic, 1, 1)
		c.produce(topic, 0, 3, 100, kgo.NoCompression())
	}
	c.stopAll() // writes the durable marks, by which a start notices the loss
	c.startAll(c.release.Binaries(c.t))
	store := filepath.Join(c.Nodes[0].Dir, "store")
	for _, topic := range topics {
		text, err := c.TopicID(topic)
		c.must(err)
		id, err := vtop.ParseUUID(text)
		c.must(err)
		files = append(files, filepath.Join(store, "ranges", text+"-0", fmt.Sprintf("%020d.log", 0)))
		c.Eventually(storedLimit, "a record in the write journal", func() error { // the first writes bypass it
			c.produce(topic, 0, 3, 100, kgo.NoCompression())
			blocks, err := writejournal.Read(vfs.OS(), store, vtop.StorageID{})
			if !slices.ContainsFunc(blocks, func(b writejournal.Block) bool { return b.Range.Topic == id }) {
				return fmt.Errorf("it has %d other blocks: %v", len(blocks), err)
			}
			return nil
		})
	}
	c.killAll()
	for _, file := range files {
		c.must(os.Remove(file))
	}
	c.startAll(c.release.Binaries(c.t))
}

// notes returns the text of the notes about what was set aside from the write journal.
func (c *storedCluster) notes() (text string) {
	files, _ := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "store", "aside", "write-journal", "*.why"))
	for _, file := range files {
		note, _ := os.ReadFile(file) // the node may replace it
		text += string(note)
	}
	return text
}

func (c *storedCluster) waitForNotes(line string) {
	c.Eventually(storedLimit, "a note with "+line, func() error {
		if notes := c.notes(); !strings.Contains(notes, "\n"+line) {
			return fmt.Errorf("the notes are %q", notes)
		}
		return nil
	})
}

// setAside waits until the items have exactly these verdicts, and then describes them.
func (c *storedCluster) setAside(want ...string) (items []string) {
	c.t.Helper()
	c.Eventually(storedLimit, fmt.Sprint("the set-aside items ", want), func() error {
		var list adminapi.SetAsideList
		if err := c.Nodes[0].Get("/v1/aside", &list); err != nil || len(list.Unanswered) > 0 {
			return fmt.Errorf("no list: %v %v", err, list.Unanswered)
		}
		var got []string
		items = nil
		for _, it := range list.Items {
			got = append(got, it.Range+" "+it.Verdict+map[bool]string{true: " automatic"}[it.Automatic])
			items = append(items, fmt.Sprint(it.Path, " ", it.Cause, " ", it.Detail, " ", it.Bytes))
		}
		if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
			return fmt.Errorf("they are %+v", list.Items)
		}
		return nil
	})
	return slices.Sorted(slices.Values(items))
}

// A release has finished an import, for one topic by force. Its disk and its backup must keep the records on both sides
// of that gap, and lead a group across it.
func TestStored_BackupAndTiersKeepACutOver(t *testing.T) {
	eachWith(t, feature.CutOverPoints, func(t *testing.T, r release.Release) {
		const copied = 50
		store, untouched, topics := t.TempDir(), t.TempDir(), []string{"clean", "forced"}
		source, c := startSingle(t, r), startSingle(t, r, "--store", store, "--backup-interval", "1h")
		for _, topic := range topics {
			source.createTopic(topic, 1, 1)
			source.produce(topic, 0, copied, 100, kgo.NoCompression())
			source.commit(topic+"-readers", topic, 1, copied, "")
		}
		c.MustCtl("import", "start", "old", "--wait", "--from", source.Nodes[0].Kafka, "--topics", "clean|forced")
		c.MustCtl("import", "finish", "old", "--topics", "forced", "--force", "--yes")
		c.MustCtl("import", "finish", "old")
		source.killAll()
		for _, topic := range topics {
			c.produce(topic, 0, 20, 100, kgo.NoCompression())
		}
		c.MustCtl("backup", "now")
		records, cutOvers := c.consumed(topics), c.cutOvers(store)
		next := cutOvers["forced"][1]
		if cutOvers["clean"] != [2]int64{copied, copied} || cutOvers["forced"][0] != copied || next < 1<<30 {
			t.Fatalf("the point of release %s has the cut-overs %v", r, cutOvers)
		}
		c.stopAll()
		c.must(os.CopyFS(untouched, os.DirFS(store)))

		c.startAll("")
		c.requireHealthy()
		c.MustCtl("upgrade", "finalize")
		c.MustCtl("backup", "now")
		c.MustCtl("backup", "verify", "--deep")
		if now := c.cutOvers(store); now["clean"] != cutOvers["clean"] || now["forced"] != cutOvers["forced"] {
			t.Errorf("the next point has the cut-overs %v, want %v", now, cutOvers)
		}
		c.requireGap(topics, records, next)
		c.killAll()

		c.Cluster = harness.Start(t, harness.Options{Nodes: 1})
		c.MustCtl("restore", "--from", untouched)
		c.requireGap(topics, records, next)
	})
}

// consumed returns the records of topics with 70 records each, with their offsets.
func (c *storedCluster) consumed(topics []string) (all []string) {
	for _, topic := range topics {
		client, ctx := c.connect(kgo.ConsumeTopics(topic))
		var records []*kgo.Record
		for len(records) < 70 {
			fetches := client.PollFetches(ctx)
			c.must(fetches.Err())
			records = append(records, fetches.Records()...)
		}
		client.Close()
		all = append(all, fmt.Sprint(digest(records), " up to offset ", records[len(records)-1].Offset))
	}
	return all
}

// cutOvers returns the end of the copy and the first offset for producers, for each topic in the last point.
func (c *storedCluster) cutOvers(store string) map[string][2]int64 {
	_, p := c.lastPoint(store)
	found := map[string][2]int64{}
	for _, topic := range p.Contents {
		at := topic.Ranges[0].CutOver
		found[topic.Name] = [2]int64{int64(at.Copied), int64(at.Next)}
	}
	return found
}

// requireGap compares the records. It then deletes the gap of the topic "forced", whose group must continue at next.
func (c *storedCluster) requireGap(topics, records []string, next int64) {
	c.t.Helper()
	if got := c.consumed(topics); !slices.Equal(got, records) {
		c.t.Errorf("a consumer reads %q, and read %q from the release", got, records)
	}
	admin, ctx := c.admin()
	var below kadm.Offsets
	below.AddOffset("forced", 0, next, -1)
	deleted, err := admin.DeleteRecords(ctx, below)
	c.must(errors.Join(err, deleted.Error()))
	offsets, err := admin.FetchOffsets(ctx, "forced-readers")
	if at := offsets["forced"][0].At; err != nil || at != next {
		c.t.Errorf("the group continues at %d (%v), want %d", at, err, next)
	}
}
