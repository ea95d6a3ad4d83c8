//go:build cluster

package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The console starts after a burst of writes has ended, and the nodes have no metrics of topics.
func TestConsole_ShowsWhatHappenedBeforeItStarted(t *testing.T) {
	browserPath(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--metrics-max-topics", "0"}})
	ctl(t, c, "", "topic", "create", "orders", "--ranges", "3")
	awaitLoad(c, "the first sample", func(s *nodeapi.LoadSample) bool { return s != nil })
	client := connect(t, c, kgo.ClientID("checkout"), kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 9 {
		must(t, client.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat("x", 100<<10))).FirstErr())
	}
	awaitLoad(c, "the burst", func(s *nodeapi.LoadSample) bool { return s != nil && s.ProducedBytes > 0 })

	b := newBrowser(t, start(t, c.Nodes[0].CtlCommand("console", "--listen", "127.0.0.1:0")))
	// 900 KiB in one or two steps of ten seconds need one of these scales.
	b.until(`["64 KiB/s", "128 KiB/s"].includes(document.querySelector(".scale span").innerText)`)
	b.inspect("history", "−10 min", "No data before")
	b.click("n2")
	b.inspect("node", "Node n2", "Safe to stop.", "checkout", "orders/2", "Time of a disk sync")
	b.until(`document.querySelectorAll("figure:last-child polyline").length > 0`)

	c.Nodes[2].Kill()
	b.inspect("node-unsafe", "Not safe to stop.", "metadata, orders/0")
	b.open("/node?node=n3")
	b.inspect("node-down", "The clients are not known", "orders/0 offline", "Without n3: it does not respond")
	b.open("/")
	b.inspect("history-without", "B/s without n3", "Without n3: it does not respond")
	b.until(`!!document.querySelector("polyline.incomplete") && !document.querySelector("polyline:not(.incomplete)")`)
	c.Nodes[2].Start()
	b.see("it was not running, or has restarted since")
	b.open("/node?node=n4")
	b.see("Not found")
	b.takeFault("404")
}

// awaitLoad waits until each node has a sample that meets a condition.
func awaitLoad(c *harness.Cluster, what string, met func(*nodeapi.LoadSample) bool) {
	for _, n := range c.Nodes {
		node := adminapi.NewClient(n.Admin, nil)
		defer node.Close()
		c.Eventually(time.Minute, what, func() error {
			load, err := nodeapi.GetLocalLoad.Call(c.T.Context(), node, adminapi.None{})
			if err != nil || !slices.ContainsFunc(load.Samples, met) {
				return fmt.Errorf("%s has %+v (%v)", n.Name, load, err)
			}
			return nil
		})
	}
}
