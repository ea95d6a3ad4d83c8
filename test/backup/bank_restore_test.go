//go:build cluster

package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/gaps"
)

// readAll returns the committed records of a topic, as an application gets them.
func readAll(c *harness.Cluster, topic string) (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	cl := client(c, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer cl.Close()
	ends := map[int32]int64{}
	c.Eventually(limit, "the offsets of "+topic, func() error {
		starts, _ := kadm.NewClient(cl).ListStartOffsets(ctx, topic)
		listed, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
		listed.Each(func(end kadm.ListedOffset) {
			if start, ok := starts.Lookup(topic, end.Partition); !ok || end.Offset > start.Offset {
				ends[end.Partition] = end.Offset
			}
		})
		return cmp.Or(err, listed.Error(), starts.Error(), gaps.LowerEnds(ctx, cl, topic, ends))
	})
	for len(ends) > 0 {
		if ctx.Err() != nil {
			c.T.Fatalf("%s was not read up to %v", topic, ends)
		}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(ends, r.Partition)
			}
		})
	}
	return records
}

// booksOf is readBooks for a running cluster.
func booksOf(c *harness.Cluster, staff []*teller) books {
	number := func(text string) int { return must(strconv.Atoi(strings.TrimSpace(text))) }
	b := books{halves: map[string]int{}, balances: map[string]int{}, lastOffset: map[string]int{}}
	for _, r := range readAll(c, "ledger") {
		b.sum += number(string(r.Value))
		b.halves[string(r.Key)]++
	}
	for _, r := range readAll(c, "balances") {
		b.balances[string(r.Key)] = number(string(r.Value))
	}
	cl := client(c)
	defer cl.Close()
	for _, w := range staff {
		offsets, _ := kadm.NewClient(cl).FetchOffsets(c.T.Context(), w.name) // the first points lack the group
		offsets.Each(func(o kadm.OffsetResponse) { b.lastOffset[w.name] = max(b.lastOffset[w.name], number(o.Metadata)) })
	}
	return b
}

func position(partition int32, offset int64) string { return fmt.Sprintf("%d@%d", partition, offset) }

// kcat runs librdkafka, and returns the words of its output.
func kcat(c *harness.Cluster, input string, args ...string) []string {
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "kcat", append([]string{"-b", strings.Join(c.Bootstrap(), ",")}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		c.T.Fatalf("kcat %q: %v\n%s", args, err, &stderr)
	}
	return strings.Fields(string(out))
}

// inspect reads the ledger as the group "inspectors" of librdkafka, and returns the positions.
func inspect(c *harness.Cluster, until ...string) []string {
	return kcat(c, "", append(until, "-X", "auto.offset.reset=earliest", "-f", "%p@%o ", "-G", "inspectors", "ledger")...)
}

// wantGroupsContinue checks that a group of each client reads exactly what it had not read at the point
// (osodevops/kafka-backup#148).
func wantGroupsContinue(c *harness.Cluster, p *archive.Point) {
	ledger := p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == "ledger" })]
	all := readAll(c, "ledger")
	unread := func(group string) map[string]bool {
		left := map[string]bool{}
		for _, r := range all {
			if !slices.ContainsFunc(ledger.Ranges[r.Partition].Offsets, func(o archive.GroupOffset) bool {
				return o.Group == group && int64(o.Offset) > r.Offset
			}) {
				left[position(r.Partition, r.Offset)] = true
			}
		}
		if len(left) == 0 || len(left) == len(all) {
			c.T.Errorf("%s have %d of %d records left, so the test shows nothing", group, len(left), len(all))
		}
		return left
	}
	got, want := slices.Sorted(slices.Values(inspect(c, "-e"))), slices.Sorted(maps.Keys(unread("inspectors")))
	if !slices.Equal(got, want) {
		c.T.Errorf("librdkafka reads %d records, want the %d after its offsets", len(got), len(want))
	}
	unaudited := unread("auditors")
	ctx, cancel := context.WithTimeout(c.T.Context(), limit)
	defer cancel()
	auditor := client(c, kgo.ConsumerGroup("auditors"), kgo.ConsumeTopics("ledger"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer auditor.Close()
	for len(unaudited) > 0 && ctx.Err() == nil {
		auditor.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if at := position(r.Partition, r.Offset); !unaudited[at] {
				c.T.Errorf("franz-go reads %s again", at)
			}
			delete(unaudited, position(r.Partition, r.Offset))
		})
	}
	if len(unaudited) > 0 {
		c.T.Errorf("franz-go skips %v", slices.Sorted(maps.Keys(unaudited)))
	}
}

// restoreBank restores the last point of a destroyed bank into new nodes, where the work continues. It then deletes the
// first store, and restores the new nodes' backup into a single one (itadventurer/kafka-backup#127).
func restoreBank(t *testing.T, url string, last archive.PointKey, staff []*teller) {
	s, second := openStore(t, url, 0), t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, second)})
	ctl(c, 0, "restore", "--from", url, "--at", "now")
	if err := booksOf(c, staff).check(time.UnixMilli(last.At), staff); err != nil {
		t.Fatalf("after the restore: %v", err)
	}
	hired := &teller{name: "hired", ledger: must(vtop.ParseUUID(must(c.TopicID("ledger")))),
		committed: map[int]time.Time{}, aborted: map[int]bool{}}
	cl := client(c, kgo.TransactionalID(hired.name))
	for n := 1; n <= 20; n++ {
		must(0, hired.transfer(t.Context(), cl, n))
	}
	kcat(c, "new 0\n", "-P", "-t", "ledger", "-K", " ", "-X", "enable.idempotence=true")
	wantGroupsContinue(c, must(archive.ReadPoint(t.Context(), s, last)))

	ctl(c, 0, "backup", "now")
	destroy(c)
	for _, key := range s.keys("") {
		must(0, s.Delete(t.Context(), key))
	}
	c = harness.Start(t, harness.Options{Nodes: 1})
	contains(t, ctl(c, 0, "restore", "--from", second), "get the missing replicas when nodes join")
	b := booksOf(c, append(staff, hired))
	if err := cmp.Or(b.check(time.UnixMilli(last.At), staff), b.check(time.Now(), []*teller{hired})); err != nil ||
		b.halves["new"] != 1 {
		t.Errorf("after the second restore: %v; kcat's record exists %d times", err, b.halves["new"])
	}
}

// restoreEach restores the bank's topics from each point in turn.
func restoreEach(t *testing.T, url string, keys []archive.PointKey, staff []*teller) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, "")})
	defer destroy(c)
	restored := 0
	for _, key := range keys {
		if len(must(archive.ReadPoint(t.Context(), openStore(t, url, 0), key)).Contents) < 2 {
			continue // it is from before the bank has opened
		}
		ctl(c, 0, "restore", "--from", url, "--at", archive.TimeText(key.At), "--topic", "ledger,balances", "--groups")
		if err := booksOf(c, staff).check(time.UnixMilli(key.At), staff); err != nil {
			t.Errorf("restored point %s: %v", key.Name(), err)
		}
		ctl(c, 0, "topic", "delete", "ledger")
		ctl(c, 0, "topic", "delete", "balances")
		restored++
	}
	if t.Logf("restored %d points", restored); restored == 0 {
		t.Error("no point has the bank")
	}
}
