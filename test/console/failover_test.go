//go:build cluster

package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func slowRepair(b *browser, c *harness.Cluster) {
	ctl(b.t, c, "", "topic", "create", "archive", "--ranges", "1", "--replicas", "2")
	ctl(b.t, c, strings.Repeat(strings.Repeat("x", 1<<16)+"\n", 512), "topic", "produce", "archive")
	node, _ := withoutReplica(b.t, c, "archive")
	ctl(b.t, c, "", "repair", "archive/0", "--node", node, "--add", "--seal-tail", "--max-rate", "512KiB", "--no-wait")
	b.open("/repairs")
	b.until(`(bar => bar?.value > 0 && bar.value < bar.max)(document.querySelector("progress"))`)
	b.inspect("repairs-running", "archive/0 "+node+" operator", "of 32 MiB")
	b.click("archive/0")
	b.inspect("range-repairing", node+" learner")
	b.open("/topics") // the range's page would log its 404
	ctl(b.t, c, "", "topic", "delete", "archive", "--yes")
}

// withoutReplica returns a node that has no replica of the first range of a topic, and that range.
func withoutReplica(t *testing.T, c *harness.Cluster, topic string) (string, *adminapi.LeaseDetail) {
	lease, err := c.Nodes[0].LeaseDetail(topic, 0)
	must(t, err)
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool {
		return !slices.ContainsFunc(lease.Replicas, func(r adminapi.Replica) bool { return r.Node == n.Name })
	})].Name, lease
}

// killLeader kills the node that the console was started with.
func killLeader(b *browser, c *harness.Cluster) {
	c.WaitInSync("orders", time.Minute)
	if holder, _ := c.Holder("orders", 0); holder != c.Nodes[0] {
		ctl(b.t, c, "", "lease", "transfer", "orders/0", "--to", "n1")
	}
	const newest = `document.querySelector("[aria-label^='Holders of orders/0'] svg")?.dataset.holder`
	b.open("/leases")
	b.until(newest + ` == "n1"`)
	c.Nodes[0].Kill()
	b.until(`["n2", "n3"].includes(` + newest + `)`)
	b.inspect("leases", "pause before it:")
	b.click("orders/0")
	b.inspect("range", "n1 voter offline", "tail")
	b.open("/")
	b.inspect("degraded", "2 of 3", "To do:")
}

// rangeWithoutLeader looks at the topic whose only replica was on the killed node.
func rangeWithoutLeader(b *browser, _ *harness.Cluster) {
	b.open("/leases?unavailable=on")
	b.until(`[...document.querySelectorAll(".timeline > a")].filter(a => !a.text.startsWith("fragile/")).length == 0`)
	b.inspect("leases-unavailable", "fragile/", "needs n1")
	b.click(b.value(`document.querySelector(".timeline > a").text`))
	b.inspect("range-unavailable", "needs n1")
	b.open("/topic?topic=fragile")
	b.inspect("topic-unavailable", "needs n1")
	b.open("/groups")
	b.inspect("groups-unknown", "billing 2,995", "cautious ?")
	b.click("billing")
	b.inspect("group-forecast", "It will lose unread records of orders in about")
	b.open("/")
	b.inspect("unavailable", "To do:")
}

func loseMajority(b *browser, c *harness.Cluster) {
	c.Nodes[1].Kill()
	c.Eventually(time.Minute, "the advice of vtopctl status", func() error {
		status, err := c.Nodes[2].Status()
		if got := b.value(`document.querySelector("h1").innerText`); err != nil || status.Health != "unavailable" ||
			got != status.Summary || !strings.Contains(got, "majority") {
			return fmt.Errorf("the page says %q, and the status %q (%v)", got, status.Summary, err)
		}
		return nil
	})
	b.inspect("no-majority", "To do:", "without n1 and n2")
	b.open("/node?node=n3")
	b.inspect("no-majority-node", "Node n3", "Time of a disk sync")
	b.open("/topics")
	b.inspect("no-majority-topics", "Topics", "majority")
	b.open("/records?topic=orders")
	b.inspect("no-majority-records", "This page may be out of date", "majority")
	b.open("/topics")
	c.Nodes[2].Kill()
	b.inspect("down", "The cluster can't answer", "is vtopd running there?")
	for _, n := range c.Nodes {
		n.Start()
	}
	b.see("payments")
}
