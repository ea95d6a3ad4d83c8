//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// A node with ulimit -n 1024 has more written ranges than that, and then more connections on each port.
func TestLimits_FilesAndConnectionsFollowFromUlimit(t *testing.T) {
	const ranges = 1074
	c := harness.Start(t, harness.Options{Nodes: 1, Wrap: func(*harness.Node) []string {
		return []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
	}})
	n := c.Nodes[0]
	createTopic(t, c, "many", ranges, 1)
	client := defaultClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	writeAll := func() {
		t.Helper()
		var records []*kgo.Record
		for i := range int32(ranges) {
			records = append(records, &kgo.Record{Topic: "many", Partition: i, Value: []byte("x")})
		}
		ctx, cancel := harness.WithLimit(t.Context(), 2*time.Minute)
		defer cancel()
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	writeAll()
	for range 1100 {
		_, _ = harness.DialRaw(t, n.Kafka).Ask(kmsg.NewPtrApiVersionsRequest(), 0) // the last ones are refused
		harness.DialRaw(t, n.Admin)
		harness.DialRaw(t, n.Peer)
	}
	writeAll()
	c.Eventually(time.Minute, "the status names the limit", func() error {
		if out, _, _ := n.Ctl("status"); !strings.Contains(out, "1024 open files") || strings.Contains(out, "disk_") {
			return fmt.Errorf("status:\n%s", out)
		}
		return nil
	})
	if log := n.Log(); !strings.Contains(log, "open_files_limit=1024") || strings.Contains(log, "too many open files") {
		t.Errorf("the log must name the limit, and no file may fail to open:\n%s", n.LogTail(20))
	}
}

// defaultClient has franz-go's default settings, except for the given ones.
func defaultClient(t *testing.T, c *harness.Cluster, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Bootstrap()...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}
