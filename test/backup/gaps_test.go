//go:build cluster

package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// wantCount waits until vtopctl counts some records in a topic.
func wantCount(c *harness.Cluster, topic string, want int64) {
	c.T.Helper()
	c.Eventually(time.Minute, "the count of "+topic, func() error {
		var t adminapi.TopicDetail
		if c.Running()[0].CtlJSON(&t, "topic", "describe", topic); t.Records != want {
			return fmt.Errorf("%d records, want %d", t.Records, want)
		}
		return nil
	})
}

func writeKeyed(c *harness.Cluster, key, value string) {
	r := &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)}
	must(client(c).ProduceSync(c.T.Context(), r).First())
}

func endOfOrders(c *harness.Cluster) int64 {
	c.T.Helper()
	records := readAll(c, "orders")
	return records[len(records)-1].Offset + 1
}

// ordersInAPoint returns a cluster with the records a to e, of which the group billing has read two.
func ordersInAPoint(t *testing.T, nodes int, config ...string) (c *harness.Cluster, dir, point string) {
	dir = t.TempDir()
	c = harness.Start(t, harness.Options{Nodes: nodes, Flags: []string{"--store", dir}})
	createTopic(c, "orders", 1, config...)
	for _, value := range strings.Fields("a b c d e") {
		writeKeyed(c, value, value)
	}
	ctl(c, 0, "topic", "consume", "orders", "--group", "billing", "--num", "2")
	var taken adminapi.Point
	c.Nodes[0].CtlJSON(&taken, "backup", "now")
	return c, dir, taken.Name
}

func TestGaps_APointIsRestoredAgainAndAgain(t *testing.T) {
	c, dir, older := ordersInAPoint(t, 1)
	produce(c, "orders", "f")
	var newer adminapi.Point
	c.Nodes[0].CtlJSON(&newer, "backup", "now")
	seen := endOfOrders(c)
	writeAbove := func(c *harness.Cluster, what string) {
		produce(c, "orders", "new")
		end := endOfOrders(c)
		if end <= seen+1 {
			t.Errorf("%s: the new record has offset %d, but clients have been at %d", what, end-1, seen)
		}
		seen = end
	}
	for range 2 {
		ctl(c, 0, "topic", "delete", "orders")
		contains(t, ctl(c, 0, "restore", "--topic", "orders", "--point", older), "new records begin after a gap")
		writeAbove(c, "in the same cluster")
	}
	destroy(c)
	for _, point := range []string{older, older, newer.Name} { // these clusters know nothing of one another
		c := harness.Start(t, harness.Options{Nodes: 1})
		ctl(c, 0, "restore", "--from", dir, "--point", point)
		writeAbove(c, "in a new cluster")
		destroy(c)
	}
}

func TestGaps_AreNeitherRecordsNorLag(t *testing.T) {
	c, _, point := ordersInAPoint(t, 3)
	ctl(c, 0, "topic", "delete", "orders")
	ctl(c, 0, "restore", "--topic", "orders", "--point", point)
	wantCount(c, "orders", 5)
	contains(t, ctl(c, 0, "topic", "consume", "orders", "--from", "-2", "-o", "raw"), "d e")
	produce(c, "orders", "f")
	wantCount(c, "orders", 6)
	for args, want := range map[string]string{
		"topic consume orders --from -3 -o raw":                        "d e f",
		"topic consume orders --last 2 -o raw":                         "e f",
		"group describe billing -o json":                               `"lag": 4,`,
		"group offsets reset billing orders --to end --dry-run":        "would skip 4 offsets",
		"topic trim orders --before end --dry-run":                     "would delete 6 records",
		"topic alter orders --config retention.ms=1 --dry-run -o json": `"records": 6,`,
		"lease show orders/0":                                          "GAP [5, ",
	} {
		contains(t, ctl(c, 0, strings.Fields(args)...), want)
	}
	c.Eventually(time.Minute, "the metric of the lag", func() error {
		for _, n := range c.Nodes {
			if lag, _ := n.Metric(`vtop_consumer_group_lag_records{group="billing",topic="orders"}`); lag == 4 {
				return nil
			}
		}
		return fmt.Errorf("no node has the lag 4")
	})
	ctl(c, 0, "group", "offsets", "reset", "billing", "orders/0", "--to", "5")
	lags := must(kadm.NewClient(client(c)).Lag(t.Context(), "billing"))
	if lag := lags["billing"].Lag.Total(); lag != 1 {
		t.Errorf("Kafka's tools show the lag %d for a group in front of the gap, want 1", lag)
	}

	standby := harness.Start(t, harness.Options{Nodes: 1})
	ctl(standby, 0, "import", "start", "old", "--from", c.Nodes[0].Kafka, "--topics", "orders", "--wait")
	wantRecords(standby, "orders", "0:a 1:b 2:c 3:d 4:e gap 0:f")
	wantCount(standby, "orders", 6)
	ctl(standby, 0, "import", "verify", "old")

	ctl(c, 0, "backup", "now")
	contains(t, ctl(c, 0, "restore", "--topic", "orders", "--as", "copy", "--dry-run", "-o", "json"), `"offsets": 6,`)
}

// A node limits the tagged fields of a request, with which vtopctl asks for gaps.
func TestGaps_InManyRanges(t *testing.T) {
	c := startOn(t, t.TempDir())
	createTopic(c, "orders", 300)
	produce(c, "orders", "last")
	contains(t, ctl(c, 0, "topic", "consume", "orders", "--from", "-1"), "last")
	takePoints(c, 1)
	deleteTopic(c, "orders")
	ctl(c, 0, "restore", "--topic", "orders")
	contains(t, ctl(c, 0, "topic", "consume", "orders", "--from", "-1"), "last")
}

func TestGaps_FlagsAndOtherNames(t *testing.T) {
	c, _, point := ordersInAPoint(t, 1)
	ctl(c, 0, "topic", "delete", "orders")
	for _, row := range []struct {
		name, flags, records string
		groups               bool
	}{
		{"orders", "", "gap 0:f", true},
		{"orders", "--without-gap", "5:f", true},
		{"orders", "--without-groups", "gap 0:f", false},
		{"orders", "--groups=false", "gap 0:f", false},
		{"other", "--as other", "5:f", false},
		{"other", "--as other --groups", "gap 0:f", true}, // clients have seen a topic of that name
	} {
		ctl(c, 0, strings.Fields("restore --topic orders --point "+point+" "+row.flags)...)
		produce(c, row.name, "f")
		wantRecords(c, row.name, "0:a 1:b 2:c 3:d 4:e "+row.records)
		offsets := must(kadm.NewClient(client(c)).FetchOffsets(t.Context(), "billing"))
		if o, has := offsets.Lookup(row.name, 0); has != row.groups || has && o.At != 2 {
			t.Errorf("%q: the group has %v", row.flags, offsets)
		}
		ctl(c, 0, "topic", "delete", row.name)
	}
}

func TestGaps_OnlyASecondUndeleteLeavesOne(t *testing.T) {
	c, _, _ := ordersInAPoint(t, 1)
	id := must(c.TopicID("orders"))
	for _, want := range []string{"5:f", "gap 0:f"} {
		ctl(c, 0, "topic", "delete", "orders")
		awaitBackups(c, "its last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
		ctl(c, 0, "topic", "undelete", "orders", "--id", id)
		produce(c, "orders", "f")
		wantRecords(c, "orders", "0:a 1:b 2:c 3:d 4:e "+want)
	}
}

// A gap takes one batch, also after compaction, and a new replica gets it.
func TestGaps_SurviveCompactionAndRepair(t *testing.T) {
	c, _, point := ordersInAPoint(t, 2, "cleanup.policy=compact", "max.compaction.lag.ms=100")
	ctl(c, 0, "topic", "delete", "orders")
	ctl(c, 0, "restore", "--topic", "orders", "--point", point, "--replicas", "1")
	writeKeyed(c, "a", "f")
	end := endOfOrders(c)
	c.Eventually(time.Minute, "compaction", func() error {
		state, err := c.CompactedTo("orders", end)
		if err == nil && state.CompactedBytes > 1000 {
			t.Fatalf("the compacted log has %d bytes", state.CompactedBytes)
		}
		return err
	})
	ctl(c, 0, "topic", "alter", "orders", "--replicas", "2")
	c.Eventually(time.Minute, "two replicas", func() error {
		if _, l := c.Holder("orders", 0); len(l.Replicas) < 2 {
			return fmt.Errorf("the replicas are %+v", l.Replicas)
		}
		return c.InSync("orders")
	})
	wantRecords(c, "orders", "1:b 2:c 3:d 4:e gap 0:f")
	contains(t, ctl(c, 0, "scrub"), "0 bad, 0 unknown")
}
